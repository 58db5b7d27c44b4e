/* The position of a detached standby that is still replaying (R3, R4). */
#ifndef STEPS_BACKLOG_H
#define STEPS_BACKLOG_H

#include <stdbool.h>

#include "controller/act/steps/wal_end.h"

struct action;

/* What the looks of one freeze have shown since the standby's new settings came into force. */
struct backlog {
    uint64_t first_ms, first_lsn;
    uint64_t replayed, received;
    unsigned advances;
    bool is_unreadable;   /* Then the freeze waits for replay. */
    struct wal_tail tail; /* Its bytes are owned. */
};

/* Takes in one look. Returns whether replay has read the settings, so that it starts no WAL receiver any more, and would
 * keep the freeze waiting. What the look says about the receiver is recent enough then. */
bool backlog_is_long(struct backlog *backlog, uint64_t replayed, uint64_t received, uint64_t now_ms);

/* For a standby without a WAL receiver. If it succeeds, it sets result.unwritten_bytes and result.position.lsn. */
void run_read_backlog(struct action *action, int step);

#endif
