/* What the agent makes of pg_waldump's output and of timeline histories, and which copies it keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "agent/discarded/kept.h"
#include "agent/discarded/waldump.h"
#include "agent/wal/fork.h"
#include "base/json_stream.h"

enum { FORK_LSN = 0x100 };

#define AT "2027-01-31 02:30:00.250000 UTC"

static struct waldump dump;
static json_t *report;

static void record(const char *manager, unsigned bytes, unsigned xid, unsigned lsn, const char *description)
{
    waldump_feed(&dump,
                 TEXT("rmgr: %-11s len (rec/tot): %6u/%6u, tx: %10u, lsn: 0/%08X, prev 0/00000000, desc: %s",
                      manager, bytes, bytes, xid, lsn, description));
}

static void insert(unsigned xid, unsigned lsn, unsigned filenode)
{
    record("Heap", 59, xid, lsn,
           TEXT("INSERT off: 1, flags: 0x00, blkref #0: rel 1663/5/%u blk 0", filenode));
}

static void commit(unsigned xid, unsigned lsn)
{
    record("Transaction", 34, xid, lsn, "COMMIT " AT);
}

static int begin(void **state)
{
    (void)state;
    waldump_init(&dump, FORK_LSN);
    report = json_object();
    return 0;
}

static int end(void **state)
{
    (void)state;
    waldump_release(&dump);
    json_decref(report);
    return 0;
}

/* @relations: "filenode:commits " for each, with a + if it was created after the fork. */
static void expect(unsigned commits, const char *relations)
{
    char text[512] = "";
    waldump_flush(&dump);
    waldump_describe(&dump, report);
    for (size_t i = 0; i < json_array_size(json_object_get(report, "relations")); i++) {
        const json_t *it = json_array_get(json_object_get(report, "relations"), i);
        (void)text_format(text + strlen(text), sizeof text - strlen(text), "%s%u:%u ",
                          json_is_true(json_object_get(it, "created")) ? "+" : "",
                          (unsigned)json_count_at(it, "filenode"), (unsigned)json_count_at(it, "commits"));
    }
    assert_int_equal(json_count_at(report, "commits"), commits);
    assert_string_equal(text, relations);
}

static void test_only_commits_from_the_fork_on_count(void **state)
{
    (void)state;
    insert(7, 0x10, 20001);
    commit(7, 0x20);
    insert(8, 0x30, 20002);
    commit(8, FORK_LSN);
    insert(9, 0x110, 20003);
    record("Transaction", 34, 9, 0x120, "ABORT " AT);
    insert(10, 0x130, 20004);
    commit(6, 0x140); /* It wrote long before. */
    expect(2, "20002:1 ");
    assert_int_equal(json_count_at(report, "first_ms"), 1801362600250);
}

static void test_probes_markers_and_analyze_do_not_count(void **state)
{
    (void)state;
    record("LogicalMessage", 65, 1, 0x100,
           "MESSAGE transactional, prefix \"pgregent-probe\"; payload (0 bytes): ");
    record("LogicalMessage", 65, 2, 0x100,
           "MESSAGE transactional, prefix \"pgregent\"; payload (6 bytes): 72");
    record("LogicalMessage", 65, 3, 0x100, "MESSAGE transactional message size 0 bytes"); /* PostgreSQL 13 */
    record("LogicalMessage", 66, 4, 0x100, "MESSAGE transactional message size 7 bytes");
    insert(5, 0x100, 2619);
    record("Heap", 99, 5, 0x100, "INPLACE off 3, blkref #0: rel 1663/5/1259 blk 0");
    for (unsigned xid = 1; xid <= 5; xid++) {
        commit(xid, 0x200);
    }
    expect(0, "");
    record("LogicalMessage", 66, 6, 0x300,
           "MESSAGE transactional, prefix \"pgregent-outbox\"; payload (0 bytes): ");
    commit(6, 0x300);
    insert(7, 0x300, 20001);
    insert(7, 0x300, 2619);
    commit(7, 0x300);
    expect(2, "20001:1 ");
}

static void test_a_long_commit_has_the_changes_of_its_subtransactions(void **state)
{
    (void)state;
    record("Storage", 42, 0, 0x100, "CREATE base/5/20002");
    insert(11, 0x100, 20001);
    insert(12, 0x100, 20002);
    insert(13, 0x100, 20003);
    record("Transaction", 34, 13, 0x100, "ABORT " AT);
    record("Transaction", 34, 10, 0x100, "COMMIT " AT "; subxacts: 11 1");
    waldump_feed(&dump, "2; inval msgs: catcache 13");
    insert(14, 0x100, 20002);
    commit(14, 0x100);
    expect(2, "+20002:2 20001:1 ");
}

static void test_prepared_transactions_count_as_such_until_they_end(void **state)
{
    (void)state;
    for (unsigned xid = 1; xid <= 3; xid++) {
        insert(xid, 0x100, 20000 + xid);
        record("Transaction", 200, xid, 0x100, "PREPARE gid COMMIT: " AT);
    }
    record("Transaction", 42, 0, 0x200, "COMMIT_PREPARED 1: " AT);
    record("Transaction", 42, 0, 0x200, "ABORT_PREPARED 2: " AT);
    expect(1, "20001:1 ");
    assert_int_equal(json_count_at(report, "prepared"), 1);
    assert_int_equal(json_count_at(report, "last_ms"), 1801362600250);
}

static void expect_fork(struct lineage node, bool is_namesake, struct fork expected)
{
    static const struct lineage primary = {4,
                                           "1\t0/100\tno recovery target\n\n2\t0/200\tno recovery target\n"};
    const struct fork fork = fork_find(node, primary, is_namesake);
    assert_int_equal(fork.at.timeline, expected.at.timeline);
    assert_int_equal(fork.at.lsn, expected.at.lsn);
    assert_int_equal(fork.next_timeline, expected.next_timeline);
    assert_int_equal(fork.has_own_timeline, expected.has_own_timeline);
}

static void test_the_fork_is_where_either_history_leaves_the_other(void **state)
{
    (void)state;
    const struct lineage same = {4, "1\t0/100\t\n2\t0/200\t\n"};
    expect_fork((struct lineage){1, ""}, false, (struct fork){{1, 0x100}, 2, false});
    expect_fork((struct lineage){2, ""}, false, (struct fork){{2, 0x200}, 4, false});
    expect_fork((struct lineage){2, "1\t0/100\t\n"}, false, (struct fork){{2, 0x200}, 4, false});
    expect_fork((struct lineage){2, "1\t0/80\t\n"}, false, (struct fork){{1, 0x80}, 2, true});
    expect_fork((struct lineage){3, "1\t0/100\t\n2\t0/280\t\n"}, false, (struct fork){{2, 0x200}, 4, true});
    expect_fork(same, true, (struct fork){{2, 0x200}, 4, true});
    expect_fork(same, false, (struct fork){{4, 0}, 0, false});
    assert_int_equal(lineage_timeline_before(same, 0x100), 1);
    assert_int_equal(lineage_timeline_before(same, 0x101), 2);
    assert_int_equal(lineage_timeline_before(same, 0x300), 4);
}

static void keep(const struct agent_config *config, unsigned timeline, const struct names *segments)
{
    json_decref(report);
    report = json_pack("{s:i, s:i}", "timeline", timeline, "lsn", FORK_LSN);
    if (segments != NULL) {
        kept_copy(config, report, segments);
    }
    assert_true(kept_save(config, report));
}

static void test_copies_and_reports_are_bounded(void **state)
{
    (void)state;
    struct agent_config config = {.state_dir = "/tmp/pgregent-kept-XXXXXX", .discarded_max_bytes = 10};
    struct names segments = {0};
    char path[PATH_MAX];
    assert_non_null(mkdtemp(config.state_dir));
    for (unsigned i = 0; i < 3; i++) {
        names_add(&segments, TEXT("%s/segment%u", config.state_dir, i));
        assert_true(file_replace(segments.list[i], "four", false));
    }
    keep(&config, 1, &segments);
    assert_int_equal(json_count_at(report, "wal_bytes"), 8);
    assert_non_null(strstr(json_text_at(report, "wal_error"), "from segment2 on exceed"));
    for (unsigned timeline = 1; timeline <= 20; timeline++) {
        keep(&config, timeline, timeline <= 4 ? &segments : NULL);
    }
    json_t *reports = kept_load(&config);
    assert_int_equal(json_array_size(reports), 8);
    for (unsigned timeline = 1; timeline <= 4; timeline++) {
        const struct position fork = {timeline, FORK_LSN};
        assert_int_equal(path_exists(kept_directory(&config, fork, path)), timeline > 1);
        assert_string_equal(json_text_at(kept_find(reports, fork), "wal"), timeline > 1 ? path : "");
    }
    json_decref(reports);
    names_release(&segments);
    assert_true(tree_remove(config.state_dir));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_commits_from_the_fork_on_count),
        TEST(test_probes_markers_and_analyze_do_not_count),
        TEST(test_a_long_commit_has_the_changes_of_its_subtransactions),
        TEST(test_prepared_transactions_count_as_such_until_they_end),
        TEST(test_the_fork_is_where_either_history_leaves_the_other),
        TEST(test_copies_and_reports_are_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
