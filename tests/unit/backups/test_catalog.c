/* What a repository can restore, from the texts that pgBackRest prints. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "agent/repository/catalog.h"
#include "base/text.h"

#define MB        (UINT64_C(1) << 20)
#define FULL      "20270101-020000F"
#define DATABASES "[{'id': 1, 'system-id': 7300000000000000001, 'version': '18'}]"
#define PROMOTED  "\tno recovery target specified\n"

static struct catalog catalog;

/* @text is JSON with single quotes. */
static json_t *parse(const char *text)
{
    char *copy = strdup(text);
    for (char *quote = copy; (quote = strchr(quote, '\'')) != NULL;) {
        *quote = '"';
    }
    json_t *json = json_loads(copy, 0, NULL);
    assert_non_null(json);
    free(copy);
    return json;
}

static bool read_info(json_t *info)
{
    catalog_release(&catalog);
    const bool is_read = catalog_read_info(info, &catalog);
    json_decref(info);
    return is_read;
}

/* @lsn is NULL before pgBackRest 2.38. */
static json_t *make_backup(const char *label, int database, const char *start, const char *stop,
                           const char *lsn)
{
    return json_pack("{s:s, s:{s:i}, s:{s:s, s:s}, s:{s:s*}, s:{s:i, s:i}, s:{s:i, s:{s:i}}}", "label", label,
                     "database", "id", database, "archive", "start", start, "stop", stop, "lsn", "stop", lsn,
                     "timestamp", "start", 1798768800, "stop", 1798768860, "info", "size", 30000,
                     "repository", "delta", 4000);
}

static void read_backups(const char *databases, json_t *backups)
{
    assert_true(read_info(
        json_pack("[{s:{s:i}, s:o, s:o}]", "status", "code", 0, "db", parse(databases), "backup", backups)));
}

static void read_backup(const char *start, const char *stop, const char *lsn)
{
    read_backups(DATABASES, json_pack("[o]", make_backup(FULL, 1, start, stop, lsn)));
    assert_int_equal(catalog.n_backups, 1);
}

static char *name_segment(struct position start, uint64_t segment_bytes, char ret_name[WAL_FILE_SIZE])
{
    const uint64_t number = start.lsn / segment_bytes, per_id = 4096 * MB / segment_bytes;
    return text_format(ret_name, WAL_FILE_SIZE, "%08X%08X%08X", start.timeline, (unsigned)(number / per_id),
                       (unsigned)(number % per_id));
}

static void list_segment(char *listing, struct position start, const char *suffix)
{
    char name[WAL_FILE_SIZE];
    (void)name_segment(start, catalog.segment_bytes, name);
    (void)text_format(listing + strlen(listing), 100, "%.16s/%s%s\n", name, name, suffix);
}

/* From paths on lines, as pgBackRest would list the archive and then each directory. */
static void read_segments(const char *paths)
{
    json_t *top = json_object(), *files = json_object();
    char *copy = strdup(paths), *rest = NULL;
    for (char *path = strtok_r(copy, "\n", &rest); path != NULL; path = strtok_r(NULL, "\n", &rest)) {
        (void)json_object_setn_new(top, path, strcspn(path, "/"), json_object());
        if (strchr(path, '/') != NULL) {
            (void)json_object_set_new(files, strchr(path, '/') + 1, json_object());
        }
    }
    catalog_read_directories(&catalog, top);
    catalog_add_segments(&catalog, files);
    for (size_t i = 0; i < catalog.n_directories; i++) {
        catalog.directories[i].state = DIRECTORY_LISTED;
    }
    json_decref(top);
    json_decref(files);
    free(copy);
}

/* @segments has TIMELINE:NUMBER for each. */
static void archive(const char *segments)
{
    char listing[2000] = "";
    for (char *rest = PHRASE("%s", segments); *rest != '\0';) {
        const uint32_t timeline = (uint32_t)strtoul(rest, &rest, 10);
        list_segment(listing,
                     (struct position){timeline, strtoul(rest + 1, &rest, 10) * catalog.segment_bytes},
                     "-0a1b.zst");
    }
    read_segments(listing);
}

static void expect_missing(uint64_t from, const char *expected)
{
    char name[WAL_FILE_SIZE];
    assert_string_equal(catalog_name_segment(&catalog, catalog_find_missing(&catalog, from), name), expected);
}

static int tear_down(void **state)
{
    (void)state;
    catalog_release(&catalog);
    return 0;
}

/* --- pgbackrest info */

static void test_a_backup(void **state)
{
    (void)state;
    read_backup("000000030000000100000002", "000000030000000100000004", "1/4000158");
    const struct backup *backup = catalog.backups;
    assert_int_equal(catalog.system_identifier, UINT64_C(7300000000000000001));
    assert_int_equal(catalog.version, 18);
    assert_string_equal(catalog.archive_id, "18-1");
    assert_string_equal(backup->label, FULL);
    assert_string_equal(backup->type, "full");
    assert_int_equal(backup->started_ms, INT64_C(1798768800000));
    assert_int_equal(backup->finished_ms, INT64_C(1798768861000));
    assert_int_equal(backup->size_bytes, 30000);
    assert_int_equal(backup->stored_bytes, 4000);
    assert_int_equal(backup->first.lsn, 0x102000000);
    assert_int_equal(backup->end.timeline, 3);
    assert_int_equal(backup->end.lsn, 0x104000158);

    read_backup("000000030000000100000002", "000000030000000100000004", NULL);
    assert_int_equal(catalog.backups[0].end.lsn, 0x105000000);
}

static void test_an_empty_repository_is_no_error(void **state)
{
    (void)state;
    for (int code = 1; code <= 3; code++) {
        assert_true(read_info(parse(PHRASE("[{'status': {'code': %d}, 'db': [], 'backup': []}]", code))));
        assert_int_equal(catalog.system_identifier + catalog.n_backups, 0);
    }
    assert_true(read_info(parse("[]")));
    assert_false(read_info(parse("[{'status': {'code': 99, 'message': 'other'}}]")));
    assert_false(read_info(parse("{}")));
    assert_false(read_info(NULL));
}

static void test_backups_from_before_an_upgrade_and_malformed_ones_are_left_out(void **state)
{
    const char *wal = "000000010000000000000002";
    (void)state;
    read_backups("[{'id': 2, 'system-id': 22, 'version': '18'}, {'id': 1, 'system-id': 11, 'version': '17'}]",
                 json_pack("[o, o, o, o, o, o, i]", make_backup(FULL, 1, wal, wal, NULL),
                           make_backup("--delta", 2, wal, wal, NULL),
                           make_backup(FULL "_20270102-020000D", 2, wal, wal, NULL),
                           make_backup("", 2, wal, wal, NULL), make_backup(FULL, 2, wal, "0000", NULL),
                           make_backup(FULL "_20270103-020000I", 2, wal, wal, NULL), 7));
    assert_int_equal(catalog.system_identifier, 22);
    assert_string_equal(catalog.archive_id, "18-2");
    assert_int_equal(catalog.n_backups, 2);
    assert_string_equal(catalog.backups[0].label, FULL "_20270102-020000D");
    assert_string_equal(catalog.backups[0].type, "diff");
    assert_string_equal(catalog.backups[1].type, "incr");
}

static void test_every_segment_size_is_recognized(void **state)
{
    char name[WAL_FILE_SIZE], lsn[LSN_TEXT_SIZE];
    (void)state;
    for (uint64_t size = MB; size <= 1024 * MB; size *= 2) {
        for (uint64_t number = 1; number <= 3; number++) {
            const struct position start = {1, 4096 * MB + number * size};
            (void)name_segment(start, size, name);
            read_backup(name, name, lsn_format(start.lsn + 40, lsn, sizeof lsn));
            assert_int_equal(catalog.segment_bytes, size);
            read_backup(name, name, lsn_format(start.lsn + size, lsn, sizeof lsn));
            assert_int_equal(catalog.segment_bytes, size);
        }
    }
}

/* The first segment of each 4 GB has the same name and start at every size. */
static void test_an_older_backup_tells_the_segment_size_if_the_newest_cannot(void **state)
{
    const char *older = "00000001000000000000003F", *newest = "000000010000000100000000";
    (void)state;
    read_backups(DATABASES, json_pack("[o, o]", make_backup(FULL, 1, older, older, "0/FC000158"),
                                      make_backup(FULL "_20270102-020000D", 1, newest, newest, "1/158")));
    assert_int_equal(catalog.segment_bytes, 64 * MB);
}

/* --- The archive */

static void test_only_complete_segments_count(void **state)
{
    (void)state;
    read_backups(DATABASES, json_array());
    read_segments("0000000100000000\n"
                  "0000000100000000/000000010000000000000009-0a1b.zst\n"
                  "0000000100000000/000000010000000000000002.00000028.backup\n"
                  "0000000100000000/000000010000000000000003.partial-0a1b.zst\n"
                  "0000000100000000/000000010000000000000004-0a1b.zst.pgbackrest.tmp\n"
                  "0000000100000000/000000010000000000000100-0a1b.zst\n"
                  "0000000100000000/00000001000000000000005-0a1b.zst\n\n"
                  "00000002.history\n"
                  "0000000100000000/000000010000000000000001-0a1b");
    assert_int_equal(catalog.n_segments, 2);
    assert_int_equal(catalog.segments[0].start.lsn, 16 * MB);
    assert_int_equal(catalog.segments[1].start.lsn, 9 * (16 * MB));
    read_segments("");
    catalog_read_history(&catalog, 1, "");
    assert_int_equal(catalog_find_end(&catalog), 0);
    expect_missing(16 * MB + 40, "000000010000000000000001");
}

static void test_a_history_file(void **state)
{
    static const struct position expected[] = {{1, 0}, {3, 0x30000A0}, {4, 0x1000000D8}};
    (void)state;
    catalog_read_history(&catalog, 4,
                         "# comment\n1\t0/30000A0" PROMOTED "\n2\n3\t1/D8\tbefore 2027-01-01 12:00:00+00");
    assert_int_equal(catalog.n_forks, 3);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(catalog.forks[i].timeline, expected[i].timeline);
        assert_int_equal(catalog.forks[i].lsn, expected[i].lsn);
    }
    assert_int_equal(history_find_parent("1\t0/30000A0" PROMOTED "\n2\t0/5000000\tbefore LSN\n").lsn,
                     0x5000000);
    assert_int_equal(history_find_parent("# comment\n").timeline, 0);
}

static void test_a_restore_that_stops_before_the_timeline_that_it_follows(void **state)
{
    (void)state;
    read_backup("000000010000000000000004", "000000010000000000000004", "0/4000158");
    catalog_read_history(&catalog, 3, "1\t0/50000A0" PROMOTED "2\t0/3000100\tafter LSN\n");
    assert_false(catalog_is_in_history(&catalog, catalog.backups));
    assert_int_equal(catalog.n_forks, 2);
}

static void test_wal_that_is_known_or_damaged_is_a_gap_at_the_end_too(void **state)
{
    (void)state;
    read_backup("000000010000000000000002", "000000010000000000000002", "0/2000158");
    catalog_read_history(&catalog, 1, "");
    archive("1:2 1:3");
    catalog.known_end = 0x4000000;
    assert_true(catalog_is_usable(&catalog, catalog.backups));
    catalog.known_end = 0x4000028;
    assert_false(catalog_is_usable(&catalog, catalog.backups));
    catalog.known_end = 0;
    catalog_shun(&catalog, 0x3000000);
    assert_false(catalog_is_usable(&catalog, catalog.backups));
    expect_missing(0x2000000, "000000010000000000000003");
}

static void test_only_the_wanted_directories_of_the_history_are_listed(void **state)
{
    json_t *top = parse(
        "{'0000000100000000': {}, '0000000100000001': {}, '0000000100000002': {},"
        " '0000000200000001': {}, '0000000200000002': {}, '0000000200000004': {}, '00000002.history': {}}");
    char wanted[PHRASE_SIZE] = "";
    (void)state;
    read_backup("000000010000000000000002", "000000010000000000000002", "0/2000158");
    catalog_read_history(&catalog, 2, "1\t1/50000A0" PROMOTED);
    catalog_read_directories(&catalog, top);
    expect_missing(0x2000000, "000000020000000300000000");
    assert_int_equal(catalog_find_end(&catalog), UINT64_C(5) << 32);
    catalog_want(&catalog, 0x100000000, 0x200000000);
    for (const struct directory *it = catalog.directories; it < catalog.directories + catalog.n_directories;
         it++) {
        if (it->state == DIRECTORY_WANTED) {
            text_join(wanted, sizeof wanted, " ",
                      PHRASE("%u:%u", it->start.timeline, (unsigned)(it->start.lsn >> 32)));
        }
    }
    assert_string_equal(wanted, "1:1 2:1 2:2");
    json_decref(top);
}

static void test_a_gap_at_a_failover(void **state)
{
    (void)state;
    read_backup("000000010000000000000002", "000000010000000000000002", "0/2000158");
    catalog_read_history(&catalog, 2, "1\t0/40000A0" PROMOTED);
    archive("1:2 1:3 2:4 2:5");
    assert_true(catalog_is_usable(&catalog, catalog.backups));
    assert_int_equal(catalog_find_end(&catalog), 0x6000000);

    archive("1:2 2:4 2:5"); /* The old primary had not archived its last one. */
    assert_false(catalog_is_usable(&catalog, catalog.backups));
    expect_missing(0x2000000, "000000010000000000000003");

    archive("1:2 1:3 1:4 2:5"); /* Its own version of the fork's segment does not help. */
    assert_false(catalog_is_usable(&catalog, catalog.backups));
    expect_missing(0x2000000, "000000020000000000000004");

    archive("1:2 1:3 1:4 1:7"); /* Nor is what it wrote later a gap. */
    assert_true(catalog_is_usable(&catalog, catalog.backups));
    assert_int_equal(catalog_find_end(&catalog), 0x4000000);

    archive("1:1"); /* The backup's own WAL is missing. */
    assert_false(catalog_is_usable(&catalog, catalog.backups));
}

static void test_a_backup_after_the_target_of_a_restore_is_of_another_history(void **state)
{
    (void)state;
    read_backup("000000020000000000000004", "000000020000000000000004", "0/4000158");
    catalog_read_history(&catalog, 3, "1\t0/30000A0" PROMOTED "2\t0/4000158\tbefore LSN\n");
    assert_true(catalog_is_in_history(&catalog, catalog.backups));
    catalog_read_history(&catalog, 3, "1\t0/30000A0" PROMOTED "2\t0/4000150\tbefore LSN\n");
    assert_false(catalog_is_in_history(&catalog, catalog.backups));
    catalog_read_history(&catalog, 3, "1\t0/5000000" PROMOTED);
    assert_false(catalog_is_in_history(&catalog, catalog.backups));
}

/* --- Branches */

/* With one backup that lies within @segment. */
static struct catalog read_release(const char *label, const char *segment, const char *lsn)
{
    struct catalog other;
    json_t *info =
        json_pack("[{s:o, s:[o]}]", "db",
                  parse("[{'id': 1, 'system-id': 11, 'version': '17'}, {'id': 2, 'version': '18'}]"),
                  "backup", make_backup(label, 1, segment, segment, lsn));
    assert_true(catalog_read_release(info, 1, &other));
    assert_string_equal(other.archive_id, "17-1");
    json_decref(info);
    return other;
}

static void test_a_source_gives_only_what_precedes_the_fork(void **state)
{
    static const char *const segments[][2] = {{"000000010000000000000004", "0/4000158"},
                                              {"000000010000000000000005", "0/5000158"}};
    (void)state;
    read_backup("000000010000000000000007", "000000010000000000000007", "0/7000158");
    catalog_read_history(&catalog, 1, "");
    for (size_t i = 0; i < 2; i++) {
        struct catalog other = read_release("20261231-020000F", segments[i][0], segments[i][1]);
        catalog_drop_sources(&catalog);
        catalog_add_source(&catalog, &(struct origin){.fork = "000000010000000000000005"}, &other);
        assert_int_equal(catalog.n_backups, 2 - i);
        assert_int_equal(catalog.backups[0].source, 1 - i);
        assert_int_equal(catalog_find_source(&catalog, segments[i][0]), 1 - i);
        assert_true(catalog_is_in_history(&catalog, catalog.backups));
        catalog_release(&other);
    }
    assert_true(catalog_source_has_directory(&catalog, 0, "0000000100000000"));
    assert_true(catalog_source_has_directory(&catalog, 1, "0000000100000000"));
    assert_false(catalog_source_has_directory(&catalog, 1, "0000000100000001"));
}

static void test_a_graft_has_none_of_the_branchs_earlier_backups(void **state)
{
    (void)state;
    read_backup("000000010000000000000007", "000000010000000000000007", "0/7000158");
    catalog_read_history(&catalog, 2, "1\t0/9000000\tbefore LSN\n");
    assert_true(catalog_is_in_history(&catalog, catalog.backups));
    catalog_add_source(&catalog, &(struct origin){.fork = "000000020000000000000000"}, NULL);
    assert_false(catalog_is_in_history(&catalog, catalog.backups));
}

static void test_an_archive_ends_where_it_is_mixed(void **state)
{
    (void)state;
    read_backup("000000010000000000000002", "000000010000000000000002", "0/2000158");
    catalog_read_history(&catalog, 1, "");
    catalog.mixed = (struct position){1, 4 * 16 * MB};
    archive("1:2 1:3 1:4 1:5 1:256");
    assert_int_equal(catalog_find_end(&catalog), 4 * 16 * MB);
    assert_true(catalog_is_usable(&catalog, catalog.backups));
}

/* --- Against a model, which knows the timeline of each quarter of a segment */

enum { SEGMENTS = 12, QUARTERS = 4 * SEGMENTS, TIMELINES = 5 };

struct model {
    uint64_t base, quarter_bytes;
    uint32_t writer[QUARTERS];
    bool has[TIMELINES + 1][SEGMENTS];
};

static unsigned draw(unsigned *seed, unsigned limit)
{
    return (unsigned)rand_r(seed) % limit;
}

static uint64_t lsn_at(const struct model *model, unsigned quarter)
{
    return model->base + quarter * model->quarter_bytes;
}

/* A file has the name of the timeline that completed it. */
static bool is_archived(const struct model *model, unsigned segment)
{
    return segment < SEGMENTS && model->has[model->writer[4 * segment + 3]][segment];
}

static void draw_history(struct model *model, unsigned *seed)
{
    char history[PHRASE_SIZE] = "", lsn[LSN_TEXT_SIZE];
    uint32_t timeline = 1;
    for (unsigned i = 0; i < QUARTERS; i++) {
        if (timeline + 2 <= TIMELINES && draw(seed, 16) == 0) {
            (void)text_format(history + strlen(history), 64, "%u\t%s" PROMOTED "\n", timeline,
                              lsn_format(lsn_at(model, i), lsn, sizeof lsn));
            timeline += 1 + draw(seed, 2);
        }
        model->writer[i] = timeline;
    }
    catalog_read_history(&catalog, timeline, history);
}

static void draw_archive(struct model *model, unsigned *seed)
{
    char listing[100 * TIMELINES * SEGMENTS] = "";
    for (uint32_t timeline = 1; timeline <= TIMELINES; timeline++) {
        for (unsigned i = 0; i < SEGMENTS; i++) {
            model->has[timeline][i] = draw(seed, 8) != 0;
            list_segment(listing, (struct position){timeline, lsn_at(model, 4 * i)},
                         model->has[timeline][i] ? "-0a1b.zst" : ".partial-0a1b.zst");
        }
    }
    read_segments(listing);
}

static void test_random_archives_agree_with_the_model(void **state)
{
    unsigned seed = 1, n_usable = 0, rounds = 2000;
    (void)state;
    for (unsigned round = 0; round < rounds; round++) {
        catalog.segment_bytes = MB << draw(&seed, 11);
        /* The names carry over into their middle part. */
        struct model model = {.base = 8192 * MB - 4 * catalog.segment_bytes,
                              .quarter_bytes = catalog.segment_bytes / 4};
        draw_history(&model, &seed);
        draw_archive(&model, &seed);
        const unsigned first = draw(&seed, SEGMENTS), last = 4 * first + draw(&seed, QUARTERS - 4 * first);
        const uint32_t timeline = draw(&seed, 4) == 0 ? model.writer[last] - 1 : model.writer[last];
        const struct backup backup = {.first = {timeline, lsn_at(&model, 4 * first)},
                                      .end = {timeline, lsn_at(&model, last) + 8}};
        unsigned missing = first, end = SEGMENTS;
        while (is_archived(&model, missing)) {
            missing++;
        }
        while (end > 0 && !is_archived(&model, end - 1)) {
            end--;
        }
        const bool is_usable = missing > last / 4 && missing == end && timeline == model.writer[last];
        assert_int_equal(catalog_find_missing(&catalog, backup.first.lsn), lsn_at(&model, 4 * missing));
        assert_int_equal(catalog_find_end(&catalog), end == 0 ? 0 : lsn_at(&model, 4 * end));
        assert_int_equal(catalog_is_usable(&catalog, &backup), is_usable);
        n_usable += is_usable;
    }
    assert_in_range(n_usable, rounds / 5, rounds - rounds / 5);
}

#define TEST(name) cmocka_unit_test_teardown(name, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_backup),
        TEST(test_an_empty_repository_is_no_error),
        TEST(test_backups_from_before_an_upgrade_and_malformed_ones_are_left_out),
        TEST(test_every_segment_size_is_recognized),
        TEST(test_an_older_backup_tells_the_segment_size_if_the_newest_cannot),
        TEST(test_only_complete_segments_count),
        TEST(test_a_history_file),
        TEST(test_a_restore_that_stops_before_the_timeline_that_it_follows),
        TEST(test_wal_that_is_known_or_damaged_is_a_gap_at_the_end_too),
        TEST(test_only_the_wanted_directories_of_the_history_are_listed),
        TEST(test_a_gap_at_a_failover),
        TEST(test_a_backup_after_the_target_of_a_restore_is_of_another_history),
        TEST(test_a_source_gives_only_what_precedes_the_fork),
        TEST(test_a_graft_has_none_of_the_branchs_earlier_backups),
        TEST(test_an_archive_ends_where_it_is_mixed),
        TEST(test_random_archives_agree_with_the_model),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
