/* The relations on which the waits of agent/routing/waits.h rely. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/routing/waits.h"
#include "cluster/agent_messages.h"
#include "vip/ownership.h"

#define AT_LEAST(longer, shorter) assert_in_range((int)(longer), (int)(shorter), INT32_MAX)

static void test_evidence_outlasts_two_lost_messages(void **state)
{
    (void)state;
    AT_LEAST(EVIDENCE_MS, 3 * REPORT_EVERY_MS);
    AT_LEAST(EVIDENCE_MS, 3 * STATUS_EVERY_MS);
    AT_LEAST(EVIDENCE_MS, SAMPLE_TIMEOUT_MS);
    AT_LEAST(OVERDUE_MS, REPORT_EVERY_MS + DECIDE_EVERY_MS);
    AT_LEAST(EVIDENCE_MS, OVERDUE_MS);
    AT_LEAST(AVOIDED_MS, EVIDENCE_MS);
}

static void test_a_new_agent_listens_before_it_closes(void **state)
{
    (void)state;
    AT_LEAST(FIRST_CONTACT_MS, DRAIN_MS + SAMPLE_TIMEOUT_MS + REPORT_EVERY_MS);
    AT_LEAST(VIP_FIRST_CONTACT_MS, DRAIN_MS + 2 * REPORT_EVERY_MS);
}

static void test_the_hook_gets_longer_the_more_it_has_to_do(void **state)
{
    (void)state;
    AT_LEAST(MISROUTED_MS, HOOK_START_MS);
    AT_LEAST(HOOK_MS, MISROUTED_MS);
    AT_LEAST(VIP_REROUTE_MS, MISROUTED_MS);
}

static void test_the_kernel_acts_only_after_several_missed_renewals(void **state)
{
    (void)state;
    AT_LEAST(LEASE_MS, 4 * RENEW_EVERY_MS + DECIDE_EVERY_MS);
    /* An agent that wakes up knows that it has stalled if its order has lapsed. */
    AT_LEAST(LEASE_MS, REPORT_EVERY_MS + EVIDENCE_MS + RENEW_EVERY_MS);
    AT_LEAST(REOPEN_MS, 2 * REPORT_EVERY_MS);
}

static void test_the_address_moves_in_order(void **state)
{
    (void)state;
    AT_LEAST(VIP_HANDOVER_MS, VIP_REROUTE_MS + VIP_DRAIN_MS + REPORT_EVERY_MS);
    AT_LEAST(VIP_CRASH_MS, VIP_RESTART_MS);
    AT_LEAST(VIP_TURN_MS, 2 * VIP_PROBE_MS);
    AT_LEAST(VIP_ORDER_MS, VIP_SILENT_MS);
    AT_LEAST(VIP_STALL_MS, 10 * DECIDE_FOR_VIP_MS);
    AT_LEAST(VIP_RIVAL_MS, EVIDENCE_MS + MINORITY_MS + VIP_RESTART_MS + VIP_DRAIN_MS);
    AT_LEAST(VIP_DOUBT_MS, FIRST_CONTACT_MS + MINORITY_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_evidence_outlasts_two_lost_messages),
        cmocka_unit_test(test_a_new_agent_listens_before_it_closes),
        cmocka_unit_test(test_the_hook_gets_longer_the_more_it_has_to_do),
        cmocka_unit_test(test_the_kernel_acts_only_after_several_missed_renewals),
        cmocka_unit_test(test_the_address_moves_in_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
