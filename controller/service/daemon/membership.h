/* This controller's place in its Raft group. Only daemon.c changes it; the other parts read it. */
#ifndef DAEMON_MEMBERSHIP_H
#define DAEMON_MEMBERSHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "raftlog/raftlog.h"

struct membership {
    struct raftlog *raftlog;
    uint32_t self_id, leader_id; /* In the Raft group. */
    uint64_t term;
    bool is_leader;   /* Elected, and the group is at a format that the core can write. */
    bool is_stopping; /* From then on no part may start work: the executor and the log are being closed. */
};

#endif
