#include "agent/process/ports.h"

#include "agent/health/health.h"
#include "agent/pooler/pooler.h"
#include "agent/process/direct.h"
#include "agent/process/parts.h"
#include "base/clock.h"

static struct {
    struct agent *agent;
    uv_timer_t timer;
    struct host_facts facts;
    struct decision decision;
} ports;

const struct decision *ports_decide(void)
{
    const struct routing *routing = health_routing();
    ports.facts = (struct host_facts){
        .has_standby_signal = !routing->local.is_standby &&
                              path_exists(TEXT("%s/standby.signal", ports.agent->config.data_dir)),
        .pooler = pooler_look(&ports.decision),
        .vip = vip_look(ports.agent)};
    decide(&ports.decision, routing, &ports.facts, clock_now_ms());
    return &ports.decision;
}

static void on_tick(uv_timer_t *timer)
{
    if (health_routing()->is_host_unfit) { /* Readers wait for it after a start. */
        host_facts_tick(ports.agent);
    }
    const struct decision *decision = ports_decide();
    (void)uv_timer_start(timer, on_tick, ports.facts.vip.is_configured ? DECIDE_FOR_VIP_MS : DECIDE_EVERY_MS,
                         0);
    direct_obey(&ports.agent->config, decision);
    vip_obey(decision);
    pooler_obey(decision, &ports.facts.pooler);
    health_test_logins(decision->wants_login && direct_is_guarded()); /* Only a barrier can act on them. */
    if (health_is_watching() && decision->wants_sample) {
        health_take_sample();
    }
}

void ports_configure(struct agent *agent)
{
    pooler_configure(agent, &ports.decision.pooler);
    if (ports.agent == NULL) {
        ports.agent = agent;
        (void)uv_timer_init(agent->loop, &ports.timer);
        (void)uv_timer_start(&ports.timer, on_tick, 0, 0);
    }
}
