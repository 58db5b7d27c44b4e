/* A leader that is far from the servers hands leadership to a controller near them, because each step of a recovery
 * takes several round trips to a server.
 *
 * How near a controller is follows only from the configuration, and not from which node is the primary or is up. So
 * leadership moves in one direction, and a near leader is never replaced.
 *
 * A controller that cannot log in to a server comes after all others. It could finish no recovery, so it hands on even
 * during one. */
#ifndef DAEMON_LEADERSHIP_H
#define DAEMON_LEADERSHIP_H

#include "controller/core/core.h"
#include "controller/diagnosis/quorum.h"

enum { LEADERSHIP_SETTLE_MS = 10000, LEADERSHIP_LOCKED_OUT_MS = 2000 };

/* Starts as zeroes. */
struct leadership {
    /* The situation, which has been the same since then. */
    uint64_t term, since_ms, health;
    uint32_t heir_id;
    /* The last attempt. */
    uint32_t asked_id;
    uint64_t asked_ms;
    unsigned n_returns; /* How often in a row leadership came back soon after one, or stayed. */
};

struct leadership_input {
    const struct raftlog_status *raft; /* Of this controller, which leads. */
    const struct members *members;
    const struct core *const *cores;
    unsigned n_cores;
    unsigned locked_out; /* A bit for each of the members. */
    bool has_requests;   /* An operator waits for an answer, or for a major upgrade. */
    uint64_t now_ms;
};

bool leadership_is_locked_out(const struct leadership_input *input);

/* Call it at least once a second. Returns the id of the controller to hand leadership to now, or 0. */
uint32_t leadership_decide(struct leadership *leadership, const struct leadership_input *input);

#endif
