/* The branches of a repository: their names, where an embargo begins, and which one had the cluster's history when. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>

#include "agent/backup/eras.h"
#include "agent/repository/embargo.h"

#define FORK   "000000010000000000000009"
#define NAME   "20270131-140500-0000abcd"
#define ORIGIN ORIGIN_PREFIX "1801404300123-0000abcd-" FORK "-" NO_SEGMENT "-2"

#define HOURS(n) ((int64_t)(n)*3600000)

static void test_an_origin_is_read_as_it_was_written(void **state)
{
    struct origin origin;
    char text[ORIGIN_SIZE], name[BRANCH_NAME_SIZE];
    (void)state;
    for (const char *const *it = ARGUMENTS(ORIGIN, ORIGIN "-" NAME); *it != NULL; it++) {
        assert_true(origin_parse(*it, &origin));
        assert_string_equal(origin_format(&origin, text), *it);
        assert_string_equal(branch_name(*it, name), NAME);
    }
    assert_string_equal(origin.source, NAME);
    assert_string_equal(origin.fork, FORK);
    assert_int_equal(origin.source_id, 2);
}

static void test_no_text_leads_out_of_the_repository(void **state)
{
    struct origin origin;
    char name[BRANCH_NAME_SIZE], path[PATH_MAX];
    (void)state;
    for (const char *const *it =
             ARGUMENTS("", NAME, ORIGIN "-", ORIGIN "-../../../../../../../../", ORIGIN "-" NAME " x",
                       ORIGIN_PREFIX "1-0000abcd-9-" NO_SEGMENT "-2");
         *it != NULL; it++) {
        assert_false(origin_parse(*it, &origin));
        assert_string_equal(branch_name(*it, name), "");
    }
    assert_string_equal(branch_locate("/", "main", NAME, path), "/branch/main/" NAME);
    assert_string_equal(branch_locate("s3://bucket/a", "main", "", path), "s3://bucket/a");
}

/* --- The start of an embargo */

/* Each of @files is in pg_wal. One with a suffix also has that status. */
static void expect_start(const char *const *files, const char *expected)
{
    char data[] = "/tmp/pgregent-embargo-XXXXXX", name[SEGMENT_NAME_SIZE];
    assert_non_null(mkdtemp(data));
    assert_int_equal(mkdir(TEXT("%s/pg_wal", data), 0700), 0);
    assert_int_equal(mkdir(TEXT("%s/pg_wal/archive_status", data), 0700), 0);
    for (; *files != NULL; files++) {
        const char *segment = TEXT("%s/pg_wal/%.24s", data, *files);
        assert_true(file_replace(segment, "", false) && truncate(segment, 16 << 20) == 0);
        assert_true(strchr(*files, '.') == NULL ||
                    file_replace(TEXT("%s/pg_wal/archive_status/%s", data, *files), "", false));
    }
    assert_string_equal(embargo_find_start(data, name), expected);
    assert_true(tree_remove(data));
}

static void test_an_embargo_begins_with_what_is_not_archived(void **state)
{
    (void)state;
    expect_start((const char *const[]){NULL}, "");
    expect_start(ARGUMENTS(FORK, "00000001000000000000000A"), FORK);
    expect_start(ARGUMENTS("000000010000000000000008.done", FORK, "00000001000000000000000A"), FORK);
    expect_start(ARGUMENTS("000000010000000000000008.done", FORK ".ready", "00000001000000000000000A.done"),
                 FORK);
    expect_start(ARGUMENTS("0000000100000000000000FF.done"), "000000010000000100000000");
    /* A former primary may have archived more of the earlier timeline. */
    expect_start(
        ARGUMENTS("000000010000000000000008.ready", FORK ".partial.ready", "000000020000000000000009"),
        "000000020000000000000009");
}

/* --- The branch of a time */

static struct branch branches[4];
static struct eras eras;

/* @spans has "FROM-LAST" in hours for each branch. After it, "*" marks the cluster's own, "+" one that this has come from, and
 * "!" one without backups. */
static void arrange(const char *spans)
{
    eras = (struct eras){.branches = branches};
    for (char *rest = PHRASE("%s", spans); *rest != '\0'; rest += strcspn(rest, " ")) {
        struct branch *it = &branches[eras.n++];
        it->origin.from_ms = HOURS(strtol(rest, &rest, 10));
        it->last_ms = HOURS(strtol(rest + 1, &rest, 10));
        it->has_backups = *rest != '!';
        it->is_ancestor = *rest == '*' || *rest == '+';
        eras.own = *rest == '*' ? it : eras.own;
    }
}

enum { LATEST = -1, DOUBT = -1 };

static void test_a_time_leads_to_the_branch_that_the_cluster_had_then(void **state)
{
    static const struct {
        const char *spans;
        int hour, branch;
    } rows[] = {
        /* A return, and another one from the same disks. */
        {"0-10+ 11-20*", 5, 0},
        {"0-10+ 11-20*", 11, 1},
        {"0-10+ 11-20 21-30*", 15, 1},
        {"0-10+ 11-20 21-30*", LATEST, 2},
        {"0-10 11-20 21-30", 15, 1},
        {"0-10 11-20 21-30", LATEST, 2},
        /* A clone beside the original, as each of the two sees it. */
        {"0-30* 11-30", 15, 0},
        {"0-10* 11-30", LATEST, 0},
        {"0-30+ 11-30*", 15, 1},
        {"0-20+ 11-15 21-30*", 12, 0},
        /* As new hosts see it. */
        {"0-30 11-20", 5, 0},
        {"0-30 11-20", 15, DOUBT},
        {"0-30 11-20", 25, 0},
        {"0-20 11-30", 25, 1},
        {"0-20 11-30", LATEST, DOUBT},
        {"0-30 11-12!", LATEST, 0},
        {"0-10 11-13! 12-30", LATEST, 2},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct branch *rival;
        arrange(rows[i].spans);
        const struct branch *found =
            eras_find_branch(&eras, rows[i].hour == LATEST ? INT64_MAX : HOURS(rows[i].hour), &rival);
        if ((rival != NULL ? DOUBT : found - branches) != rows[i].branch) {
            fail_msg("%s at %d: branch %td", rows[i].spans, rows[i].hour, found - branches);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_origin_is_read_as_it_was_written),
        cmocka_unit_test(test_no_text_leads_out_of_the_repository),
        cmocka_unit_test(test_an_embargo_begins_with_what_is_not_archived),
        cmocka_unit_test(test_a_time_leads_to_the_branch_that_the_cluster_had_then),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
