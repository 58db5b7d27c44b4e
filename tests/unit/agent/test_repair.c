/* When a repair waits, when it asks for a clone, and what it takes for progress. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "agent/activity.h"
#include "agent/data/places.h"
#include "agent/data/room.h"
#include "agent/repair/backoff.h"
#include "agent/repair/choice.h"
#include "agent/repair/source.h"
#include "agent/server/proof.h"
#include "agent/server/wal_reader.h"
#include "agent/wal/archiver.h"

#define NO_CHECKPOINT "pg_rewind: error: could not find previous WAL record at 0/3000100"
#define NO_SEGMENT    "pg_rewind: error: could not open file \"/d/pg_wal/000000010000000000000003\": "
#define ABORTED       "\nLOG:  aborting startup due to startup process failure"

static void test_only_a_proof_turns_a_rewind_into_a_clone(void **state)
{
    (void)state;
    static const char *const proofs[] = {
        NO_SEGMENT "No such file or directory\n" NO_CHECKPOINT,
        "pg_rewind: error: could not read WAL record at 0/3000100: invalid resource manager ID 77 at 0/3000100",
        "pg_rewind: error: target server needs to use either data checksums or \"wal_log_hints = on\"",
        "pg_rewind: error: could not open file \"/d/pg_wal/00000002.history\" for reading: No such file or directory",
    };
    static const char *const others[] = {
        "",
        "pg_rewind: error: something that a later release says",
        NO_SEGMENT "Permission denied\n" NO_CHECKPOINT,
        NO_SEGMENT "Input/output error\n" NO_CHECKPOINT,
        "pg_rewind: error: connection to server at \"pg2\", port 5432 failed: FATAL:  sorry, too many clients already",
        "pg_rewind: error: could not fetch file list: ERROR:  permission denied for function pg_ls_dir",
        "pg_rewind: error: could not fetch remote file \"pg_wal/00000002.history\": ERROR:  could not open file "
        "\"pg_wal/00000002.history\" for reading: No such file or directory",
    };
    for (size_t i = 0; i < sizeof proofs / sizeof proofs[0]; i++) {
        assert_true(proves_rewind_impossible(proofs[i]));
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        assert_false(proves_rewind_impossible(others[i]));
    }
}

static void test_only_a_proof_turns_a_failed_start_into_a_clone(void **state)
{
    (void)state;
    assert_true(proves_recovery_impossible("FATAL:  invalid data in file \"backup_label\"" ABORTED));
    assert_true(
        proves_recovery_impossible("PANIC:  invalid max offset number\nCONTEXT:  WAL redo at 0/1" ABORTED));
    assert_false(proves_recovery_impossible(
        "FATAL:  could not open file \"base/5/1\": Permission denied\nCONTEXT:  WAL redo at 0/1" ABORTED));
    assert_false(proves_recovery_impossible(
        "FATAL:  could not restore file \"x\" from archive: command not found" ABORTED));
    assert_false(
        proves_recovery_impossible("LOG:  startup process was terminated by signal 9: Killed" ABORTED));
}

static void test_the_pause_between_failed_copies_grows(void **state)
{
    (void)state;
    static const uint64_t pauses_s[] = {5, 20, 80, 320, 1280, 1800, 1800};
    for (size_t i = 0; i < sizeof pauses_s / sizeof pauses_s[0]; i++) {
        assert_int_equal(backoff_pause_s(i + 1, 1), pauses_s[i]);
    }
    assert_int_equal(backoff_pause_s(1, 3600), 5);
    assert_int_equal(backoff_pause_s(2, 3600), 3600);
    assert_int_equal(backoff_pause_s(UINT64_MAX, 3600), 4 * 3600);
}

struct look {
    const char *state, *wchan;
    unsigned switches, segment;
};

static bool has_moved(struct look first, struct look second)
{
    struct activity activity = {0};
    const struct look looks[] = {first, second};
    for (unsigned i = 0; i < 2; i++) {
        activity_note(&activity,
                      TEXT("Name:\tpostgres\nState:\t%s\nvoluntary_ctxt_switches:\t%u\n", looks[i].state,
                           looks[i].switches),
                      looks[i].wchan,
                      TEXT("postgres: main: startup recovering 00000002%016X", looks[i].segment), i + 1);
    }
    return activity.moved_ms != 0;
}

static void test_work_is_told_from_waiting(void **state)
{
    (void)state;
    const struct look running = {"R", "0", 1, 7}, idle = {"S", "do_epoll_wait", 1, 7};
    const struct look reading = {"D", "folio_wait_bit", 1, 7}, stopped = {"T", "do_signal_stop", 1, 7};
    assert_true(has_moved(running, running));
    assert_true(has_moved(reading, (struct look){"D", "folio_wait_bit", 2, 7}));
    assert_true(has_moved(running, (struct look){"S", "request_wait_answer", 2, 7}));
    assert_true(has_moved((struct look){"S", "do_wait", 1, 7}, (struct look){"S", "do_wait", 9, 8}));
    assert_false(has_moved(idle, running));
    assert_false(has_moved(idle, (struct look){"S", "do_epoll_wait", 9, 7}));
    assert_false(has_moved((struct look){"S", "0", 1, 7}, (struct look){"S", "0", 9, 6}));
    assert_false(has_moved(reading, reading));
    assert_false(has_moved(stopped, stopped));
}

static void test_a_retry_for_missing_wal_is_no_progress(void **state)
{
    (void)state;
    static const char title[] = "postgres: main: startup recovering 000000020000000000000007";
    struct activity activity = {0};
    activity_note(&activity, "\nState:\tS\n", "do_epoll_wait", title, 1000);
    for (uint64_t now_ms = 1100; now_ms <= 3000; now_ms += 100) {
        assert_int_equal(activity.moved_ms, 0);
        activity_note(&activity, "\nState:\tR\n", "0", title, now_ms);
    }
    assert_int_equal(activity.moved_ms, 3000);
}

static void test_the_archiver_is_told_from_a_session_of_that_name(void **state)
{
    char file[ARCHIVER_FILE_SIZE];
    (void)state;
    assert_true(archiver_parse_title("postgres: archiver: archiver archiving 00000002.history  ", file));
    assert_string_equal(file, "00000002.history");
    assert_true(archiver_parse_title("postgres: 18/main: archiver last was 00000002.history", file));
    assert_string_equal(file, "");
    assert_true(archiver_parse_title("postgres: archiver ", file));
    assert_false(archiver_parse_title("postgres: archiver app [local] idle", file));
    assert_false(archiver_parse_title("postgres: archiver archiving 00000002.history [local] idle", file));
    assert_false(archiver_parse_title("postgres: archiver: checkpointer ", file));
}

static void test_the_directories_of_databases_are_recognized(void **state)
{
    (void)state;
    struct database_directory found;
    assert_true(database_directory_parse("base/5", 18, &found));
    assert_true(found.tablespace == 1663 && found.database == 5);
    assert_true(database_directory_parse("pg_tblspc/16390/PG_18_202506291/16384", 18, &found));
    assert_true(found.tablespace == 16390 && found.database == 16384);
    assert_false(database_directory_parse("pg_tblspc/16390/PG_15_202209061/16384", 18, &found));
    assert_false(database_directory_parse("base/5.bak", 18, &found));
    assert_false(database_directory_parse("base/pgsql_tmp", 18, &found));
}

static void test_a_disk_in_fstab_has_to_be_mounted(void **state)
{
    (void)state;
    char directory[] = "/tmp/pgregent-repair-XXXXXX", point[PATH_MAX];
    assert_non_null(mkdtemp(directory));
    const char *fstab = TEXT("%s/fstab", directory), *mounts = TEXT("%s/mounts", directory);
    assert_true(file_replace(fstab, "a / ext4 rw\nb none swap sw\nc /x/hot ext4 rw\nd /x/cold/ ext4 nofail\n",
                             false));
    assert_true(file_replace(mounts, "a / ext4 rw 0 0\nc /x/hot ext4 rw 0 0\n", false));
    assert_string_equal(places_find_unmounted("/x/cold", fstab, mounts, point), "/x/cold");
    assert_string_equal(places_find_unmounted("/x/cold/pg", fstab, mounts, point), "/x/cold");
    assert_null(places_find_unmounted("/x/hot/pg", fstab, mounts, point));
    assert_null(places_find_unmounted("/x/colder", fstab, mounts, point));
    assert_true(tree_remove(directory));
}

static void test_the_archive_is_read_only_along_the_history_of_the_primary(void **state)
{
    (void)state;
    static const char history[] = "1\t0/5000148\tno recovery target\n\n3\t0/9000000\tno recovery target\n";
    const uint64_t bytes = 16 << 20;
    assert_true(wal_reader_admits(history, 4, 1, 4, bytes));
    assert_false(wal_reader_admits(history, 4, 1, 5, bytes)); /* The old primary may have gone on in it. */
    assert_false(wal_reader_admits(history, 4, 2, 5, bytes)); /* A candidate that was lost. */
    assert_true(wal_reader_admits(history, 4, 3, 8, bytes));
    assert_false(wal_reader_admits(history, 4, 3, 9, bytes));
    assert_true(wal_reader_admits(history, 4, 4, 9, bytes));
    assert_false(wal_reader_admits(history, 4, 5, 9, bytes));
    assert_false(wal_reader_admits("", 4, 1, 4, bytes)); /* The WAL receiver has yet to fetch it. */
}

#define GB(n) ((uint64_t)(n) << 30)

static void test_the_cheapest_repair_is_chosen(void **state)
{
    (void)state;
    struct estimate large = {.data_bytes = GB(2000), .processes = 8, .backup_wal_bytes = GB(500)};
    assert_true(choice_prefers_restore(&large));
    large.fork_wal_bytes = GB(100); /* Half an hour at 50 MB a second. */
    assert_true(choice_prefers_rewind(&large, choice_cost_restore(&large)));
    large.fork_wal_bytes = GB(4000);
    assert_false(choice_prefers_rewind(&large, choice_cost_restore(&large)));
    large.backup_wal_bytes = GB(2000);
    assert_false(choice_prefers_restore(&large));

    const struct estimate small = {.data_bytes = GB(1) / 2,
                                   .processes = 2,
                                   .backup_wal_bytes = GB(1),
                                   .changed_bytes = GB(100),
                                   .fork_wal_bytes = GB(4)};
    assert_true(choice_prefers_restore(&small) && choice_prefers_rewind(&small, small.data_bytes));
}

static void test_each_disk_needs_its_own_room(void **state)
{
    (void)state;
    char data[] = "/data", wal[] = "/wal";
    struct room room = {
        .n = 2,
        .disks = {{.path = data, .free_bytes = GB(1000), .data_bytes = GB(100), .may_compress = true},
                  {.path = wal, .free_bytes = GB(10), .reserve_bytes = GB(1), .has_wal = true}}};
    assert_false(room_is_short(&room, 1, 1, GB(9)));
    assert_true(room_is_short(&room, 1, 0.5, GB(10)));
    assert_string_equal(room.path, "/wal");
    assert_int_equal(room.needed_bytes, GB(11));
    assert_false(room_is_short(&room, 15, 0.5, 0));
    assert_true(room_is_short(&room, 15, 1, 0));
    assert_string_equal(room.path, "/data");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_proof_turns_a_rewind_into_a_clone),
        cmocka_unit_test(test_only_a_proof_turns_a_failed_start_into_a_clone),
        cmocka_unit_test(test_the_pause_between_failed_copies_grows),
        cmocka_unit_test(test_the_archive_is_read_only_along_the_history_of_the_primary),
        cmocka_unit_test(test_work_is_told_from_waiting),
        cmocka_unit_test(test_a_retry_for_missing_wal_is_no_progress),
        cmocka_unit_test(test_the_archiver_is_told_from_a_session_of_that_name),
        cmocka_unit_test(test_the_directories_of_databases_are_recognized),
        cmocka_unit_test(test_a_disk_in_fstab_has_to_be_mounted),
        cmocka_unit_test(test_the_cheapest_repair_is_chosen),
        cmocka_unit_test(test_each_disk_needs_its_own_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
