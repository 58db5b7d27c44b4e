/* Passes the orders of vip_policy.h to pgregent-vip, and its answers to the other agents and the leader. */
#include <string.h>

#include "agent/health/health.h"
#include "agent/pooler/pooler.h"
#include "agent/process/parts.h"
#include "agent/process/vip_policy.h"
#include "base/clock.h"
#include "base/json_stream.h"

enum { TICK_MS = 100, LOAD_EVERY_MS = 1000, SILENT_MS = 2000 };

static struct {
    struct agent *agent;
    uv_timer_t timer;
    int fd;
    struct vip_policy policy;
    struct vip_answer answer;
    uint64_t loaded_ms, heard_ms; /* The second is 0 while pgregent-vip is down or silent. */
} vip;

static bool is_configured(void)
{
    return *vip.agent->config.vip.socket != '\0';
}

static void on_tick(uv_timer_t *timer)
{
    struct agent_config *config = &vip.agent->config;
    uint64_t now = clock_now_ms();
    if (now - vip.loaded_ms >= LOAD_EVERY_MS) {
        vip.loaded_ms = now;
        agent_config_load_vip(config);
    }
    (void)uv_timer_start(timer, on_tick, is_configured() ? TICK_MS : LOAD_EVERY_MS, 0);
    if (!is_configured()) {
        vip.heard_ms = 0;
        health_share_vip((struct vip_standing){0});
        return;
    }
    health_follow_recovery();
    vip.heard_ms = vip_receive(vip.fd, &vip.answer) ? now : vip.heard_ms;
    bool is_heard = vip.heard_ms != 0 && now - vip.heard_ms < SILENT_MS;
    const struct vip_facts facts = {.is_possible = is_heard && *vip.answer.obstacle == '\0',
                                    .holds = is_heard && vip.answer.holds,
                                    .is_pooler_stopped = vip.answer.is_pooler_stopped,
                                    .pooler = config->vip.ports[VIP_POOLER] == 0 ? POOLER_UNAVAILABLE
                                                                                 : pooler_find_service(),
                                    .awake_ms = health_awake_ms()};
    vip_policy_judge(&vip.policy, health_routing(), &facts, now);
    /* After a restart of either process, the address stays where it is until the answer has told where that is. */
    if (!vip_send(vip.fd, &config->vip,
                  is_heard ? vip.policy.request : (struct vip_request){.order = VIP_ASK}) ||
        !is_heard) {
        vip.heard_ms = 0;
    }
    health_share_vip(vip.policy.standing);
}

void vip_start(struct agent *agent)
{
    vip.agent = agent;
    vip.fd = vip_open();
    (void)uv_timer_init(agent->loop, &vip.timer);
    (void)uv_timer_start(&vip.timer, on_tick, 0, 0);
}

json_t *vip_describe(void)
{
    const struct vip_answer silence = {.obstacle = "pgregent-vip does not answer"};
    const struct vip_answer *answer = vip.heard_ms != 0 ? &vip.answer : &silence;
    const char *state = answer->holds               ? "held"
                        : answer->is_outside        ? "outside"
                        : *answer->obstacle != '\0' ? "unavailable"
                                                    : "ready";
    return !is_configured()
               ? NULL
               : json_pack("{s:s, s:s, s:o*, s:o*, s:b}", "address", vip.agent->config.vip.address.text,
                           "state", state, "reason", json_printable(answer->obstacle), "rival",
                           json_printable(answer->rival), "unfiltered", answer->is_unfiltered);
}
