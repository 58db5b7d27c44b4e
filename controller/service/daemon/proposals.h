/* Submits the cores' entries to the Raft log, and tells each core how that ended. */
#ifndef DAEMON_PROPOSALS_H
#define DAEMON_PROPOSALS_H

#include <uv.h>

#include "controller/service/daemon/clusters.h"

struct proposals {
    /* Set by the owner, who leaves the rest zero. */
    uv_loop_t *loop;
    const struct membership *membership;
    struct clusters *clusters;

    uint64_t withheld_ms; /* When an entry was last logged as too new for the group. */
};

/* Carry out the COMMAND_PROPOSE @command, which @core has given among @commands. */
void proposals_submit(struct proposals *proposals, const struct core *core, const struct command *command,
                      const struct commands *commands);

#endif
