#include "vip/ownership.h"

enum { BACKOFF_MS = 500, STOPPED_MS = 5000 };

void ownership_hear(struct ownership *ownership, const struct vip_request *request)
{
    if (request->order == VIP_ASK) {
        return;
    }
    for (enum vip_port port = 0; port < VIP_PORTS_NR; port++) {
        if (!request
                 ->is_open[port]) { /* Once the agent has closed it, the agent also says when to open it. */
            ownership->paused_ms[port] = request->order == VIP_PAUSE ? request->sent_ms : 0;
        }
    }
    if (request->order == VIP_PAUSE && !request->is_open[VIP_POOLER]) {
        ownership->pooler_stopped_ms = request->sent_ms;
    }
    if (request->order != VIP_PAUSE) {
        if (request->sent_ms >= ownership->request.sent_ms + VIP_STALL_MS) {
            ownership->stalled_ms = request->sent_ms;
        }
        ownership->request = *request;
    }
}

bool ownership_holds(const struct ownership *ownership)
{
    return ownership->state == OWNERSHIP_HELD || ownership->state == OWNERSHIP_LEAVING;
}

bool ownership_is_probing(const struct ownership *ownership, uint64_t now_ms)
{
    return ownership->state == OWNERSHIP_PROBING ||
           (ownership->state == OWNERSHIP_HELD && now_ms - ownership->stalled_ms < VIP_PROBE_MS);
}

bool ownership_is_drained(const struct ownership *ownership, const struct ownership_facts *facts,
                          enum vip_port port, uint64_t now_ms)
{
    uint64_t closed_ms = ownership->closed_ms[port];
    return !ownership_holds(ownership) ||
           (closed_ms != 0 && (!facts->has_connections[port] || now_ms - closed_ms >= VIP_DRAIN_MS));
}

bool ownership_is_pooler_stopped(const struct ownership *ownership, uint64_t now_ms)
{
    return now_ms - ownership->pooler_stopped_ms < STOPPED_MS;
}

bool ownership_is_contested(const struct ownership *ownership, uint64_t now_ms)
{
    return ownership->state == OWNERSHIP_HELD && ownership->rival_ms >= ownership->since_ms + VIP_RIVAL_MS &&
           now_ms - ownership->rival_ms < VIP_RIVAL_MS;
}

static enum ownership_state find_state(const struct ownership *ownership, const struct ownership_facts *facts,
                                       uint64_t now_ms)
{
    bool is_valid = !facts->is_ending && now_ms - ownership->request.sent_ms < VIP_ORDER_MS;
    enum vip_order order = is_valid ? ownership->request.order : VIP_RELEASE;
    bool has_rival = ownership->rival_ms >= ownership->since_ms && now_ms - ownership->rival_ms < BACKOFF_MS;
    bool is_in_doubt = now_ms - ownership->stalled_ms < VIP_DOUBT_MS;
    bool has_expired = facts->is_missing && ownership_holds(ownership) && is_in_doubt;
    if (!facts->is_possible || has_expired) {
        return OWNERSHIP_FREE;
    }
    if (order == VIP_CLAIM &&
        is_in_doubt) { /* An agent that resumes still takes its server for the primary. */
        order = VIP_OFFER;
    }
    if (order == VIP_CLAIM) {
        return OWNERSHIP_HELD;
    }
    if (ownership->state == OWNERSHIP_LEAVING) {
        return ownership_is_drained(ownership, facts, VIP_SERVER, now_ms) &&
                       ownership_is_drained(ownership, facts, VIP_POOLER, now_ms)
                   ? OWNERSHIP_FREE
                   : OWNERSHIP_LEAVING;
    }
    if (ownership->state == OWNERSHIP_FREE) {
        return order == VIP_OFFER && now_ms - ownership->since_ms >= BACKOFF_MS ? OWNERSHIP_PROBING
                                                                                : OWNERSHIP_FREE;
    }
    if (order != VIP_OFFER || has_rival) {
        return ownership->state == OWNERSHIP_HELD ? OWNERSHIP_LEAVING : OWNERSHIP_FREE;
    }
    bool is_vacant = now_ms - ownership->since_ms >= VIP_PROBE_MS + facts->jitter_ms;
    return ownership->state == OWNERSHIP_HELD || is_vacant ? OWNERSHIP_HELD : OWNERSHIP_PROBING;
}

void ownership_step(struct ownership *ownership, const struct ownership_facts *facts, uint64_t now_ms)
{
    if (now_ms - ownership->request.sent_ms >= VIP_STALL_MS) {
        ownership->stalled_ms = now_ms;
    }
    enum ownership_state state = find_state(ownership, facts, now_ms);
    ownership->since_ms = state == ownership->state ? ownership->since_ms : now_ms;
    ownership->state = state;
    for (enum vip_port port = 0; port < VIP_PORTS_NR; port++) {
        bool is_paused =
            ownership->paused_ms[port] != 0 && now_ms - ownership->paused_ms[port] < VIP_PAUSE_MS;
        bool is_closed = state == OWNERSHIP_LEAVING ||
                         (state == OWNERSHIP_HELD && (is_paused || !ownership->request.is_open[port]));
        ownership->closed_ms[port] = !is_closed                        ? 0
                                     : ownership->closed_ms[port] != 0 ? ownership->closed_ms[port]
                                                                       : now_ms;
    }
}
