/* Delays the `pause` hooks of a switchover until every controller has prepared its own (hooks/prepared.h). Otherwise
 * the clients of the quickest host would be held while the slowest one still tests its pooler.
 *
 * The barrier only saves time. It ends at a time limit, and the hooks then run whether or not they are ready. */
#ifndef DAEMON_PAUSE_BARRIER_H
#define DAEMON_PAUSE_BARRIER_H

#include "controller/service/daemon/everywhere.h"

#define PAUSE_BARRIER_REQUEST "hooks-prepare"
#define PAUSE_BARRIER_ANSWER  "hooks-prepared"

struct pause_barriers {
    const struct everywhere_options *options;
    /* The barrier has ended, and the leader is to run @command now. */
    void (*run)(void *data, const struct core *core, const struct command *command);
    void *data;
    struct pause_barrier *first; /* Owned. */
};

/* True: @command waits behind a barrier. Later it is run, or the core hears that it was cancelled. */
bool pause_barriers_delay(struct pause_barriers *barriers, const struct core *core,
                          const struct command *command);

/* A message of one of the two kinds above. */
void pause_barriers_take(struct pause_barriers *barriers, uint32_t from_id, const char *kind,
                         const json_t *json);

void pause_barriers_close(struct pause_barriers *barriers);

#endif
