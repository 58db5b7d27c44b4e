/* For how long the leader takes a disk to have been full. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controller/reconcilers/agents/watch.h"

/* Takes over @full_ms, which may be NULL. */
static uint64_t hear(struct contact *contact, int free_bytes, json_t *full_ms, uint64_t now_ms)
{
    json_t *result = json_pack("{s:{s:i, s:i, s:o*}}", "disk", "free_bytes", free_bytes, "total_bytes",
                               1 << 30, "full_ms", full_ms);
    contact_read_status(contact, result, now_ms);
    json_decref(result);
    return contact->status.disk.full_ms;
}

static void test_a_new_leader_goes_by_the_agents_time(void **state)
{
    static struct contact contact;
    (void)state;
    assert_int_equal(hear(&contact, 0, json_integer(1800), 1000), 1800);
    assert_int_equal(hear(&contact, 0, json_integer(200), 2000), 200); /* It had room in between. */
}

static void test_the_leader_keeps_the_time_for_an_older_agent(void **state)
{
    static struct contact contact;
    (void)state;
    assert_int_equal(hear(&contact, 0, NULL, 1000), 0);
    assert_int_equal(hear(&contact, 0, NULL, 3000), 2000);
    assert_int_equal(hear(&contact, 1 << 29, NULL, 4000), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_new_leader_goes_by_the_agents_time),
        cmocka_unit_test(test_the_leader_keeps_the_time_for_an_older_agent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
