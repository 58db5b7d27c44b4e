/* The controllers take turns at a probe whose result is the same for all of them. Pure: time comes in.
 *
 * Whoever has probed with success tells the others, and they count their period from then. The one whose own probe is the
 * oldest goes a little early. So no agreement is needed: if that probe fails or hangs, or the message is lost, each
 * controller probes by itself within one period of the last success, as it would without turns. */
#ifndef HEALTH_TURNS_H
#define HEALTH_TURNS_H

#include <stdbool.h>
#include <stdint.h>

enum {
    TURN_LEAD_MS = 250,  /* The caller asks at least this often. */
    TURN_OTHERS_MAX = 6, /* Of a group that is exchanging two of its five members. */
};

struct turns {
    uint64_t own_ms; /* When this controller last began the probe. 0: it is due. */
    struct {
        uint32_t id;
        uint64_t at_ms;
    } others[TURN_OTHERS_MAX];
};

/* The controller @id began a probe at @at_ms, which has succeeded. */
void turns_hear(struct turns *turns, uint32_t id, uint64_t at_ms);

/* @self_id: 0 for a controller whose probe does not stand for the others', and which therefore takes no turn.
 * @own_every_ms: it probes at least so often, for a fault that only it meets. */
bool turns_is_due(const struct turns *turns, uint32_t self_id, uint64_t period_ms, uint64_t own_every_ms,
                  uint64_t now_ms);

#endif
