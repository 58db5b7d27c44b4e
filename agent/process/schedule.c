/* Gives each part of the agent its turn, once a second, and passes the other agents' reports around. */
#include "agent/health/health.h"
#include "agent/health/peers.h"
#include "agent/nocancel/installer.h"
#include "agent/pooler/pool_sizer.h"
#include "agent/pooler/pools.h"
#include "agent/process/direct.h"
#include "agent/process/parts.h"
#include "agent/process/passwords.h"
#include "base/watchdog.h"

static void on_peer(const char *name, const struct peer_report *report)
{
    if (health_hear_peer(name, report)) {
        comparison_hear_peer(report);
        old_lookup_hear_peer(name, report);
        pool_sizer_hear_peer(name, report->pools);
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct agent *agent = timer->data;
    watchdog_feed();
    health_tick(direct_is_guarded());
    if (health_is_watching()) {
        peers_maintain(agent, health_routing(), on_peer);
    }
    host_facts_tick(agent);
    verifier_tick(agent);
    restarter_tick(agent);
    trial_watch_tick(agent);
    archive_check_tick(agent);
    pools_tick(agent);
    own_database_tick(agent);
    own_roles_tick(agent);
    nocancel_tick(agent);
    subscriptions_tick(agent);
    passwords_tick(agent);
    old_lookup_tick(agent);
}

void schedule_start(struct agent *agent)
{
    static uv_timer_t timer;
    (void)uv_timer_init(agent->loop, &timer);
    timer.data = agent;
    (void)uv_timer_start(&timer, on_tick, AGENT_TICK_MS, AGENT_TICK_MS);
    watchdog_start();
    on_tick(&timer);
}
