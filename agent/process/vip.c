/* Passes the decision's orders to pgregent-vip, and its answers to the decision and the leader. */

#include "agent/health/health.h"
#include "agent/process/parts.h"
#include "base/clock.h"
#include "base/text.h"

enum { LOAD_EVERY_MS = 1000 };

static struct {
    const struct vip_config *config; /* NULL: there is no address. */
    int fd;
    struct vip_answer answer;
    uint64_t loaded_ms, heard_ms; /* The second is 0 while pgregent-vip is down or silent. */
} vip = {.fd = -1};

struct vip_facts vip_look(struct agent *agent)
{
    const uint64_t now = clock_now_ms();
    if (now - vip.loaded_ms >= LOAD_EVERY_MS) {
        vip.loaded_ms = now;
        agent_config_load_vip(&agent->config);
    }
    vip.config = *agent->config.vip.socket != '\0' ? &agent->config.vip : NULL;
    if (vip.config == NULL) {
        vip.heard_ms = 0;
        return (struct vip_facts){0};
    }
    vip.fd = vip.fd >= 0 ? vip.fd : vip_open();
    vip.heard_ms = vip_receive(vip.fd, &vip.answer)     ? now
                   : now - vip.heard_ms < VIP_SILENT_MS ? vip.heard_ms
                                                        : 0;
    return (struct vip_facts){.is_configured = true,
                              .leads_to_pooler = vip.config->ports[VIP_POOLER] != 0,
                              .is_possible = vip.heard_ms != 0 && *vip.answer.obstacle == '\0',
                              .holds = vip.heard_ms != 0 && vip.answer.holds,
                              .is_pooler_stopped = vip.answer.is_pooler_stopped};
}

void vip_obey(const struct decision *decision)
{
    /* After a restart of either process, the address stays where it is until the answer has told where that is. */
    const struct vip_request request =
        vip.heard_ms != 0 ? decision->vip : (struct vip_request){.order = VIP_ASK};
    if (vip.config != NULL && !vip_send(vip.fd, vip.config, request)) {
        vip.heard_ms = 0;
    }
    health_share_vip(decision->vip_standing);
}

void vip_describe(struct vip_status *ret_status)
{
    const struct vip_answer silence = {.obstacle = "pgregent-vip does not answer"};
    const struct vip_answer *answer = vip.heard_ms != 0 ? &vip.answer : &silence;
    if (vip.config != NULL) {
        ret_status->state = answer->holds               ? VIP_HELD
                            : answer->is_outside        ? VIP_OUTSIDE
                            : *answer->obstacle != '\0' ? VIP_UNAVAILABLE
                                                        : VIP_READY;
        ret_status->is_unfiltered = answer->is_unfiltered;
        (void)text_format(ret_status->address, sizeof ret_status->address, "%s", vip.config->address.text);
        (void)text_format(ret_status->reason, sizeof ret_status->reason, "%s", answer->obstacle);
        (void)text_format(ret_status->rival, sizeof ret_status->rival, "%s", answer->rival);
    }
}
