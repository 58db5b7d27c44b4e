#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "controller/reconcilers/settings/capacity.h"

static void test_only_a_falling_limit_is_refused_or_doubted(void **state)
{
    static const struct {
        const char *name, *from, *to;
        enum capacity expected;
    } cases[] = {
        {"max_wal_senders", "24", "8", CAPACITY_TOO_LOW},
        {"max_wal_senders", "24", "9", CAPACITY_DOUBTFUL},
        {"max_wal_senders", "5", "8", CAPACITY_ENOUGH},
        {"max_wal_senders", "24", NULL, CAPACITY_ENOUGH},
        {"max_replication_slots", "10", "1", CAPACITY_TOO_LOW},
        {"max_replication_slots", "10", "2", CAPACITY_DOUBTFUL},
        {"max_connections", "100", "20", CAPACITY_DOUBTFUL},
        {"max_connections", "100", "200", CAPACITY_ENOUGH},
        {"work_mem", "8MB", "1MB", CAPACITY_ENOUGH},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct kept_problem why = {0};
        json_t *change =
            json_pack("{s:s, s:s, s:s?}", "name", cases[i].name, "from", cases[i].from, "to", cases[i].to);
        assert_int_equal(capacity_judge(change, "db2", 3, &why), cases[i].expected);
        assert_int_equal(why.code[0] != '\0', cases[i].expected == CAPACITY_TOO_LOW);
        json_decref(change);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_a_falling_limit_is_refused_or_doubted)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
