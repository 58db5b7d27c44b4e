#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "agent/pooler/pool_sizes.h"

enum { POOLS = 12, SEEDS = 300, STEPS = 200, OWN_SESSIONS = 8 };

static const struct pool_settings usual = {.connections = 97};

/* A busy pool grows at once, and shrinks only if it is drained. Returns the connections of all. */
static long step(struct pool_use *uses, size_t n, const struct pool_settings *settings, long n_others)
{
    long total = 0;
    for (struct pool_use *use = uses; use < uses + n; use++) {
        use->held = use->held < use->clients ? use->held : use->clients;
        use->waiting = use->clients - use->held;
    }
    const struct pool_plan plan = pool_sizes_plan(uses, n, settings, n_others);
    for (struct pool_use *use = uses; use < uses + n; use++) {
        const long allowed = use->clients < plan.size ? use->clients : plan.size;
        if (use->held < allowed || (plan.drains_above != 0 && use->held > plan.drains_above)) {
            use->held = allowed;
        }
        total += use->held;
    }
    return total;
}

static void test_one_application_gets_most_and_then_shares(void **state)
{
    (void)state;
    struct pool_use uses[] = {
        {.clients = 500, .is_on_primary = true}, {.is_on_primary = true}, {.clients = 60}};
    assert_int_equal(step(uses, 3, &usual, OWN_SESSIONS), 78 + 60);
    uses[1].clients = 500;
    (void)step(uses, 2, &usual, OWN_SESSIONS);
    (void)step(uses, 2, &usual, OWN_SESSIONS);
    assert_int_equal(uses[0].held, 39);
    assert_int_equal(uses[1].held, 39);
    (void)step(uses, 2, &usual, 58);
    assert_int_equal(step(uses, 2, &usual, 58), 30);
    assert_int_equal(step(uses, 2, &(struct pool_settings){.connections = 97, .max_pool_size = 5}, 0), 10);
}

static void test_the_pools_never_exhaust_the_server(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct pool_use uses[POOLS] = {0};
        uint64_t random = seed;
        for (int i = 0; i < STEPS; i++) {
            random = random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
            struct pool_use *use = &uses[(random >> 33) % POOLS];
            use->is_on_primary = true;
            use->clients = (random >> 63) == 0 ? 0 : (long)((random >> 43) % 150);
            assert_in_range(step(uses, POOLS, &usual, OWN_SESSIONS), 0, usual.connections - OWN_SESSIONS - 1);
        }
    }
}

static void test_a_large_pool_elsewhere_leaves_only_the_rest(void **state)
{
    (void)state;
    const struct pool_use uses[] = {{.clients = 65, .held = 65, .is_on_primary = true, .is_remote = true},
                                    {.clients = 30, .is_on_primary = true}};
    assert_int_equal(pool_sizes_plan(uses, 1, &usual, OWN_SESSIONS).size, pool_first_size(&usual));
    assert_int_equal(pool_sizes_plan(uses, 2, &usual, OWN_SESSIONS).size, 78 - 65);
}

static void test_a_bad_value_changes_nothing(void **state)
{
    (void)state;
    static const char *const bad[] = {"0", "-1", "10k", "1e4", "10,000", "1.5", " ", "99999999999999999999"};
    struct pool_settings settings = usual;
    char fault[PHRASE_SIZE];
    assert_true(pool_settings_set(&settings, POOL_CLIENTS, "10000", fault));
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(pool_settings_set(&settings, POOL_CLIENTS, bad[i], fault));
        assert_false(pool_settings_set(&settings, POOL_ACCESS, bad[i], fault));
    }
    assert_int_equal(settings.max_clients, 10000);
    assert_true(pool_settings_set(&settings, POOL_SIZE_MOST, "79", fault));
    assert_false(pool_settings_fit(&settings, fault));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_application_gets_most_and_then_shares),
        cmocka_unit_test(test_the_pools_never_exhaust_the_server),
        cmocka_unit_test(test_a_large_pool_elsewhere_leaves_only_the_rest),
        cmocka_unit_test(test_a_bad_value_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
