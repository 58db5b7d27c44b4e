/* The virtual address: the agent's orders on pg2, in a cluster with pg1 and pg3, and how pgregent-vip follows them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "agent/routing/decision.h"
#include "vip/neighbors.h"
#include "vip/ownership.h"

enum { TICK_MS = 100 };

static const struct sample primary = {
    .is_running = true, .epoch = 6, .acks = 1, .n_heard = 2, .n_heard_sync = 2};
static const struct sample standby = {
    .is_running = true, .epoch = 5, .is_standby = true, .is_streaming = true};
static const struct vip_standing holder = {.claims = true, .holds = true}, ready = {.can_stand_in = true};

static struct agent_config config = {.cluster = "main", .node = "pg2"};
static struct routing routing;
static struct peer *const pg1 = &routing.peers[0], *const pg3 = &routing.peers[1];
static bool is_pg1_silent, is_pg3_silent, is_answered; /* The last: another machine answers probes. */
static struct decision decision;
static struct host_facts facts;
static struct ownership ownership;
static struct ownership_facts host;
static uint64_t now_ms;

static void step_holder(void)
{
    ownership.rival_ms = is_answered && ownership.state != OWNERSHIP_FREE ? now_ms : ownership.rival_ms;
    ownership_step(&ownership, &host, now_ms);
}

static enum ownership_state after(uint64_t ms)
{
    for (uint64_t end_ms = now_ms + ms; now_ms < end_ms;) {
        now_ms += TICK_MS;
        pg1->heard_ms = is_pg1_silent ? pg1->heard_ms : now_ms;
        pg3->heard_ms = is_pg3_silent ? pg3->heard_ms : now_ms;
        facts.vip.holds = ownership_holds(&ownership);
        facts.vip.is_pooler_stopped = ownership_is_pooler_stopped(&ownership, now_ms);
        decide(&decision, &routing, &facts, now_ms);
        decision.vip.sent_ms = now_ms;
        ownership_hear(&ownership, &decision.vip);
        step_holder();
    }
    return ownership.state;
}

static enum ownership_state without_agent(uint64_t ms)
{
    for (uint64_t end_ms = now_ms + ms; now_ms < end_ms;) {
        now_ms += TICK_MS;
        step_holder();
    }
    return ownership.state;
}

static bool is_open(enum vip_port port)
{
    return ownership.closed_ms[port] == 0;
}

/* pg1 is the primary, and has the address. */
static int as_standby(void **state)
{
    (void)state;
    routing = (struct routing){.config = &config,
                               .local = standby,
                               .n_peers = 2,
                               .peers = {{.name = "pg1", .vip = holder}, {.name = "pg3", .vip = ready}}};
    decision = (struct decision){.pooler.state = PORT_OPEN};
    facts = (struct host_facts){
        .vip = {.is_configured = true, .leads_to_pooler = true, .is_possible = true},
        .pooler = {.is_guarded = true, .is_listening = true, .route = "", .file_route = ""}};
    routing.awake_ms = now_ms = 100000;
    ownership = (struct ownership){0};
    host = (struct ownership_facts){.is_possible = true, .has_connections = {true, true}};
    is_pg1_silent = is_pg3_silent = false;
    is_answered = true;
    return after(5000) != OWNERSHIP_FREE;
}

static int as_primary(void **state)
{
    (void)as_standby(state);
    routing.local = primary;
    pg1->vip = ready;
    is_answered = false;
    return after(10000) != OWNERSHIP_HELD;
}

static void test_new_primary_waits_for_a_holder_that_reports(void **state)
{
    (void)state;
    routing.local = primary;
    assert_int_not_equal(after(2000), OWNERSHIP_HELD);
    assert_true(decision.vip_standing.claims);
    pg1->vip = ready;
    assert_int_equal(after(TICK_MS), OWNERSHIP_HELD);
    assert_true(is_open(VIP_SERVER) && is_open(VIP_POOLER));
}

static void test_new_primary_does_not_wait_for_ever(void **state)
{
    (void)state;
    routing.local = primary;
    assert_int_equal(after(4100), OWNERSHIP_HELD);
}

static void test_new_primary_does_not_wait_for_a_lost_host(void **state)
{
    (void)state;
    is_pg1_silent = true;
    assert_int_equal(after(2000), OWNERSHIP_FREE);
    routing.local = primary;
    assert_int_equal(after(TICK_MS), OWNERSHIP_HELD);
}

static void test_old_primary_serves_until_its_pooler_has_resumed_and_then_drains(void **state)
{
    (void)state;
    routing.local = (struct sample){.epoch = 6};
    facts.pooler.is_hook_running = true;
    assert_int_equal(after(5000), OWNERSHIP_HELD);
    assert_true(!is_open(VIP_SERVER) && is_open(VIP_POOLER));
    pg3->vip.claims = true;
    assert_int_equal(after(1000), OWNERSHIP_HELD);
    facts.pooler.is_hook_running = false;
    facts.pooler.is_listening = true;
    assert_int_equal(after(VIP_DRAIN_MS), OWNERSHIP_LEAVING);
    assert_false(is_open(VIP_POOLER));
    assert_int_equal(after(TICK_MS), OWNERSHIP_FREE);
}

static void test_hook_that_hangs_does_not_keep_the_address(void **state)
{
    (void)state;
    routing.local = standby;
    facts.pooler.is_hook_running = true;
    pg3->vip.claims = true;
    host.has_connections[VIP_POOLER] = false;
    assert_int_equal(after(2200), OWNERSHIP_FREE);
}

static void test_isolated_host_lets_go(void **state)
{
    (void)state;
    is_pg1_silent = is_pg3_silent = true;
    routing.local.n_heard = routing.local.n_heard_sync = 0;
    assert_int_equal(after(4000), OWNERSHIP_HELD);
    assert_false(ownership.request.is_standby); /* Its sessions stay, although its port is closed. */
    facts.pooler.is_listening = false;          /* The guard has closed it. */
    assert_int_equal(after(2000), OWNERSHIP_FREE);
    assert_int_equal(after(10000), OWNERSHIP_FREE);
}

static void test_primary_gives_way_only_to_a_pooler(void **state)
{
    (void)state;
    ownership_hear(&ownership,
                   &(struct vip_request){.order = VIP_PAUSE, .is_open = {true, false}, .sent_ms = now_ms});
    facts.pooler.is_listening = false;
    assert_int_equal(after(900), OWNERSHIP_HELD);
    assert_true(is_open(VIP_SERVER) && !is_open(VIP_POOLER));
    assert_int_equal(after(1100), OWNERSHIP_FREE);
    assert_false(decision.vip_standing.claims);
    pg1->vip = pg3->vip = (struct vip_standing){0};
    assert_int_equal(after(TICK_MS), OWNERSHIP_HELD);
    assert_int_equal(after(10000), OWNERSHIP_HELD);
}

static void test_standby_stands_in_only_for_a_vacant_address(void **state)
{
    (void)state;
    is_pg1_silent = true;
    for (int i = 0; i < 100; i++) {
        assert_int_not_equal(after(TICK_MS), OWNERSHIP_HELD);
    }
    is_answered = false;
    assert_int_equal(after(2000), OWNERSHIP_HELD);
    assert_true(!is_open(VIP_SERVER) && is_open(VIP_POOLER));
    assert_true(ownership.request.is_standby);
    is_answered = true;
    assert_int_equal(after(1000), OWNERSHIP_FREE);
}

static void test_standby_does_not_stand_in_during_a_failover_or_out_of_turn(void **state)
{
    (void)state;
    is_answered = false;
    pg1->vip = ready;
    assert_int_equal(after(1000), OWNERSHIP_FREE);
    routing.local.is_streaming = false;
    assert_int_equal(after(10000), OWNERSHIP_FREE);
}

/* Otherwise the former holder's last announcement would line all stand-ins up. */
static void test_past_announcement_does_not_delay_a_stand_in(void **state)
{
    (void)state;
    is_answered = false;
    pg1->vip = (struct vip_standing){0};
    ownership.rival_ms = now_ms;
    assert_int_equal(after(VIP_PROBE_MS + TICK_MS), OWNERSHIP_HELD);
}

static void test_address_outlasts_a_restart_of_the_agent_but_not_its_end(void **state)
{
    (void)state;
    assert_int_equal(without_agent(2000), OWNERSHIP_HELD);
    decision = (struct decision){.pooler.state = PORT_OPEN};
    routing.awake_ms = now_ms;
    facts.pooler.is_listening = false; /* It has yet to ask PgBouncer and the server. */
    routing.local = (struct sample){0};
    assert_int_equal(after(300), OWNERSHIP_HELD);
    assert_int_equal(without_agent(VIP_ORDER_MS + VIP_DRAIN_MS), OWNERSHIP_FREE);
}

static void test_pause_closes_one_port_for_a_while(void **state)
{
    (void)state;
    ownership_hear(&ownership,
                   &(struct vip_request){.order = VIP_PAUSE, .is_open = {false, true}, .sent_ms = now_ms});
    assert_int_equal(after(VIP_DRAIN_MS), OWNERSHIP_HELD);
    assert_true(!is_open(VIP_SERVER) && is_open(VIP_POOLER));
    assert_false(ownership_is_drained(&ownership, &host, VIP_SERVER, now_ms));
    (void)after(TICK_MS);
    assert_true(ownership_is_drained(&ownership, &host, VIP_SERVER, now_ms));
    (void)after(VIP_PAUSE_MS);
    assert_true(is_open(VIP_SERVER));
}

/* The agent knows nothing new yet, and still claims. */
static void test_resumed_primary_does_not_take_an_expired_address_back(void **state)
{
    (void)state;
    now_ms += 10000;
    is_pg1_silent = is_pg3_silent = is_answered = host.is_missing = true;
    for (int i = 0; i < 40; i++) {
        (void)after(TICK_MS);
        assert_true(decision.vip_standing.claims);
        assert_false(ownership_holds(&ownership));
    }
    is_answered = host.is_missing = false;
    assert_int_equal(after(1000), OWNERSHIP_HELD);
}

static void test_resumed_primary_keeps_the_address_only_if_nobody_else_has_it(void **state)
{
    (void)state;
    now_ms += 2000;
    assert_int_equal(after(TICK_MS), OWNERSHIP_HELD);
    assert_true(ownership_is_probing(&ownership, now_ms));
    assert_int_equal(after(1000), OWNERSHIP_HELD);
    assert_false(ownership_is_probing(&ownership, now_ms));
    now_ms += 2000;
    is_answered = true;
    assert_int_equal(without_agent(TICK_MS), OWNERSHIP_LEAVING);
    assert_int_equal(after(VIP_DRAIN_MS), OWNERSHIP_FREE);
}

static void test_removed_address_is_put_back_without_a_release(void **state)
{
    (void)state;
    host.is_missing = true;
    assert_int_equal(after(TICK_MS), OWNERSHIP_HELD);
}

static void test_primary_waits_for_a_crashed_pooler_but_not_for_ever(void **state)
{
    (void)state;
    facts.pooler.is_listening = false;
    assert_int_equal(after(3900), OWNERSHIP_HELD);
    assert_true(is_open(VIP_SERVER) && !is_open(VIP_POOLER));
    assert_int_equal(after(VIP_DRAIN_MS), OWNERSHIP_LEAVING);
    facts.pooler.is_hook_running = false;
    facts.pooler.is_listening = true;
    assert_int_equal(after(TICK_MS), OWNERSHIP_HELD);
    facts.pooler.is_listening = false;
    assert_int_equal(after(5000), OWNERSHIP_FREE);
}

static void test_only_a_lasting_rival_is_a_conflict(void **state)
{
    (void)state;
    routing.local = primary;
    is_pg1_silent = true;
    assert_int_equal(after(VIP_RIVAL_MS), OWNERSHIP_HELD);
    assert_false(ownership_is_contested(&ownership, now_ms));
    assert_int_equal(after(2000), OWNERSHIP_HELD);
    assert_true(ownership_is_contested(&ownership, now_ms));
}

static void test_only_unicast_addresses_are_accepted(void **state)
{
    (void)state;
    const char *const refused[] = {
        "",   "10.0.0.1/8", "0.0.0.0", "127.0.0.1", "224.0.0.1",       "255.255.255.255",
        "::", "::1",        "fe80::1", "ff02::1",   "::ffff:10.0.0.1", "db1"};
    struct vip_address address;
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        assert_false(vip_address_parse(refused[i], &address));
    }
    assert_true(vip_address_parse("FD00:0::0100", &address));
    assert_string_equal(address.text, "fd00::100");
}

static void test_probe_of_another_host_is_no_use_of_the_address(void **state)
{
    (void)state;
    uint8_t arp[] = {0, 1, 8, 0, 6, 4, 0, 1, 2, 2, 2, 2, 2, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 10, 0, 0, 100};
    struct vip_address address;
    assert_true(vip_address_parse("10.0.0.100", &address));
    assert_null(neighbors_parse(&address, arp, sizeof arp));
    (void)memcpy(arp + 14, address.bytes, address.length);
    assert_ptr_equal(neighbors_parse(&address, arp, sizeof arp), arp + 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_new_primary_waits_for_a_holder_that_reports, as_standby),
        cmocka_unit_test_setup(test_new_primary_does_not_wait_for_ever, as_standby),
        cmocka_unit_test_setup(test_new_primary_does_not_wait_for_a_lost_host, as_standby),
        cmocka_unit_test_setup(test_old_primary_serves_until_its_pooler_has_resumed_and_then_drains,
                               as_primary),
        cmocka_unit_test_setup(test_hook_that_hangs_does_not_keep_the_address, as_primary),
        cmocka_unit_test_setup(test_isolated_host_lets_go, as_primary),
        cmocka_unit_test_setup(test_primary_gives_way_only_to_a_pooler, as_primary),
        cmocka_unit_test_setup(test_standby_stands_in_only_for_a_vacant_address, as_standby),
        cmocka_unit_test_setup(test_standby_does_not_stand_in_during_a_failover_or_out_of_turn, as_standby),
        cmocka_unit_test_setup(test_past_announcement_does_not_delay_a_stand_in, as_standby),
        cmocka_unit_test_setup(test_address_outlasts_a_restart_of_the_agent_but_not_its_end, as_primary),
        cmocka_unit_test_setup(test_pause_closes_one_port_for_a_while, as_primary),
        cmocka_unit_test_setup(test_resumed_primary_does_not_take_an_expired_address_back, as_primary),
        cmocka_unit_test_setup(test_resumed_primary_keeps_the_address_only_if_nobody_else_has_it, as_primary),
        cmocka_unit_test_setup(test_removed_address_is_put_back_without_a_release, as_primary),
        cmocka_unit_test_setup(test_primary_waits_for_a_crashed_pooler_but_not_for_ever, as_primary),
        cmocka_unit_test_setup(test_only_a_lasting_rival_is_a_conflict, as_standby),
        cmocka_unit_test(test_only_unicast_addresses_are_accepted),
        cmocka_unit_test(test_probe_of_another_host_is_no_use_of_the_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
