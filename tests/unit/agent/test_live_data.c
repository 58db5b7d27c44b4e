/* What the guard of deletions spares. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/deletion/deletion.h"
#include "agent/kept_list.h"

static char root[] = "/tmp/pgregent-live-XXXXXX";

#define AT(path) TEXT("%s/%s", root, (path))

static void make_directory(const char *path)
{
    char *full = TEXT("%s/%s/", root, path);
    for (char *slash = strchr(full + strlen(root), '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        (void)mkdir(TEXT("%.*s", (int)(slash - full), full), 0700);
    }
}

static void make_server(const char *data, const char *version, const char *wal, const char *tablespace)
{
    make_directory(TEXT("%s/base/5", data));
    make_directory(TEXT("%s/pg_tblspc", data));
    make_directory(wal);
    make_directory(TEXT("%s/PG_%s_1/5", tablespace, version));
    assert_true(file_replace(AT(TEXT("%s/PG_VERSION", data)), TEXT("%s\n", version), false));
    assert_int_equal(symlink(AT(wal), AT(TEXT("%s/pg_wal", data))), 0);
    assert_int_equal(symlink(AT(tablespace), AT(TEXT("%s/pg_tblspc/16384", data))), 0);
}

/* An upgraded server with a tablespace inside the old data directory, and data that a restore has kept there. */
static int set_up(void **state)
{
    static struct agent_config config;
    static struct job job = {.config = &config};
    assert_non_null(mkdtemp(root));
    make_server("16", "16", "disk/old-wal", "16/inside");
    make_server("18", "18", "disk", "16/inside");
    make_server("16/work/before-restore-3", "16", "disk/kept-wal", "disk");
    make_directory("16/backups/archive");
    make_directory("state");
    assert_int_equal(symlink(AT("16"), AT("alias")), 0);
    (void)text_format(config.data_dir, sizeof config.data_dir, "%s", AT("18"));
    (void)text_format(config.state_dir, sizeof config.state_dir, "%s", AT("state"));
    assert_true(kept_list_add(config.state_dir, AT("16/work/before-restore-3")));
    assert_true(file_replace(AT("state/pgbackrest.conf"), TEXT("[global]\nrepo1-path=%s\n", AT("16/backups")),
                             false));
    *state = &job;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    return !tree_remove(root);
}

static void expect(const struct job *job, const char *owner, bool is_live, const char *const *targets)
{
    struct live_data live;
    char why[PHRASE_SIZE];
    deletion_begin(job, AT(owner), &live);
    for (; *targets != NULL; targets++) {
        if ((live_data_find_conflict(&live, AT(*targets), why) != NULL) != is_live) {
            fail_msg("%s is taken for %s", *targets, is_live ? "expendable" : "live");
        }
    }
    live_data_release(&live);
}

static void test_a_target_with_live_data_is_refused(void **state)
{
    expect(*state, "16", true,
           ARGUMENTS("16", "16/inside", "alias/inside", "16/work", "16/backups", "disk", "18"));
}

static void test_a_target_within_live_data_is_refused(void **state)
{
    expect(*state, "16", true,
           ARGUMENTS("18/base/5", "16/inside/PG_18_1/5", "disk/PG_16_1", "disk/000000010000000000000007",
                     "disk/00000002.history", "disk/archive_status"));
}

static void test_the_files_of_the_owner_may_go(void **state)
{
    expect(*state, "16", false,
           ARGUMENTS("16/base", "16/PG_VERSION", "16/pg_tblspc", "16/inside/PG_16_1", "disk/old-wal", "alias",
                     "missing/file"));
    expect(*state, "16/work/before-restore-3", false, ARGUMENTS("16/work", "disk/PG_16_1", "disk/kept-wal"));
}

static void test_a_mounted_disk_is_refused(void **state)
{
    struct live_data live = {0};
    char why[PHRASE_SIZE];
    (void)state;
    assert_non_null(strstr(live_data_find_conflict(&live, "/dev", why), "a disk is mounted at /dev/"));
}

static void test_only_files_of_the_wal_count_as_such(void **state)
{
    (void)state;
    assert_true(live_data_is_wal_name("000000010000000000000007.partial"));
    assert_false(live_data_is_wal_name("0000-notes.txt"));
    assert_false(live_data_is_wal_name("summaries-2026.pdf"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_target_with_live_data_is_refused),
        cmocka_unit_test(test_a_target_within_live_data_is_refused),
        cmocka_unit_test(test_the_files_of_the_owner_may_go),
        cmocka_unit_test(test_a_mounted_disk_is_refused),
        cmocka_unit_test(test_only_files_of_the_wal_count_as_such),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
