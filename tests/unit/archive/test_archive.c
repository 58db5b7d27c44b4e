/* The controller's bookkeeping against the agent's status files, with this test in the archiver's place. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/wal/archive.h"
#include "controller/reconcilers/archive/progress.h"

#define SEGMENT UINT64_C(0x1000000)

static struct record record;
static struct archive_progress progress;
static char directory[64];

static const char *path(const char *middle, const char *name, const char *suffix)
{
    static char texts[2][PATH_MAX];
    static unsigned turn;
    char *text = texts[turn++ % 2];
    (void)snprintf(text, PATH_MAX, "%s/%s%s%s", directory, middle, name, suffix);
    return text;
}

static void touch(const char *file)
{
    FILE *out = fopen(file, "w");
    assert_non_null(out);
    assert_int_equal(fclose(out), 0);
}

static void receive(const char *name)
{
    touch(path("pg_wal/", name, ""));
    touch(path("pg_wal/archive_status/", name, ".done"));
}

static bool is_ready(const char *name)
{
    return access(path("pg_wal/archive_status/", name, ".ready"), F_OK) == 0;
}

static void archive(const char *name)
{
    assert_int_equal(
        rename(path("pg_wal/archive_status/", name, ".ready"), path("pg_wal/archive_status/", name, ".done")),
        0);
}

static void look(const char *failing, bool works)
{
    json_t *request =
        json_pack("{s:o, s:s?, s:b, s:i}", "ranges", progress_list_inherited(&progress, &record), "withdraw",
                  failing, "retry", works, "timeline", (int)record.timeline);
    json_t *answer = archive_queue(directory, request, NULL);
    assert_non_null(answer);
    progress_note_agent(&progress, &record, answer, 1);
    json_decref(answer);
    json_decref(request);
    json_t *memo = progress_write(&progress); /* Any look may be the first of a new leader. */
    progress_read(memo, &progress);
    json_decref(memo);
}

static void promote(uint32_t number, uint64_t switch_lsn)
{
    record.timelines[record.n_timelines++] =
        (struct timeline){.number = number, .parent = record.timeline, .switch_lsn = switch_lsn};
    record.timeline = number;
}

static int set_up(void **state)
{
    (void)state;
    record_init(&record);
    promote(1, 0);
    progress = (struct archive_progress){.segment_bytes = SEGMENT, .segment = 0xFE, .timeline = 1};
    (void)strcpy(directory, "/tmp/pgregent-archive-XXXXXX");
    return mkdtemp(directory) == NULL || mkdir(path("pg_wal", "", ""), 0700) != 0 ||
           mkdir(path("pg_wal/archive_status", "", ""), 0700) != 0;
}

static int remove_one(const char *file, const struct stat *info, int type, struct FTW *walk)
{
    (void)info;
    (void)type;
    (void)walk;
    return remove(file);
}

static int tear_down(void **state)
{
    (void)state;
    return nftw(directory, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void test_the_segment_of_the_promotion_is_not_inherited(void **state)
{
    (void)state;
    promote(2, 0xFE * SEGMENT + 5000);
    assert_int_equal(progress_count_inherited(&progress, &record), 0);
}

static void test_two_promotions_queue_both_timelines_and_the_history_file(void **state)
{
    static const char *const needed[] = {"0000000100000000000000FE", "00000002.history",
                                         "0000000200000000000000FF", "000000020000000100000000"};
    static const char *const others[] = {"0000000100000000000000FD", "0000000100000000000000FF",
                                         "000000020000000100000001"};
    (void)state;
    promote(2, 0xFF * SEGMENT + 160);
    promote(3, 0x101 * SEGMENT + 160);
    for (size_t i = 0; i < 4; i++) {
        receive(needed[i]);
        receive(others[i % 3]);
    }
    look(NULL, true);
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(progress_count_inherited(&progress, &record), 4 - i);
        assert_false(is_ready(others[i % 3]));
        archive(needed[i]);
        look(NULL, true);
        assert_false(is_ready(needed[i]));
        assert_int_equal(unlink(path("pg_wal/", needed[i], "")), 0); /* A checkpoint recycles it. */
    }
    assert_int_equal(progress_count_inherited(&progress, &record), 0);
    assert_int_equal(progress.gap.files, 0);
}

static void test_recycled_segments_are_a_gap_and_the_rest_is_queued(void **state)
{
    (void)state;
    promote(2, 0x101 * SEGMENT);
    receive("000000010000000100000000");
    look(NULL, true);
    assert_int_equal(progress.gap.files, 2);
    assert_string_equal(progress.gap.first, "0000000100000000000000FE");
    assert_string_equal(progress.gap.last, "0000000100000000000000FF");
    assert_true(is_ready("000000010000000100000000"));
}

static void test_a_refused_segment_does_not_block_the_archiver(void **state)
{
    const char *duplicate = "0000000100000000000000FE", *next = "0000000100000000000000FF";
    (void)state;
    promote(2, 0x100 * SEGMENT);
    receive(duplicate);
    receive(next);
    look(NULL, true);
    look(duplicate, false);
    assert_false(is_ready(duplicate));
    archive(next);
    look(NULL, true);
    assert_true(is_ready(duplicate));
    look(duplicate, false);
    assert_false(is_ready(duplicate));
    assert_int_equal(progress_count_inherited(&progress, &record), 0);
    assert_int_equal(progress.gap.files, 1);
    assert_string_equal(progress.gap.last, duplicate);
}

static void test_a_segment_that_failed_while_the_archive_was_down_is_queued_again(void **state)
{
    const char *name = "0000000100000000000000FE";
    (void)state;
    promote(2, 0xFF * SEGMENT);
    receive(name);
    look(NULL, true);
    look(name, false);
    look(NULL, false);
    assert_false(is_ready(name));
    look(NULL, true);
    archive(name);
    look(NULL, true);
    assert_int_equal(progress_count_inherited(&progress, &record) + progress.gap.files, 0);
}

static void test_a_long_backlog_is_settled_over_several_looks(void **state)
{
    char name[WAL_NAME_SIZE];
    (void)state;
    progress.segment = 0x100;
    promote(2, 0x240 * SEGMENT);
    for (int round = 0; round < 2; round++) {
        for (unsigned segment = 0x100; segment < 0x240; segment++) {
            (void)snprintf(name, sizeof name, "00000001%08X%08X", segment >> 8, segment & 0xFF);
            round == 0 ? receive(name) : archive(name);
        }
        look(NULL, true);
    }
    assert_int_equal(progress_count_inherited(&progress, &record), 0x40);
    look(NULL, true);
    assert_int_equal(progress_count_inherited(&progress, &record) + progress.gap.files, 0);
}

static void test_a_former_primary_confirms_only_its_own_timeline(void **state)
{
    (void)state;
    promote(2, 0xFF * SEGMENT + 160);
    promote(3, 0x101 * SEGMENT + 160);
    const char *names =
        "0000000100000000000000FE.done 00000002.history.done 0000000200000000000000FF.done 000000020000000100000001.done";
    progress_note_former(&progress, &record, names);
    assert_int_equal(progress_count_inherited(&progress, &record), 3);
    progress.segment++;
    progress_note_former(&progress, &record, names);
    assert_int_equal(progress_count_inherited(&progress, &record), 1);
    assert_int_equal(progress.segment, 0x100);
}

static void complete(const char *name)
{
    touch(path("pg_wal/", name, ""));
    touch(path("pg_wal/archive_status/", name, ".ready"));
}

static void test_what_an_earlier_role_has_left_does_not_block_the_archiver(void **state)
{
    const char *stale = "0000000100000000000000FB", *unmarked = "0000000100000000000000FC";
    const char *partial = "0000000100000000000000FD.partial", *inherited = "0000000100000000000000FE";
    const char *own = "0000000200000000000000FF";
    (void)state;
    promote(2, 0xFF * SEGMENT + 160);
    complete(stale);
    touch(path("pg_wal/", unmarked, ""));
    complete(partial);
    complete(inherited);
    complete(own);
    look(own, false);
    assert_true(is_ready(stale) && is_ready(own));
    look(partial, false);
    assert_true(!is_ready(stale) && !is_ready(partial) && is_ready(inherited) && is_ready(own));
    assert_int_equal(access(path("pg_wal/archive_status/", unmarked, ".done"), F_OK), 0);
    archive(inherited);
    look(NULL, true);
    assert_int_equal(progress_count_inherited(&progress, &record) + progress.gap.files, 0);
}

static void test_a_disowned_file_is_still_queued_if_it_is_inherited(void **state)
{
    const char *name = "0000000100000000000000FE", *label = "0000000100000000000000FE.00000028.backup";
    (void)state;
    complete(name);
    complete(label);
    assert_true(archive_disown(directory));
    assert_false(is_ready(name) || is_ready(label));
    promote(2, 0xFF * SEGMENT);
    look(NULL, true);
    assert_true(is_ready(name));
}

static void test_a_file_whose_command_was_killed_neither_blocks_nor_counts(void **state)
{
    const char *name = "0000000100000000000000FE";
    (void)state;
    complete(name);
    archive_note_interruption(directory, name);
    look(name, false);
    assert_true(is_ready(name)); /* Until the memo has it. */
    look(name, false);
    assert_false(is_ready(name));
    progress_note_primary(&progress, &record, 0x100, true);
    assert_int_equal(progress_first_open(&progress), 0xFE);
    look(NULL, true);
    assert_true(is_ready(name));
    look(name, false);
    assert_false(is_ready(name));
    assert_int_equal(progress.gap.files, 1);
    assert_string_equal(progress.gap.first, name);
    assert_int_equal(progress_first_open(&progress), 0x100);
}

static void test_a_standby_queues_nothing(void **state)
{
    struct error err;
    json_t *request = json_pack("{s:[]}", "ranges");
    (void)state;
    touch(path("standby.signal", "", ""));
    assert_null(archive_queue(directory, request, &err));
    assert_int_equal(err.code, ERR_REFUSED);
    json_decref(request);
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup_teardown(function, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_the_segment_of_the_promotion_is_not_inherited),
        TEST(test_two_promotions_queue_both_timelines_and_the_history_file),
        TEST(test_recycled_segments_are_a_gap_and_the_rest_is_queued),
        TEST(test_a_refused_segment_does_not_block_the_archiver),
        TEST(test_a_segment_that_failed_while_the_archive_was_down_is_queued_again),
        TEST(test_a_long_backlog_is_settled_over_several_looks),
        TEST(test_a_former_primary_confirms_only_its_own_timeline),
        TEST(test_what_an_earlier_role_has_left_does_not_block_the_archiver),
        TEST(test_a_disowned_file_is_still_queued_if_it_is_inherited),
        TEST(test_a_file_whose_command_was_killed_neither_blocks_nor_counts),
        TEST(test_a_standby_queues_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
