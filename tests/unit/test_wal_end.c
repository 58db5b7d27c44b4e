/* The end of the last whole record, in generated WAL that is cut wherever a WAL sender may cut it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "controller/act/steps/wal_end.h"

enum { PAGE = 256, SEGMENT = 8 * PAGE, START = 16 * SEGMENT, SIZE = 6 * SEGMENT, RECORDS_MAX = SIZE / 24 };

struct log {
    unsigned char bytes[SIZE + 3 * SEGMENT];
    uint64_t at, previous;
    unsigned n;
    struct {
        uint64_t begin, written, end; /* The last two differ for a switch of segments. */
    } records[RECORDS_MAX];
};

static void begin_page(struct log *log, uint32_t remainder)
{
    const uint16_t info = remainder > 0;
    unsigned char *header = log->bytes + (log->at - START);
    (void)memcpy(header + 2, &info, sizeof info);
    (void)memcpy(header + 8, &log->at, sizeof log->at);
    (void)memcpy(header + 16, &remainder, sizeof remainder);
    log->at += log->at % SEGMENT == 0 ? 40 : 24;
}

static void append(struct log *log, uint32_t total, bool switches)
{
    unsigned char header[24] = {[16] = switches ? 0x40 : 0x20};
    if (log->at % PAGE == 0) {
        begin_page(log, 0);
    }
    (void)memcpy(header, &total, sizeof total);
    (void)memcpy(header + 8, &log->previous, sizeof log->previous);
    log->records[log->n].begin = log->previous = log->at;
    for (uint32_t i = 0; i < total; i++) {
        if (log->at % PAGE == 0) {
            begin_page(log, total - i);
        }
        log->bytes[log->at++ - START] = i < sizeof header ? header[i] : 0xA5;
    }
    log->records[log->n].written = log->at = (log->at + 7) / 8 * 8;
    log->at = switches ? (log->at + SEGMENT - 1) / SEGMENT * SEGMENT : log->at;
    log->records[log->n++].end = log->at;
}

static struct log *generate(unsigned seed)
{
    struct log *log = test_calloc(1, sizeof *log);
    log->at = START;
    while (log->at < START + SIZE) {
        const int kind = rand_r(&seed) % 32;
        append(log, kind == 0 ? 24 : 24 + (uint32_t)(rand_r(&seed) % (kind < 4 ? 3 * PAGE : 80)), kind == 0);
    }
    return log;
}

static uint64_t find_end(struct log *log, uint64_t start, uint64_t cut)
{
    struct wal_tail tail = {start, cut - start, test_malloc(cut - start), PAGE, SEGMENT};
    (void)memcpy(tail.bytes, log->bytes + (start - START), tail.length);
    const uint64_t end = wal_tail_find_end(&tail);
    test_free(tail.bytes);
    return end;
}

static void test_end_is_exact_wherever_two_records_are_whole(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= 20; seed++) {
        struct log *log = generate(seed);
        for (uint64_t cut = START + 8; cut <= START + SIZE; cut += 8) {
            const uint64_t start = START + (cut - START - 1) * seed / 21 / PAGE * PAGE;
            unsigned n_whole = 0;
            uint64_t end = 0, written = 0;
            for (unsigned i = 0; i < log->n && log->records[i].written <= cut; i++) {
                n_whole += log->records[i].begin >= start;
                end = log->records[i].end;
                written = log->records[i].written;
            }
            const uint64_t found = find_end(log, start, cut);
            const bool is_in_switch =
                n_whole > 0 && found == 0 && start % SEGMENT != 0 &&
                log->bytes[start - START + 2] != 0; /* It may begin with the rest of one. */
            if ((cut % PAGE == 0 || cut == written) && !is_in_switch) {
                assert_int_equal(found, n_whole >= 2 ? end : 0);
            } else if (found != 0) {
                assert_int_equal(found, end);
            }
        }
        test_free(log);
    }
}

static void test_damage_never_gives_an_earlier_end(void **state)
{
    (void)state;
    struct log *log = generate(1);
    const uint64_t cut = log->records[40].written, end = log->records[40].end;
    assert_int_equal(find_end(log, START, cut), end);
    for (uint64_t at = START; at < log->records[39].begin; at++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            log->bytes[at - START] ^= (unsigned char)(1U << bit);
            const uint64_t found = find_end(log, START, cut);
            assert_true(found == 0 || found >= end);
            log->bytes[at - START] ^= (unsigned char)(1U << bit);
        }
    }
    test_free(log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_end_is_exact_wherever_two_records_are_whole),
        cmocka_unit_test(test_damage_never_gives_an_earlier_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
