/* Delays the `pause` hooks of a switchover until every controller has prepared its own (hooks/prepared.h). Otherwise
 * the clients of the quickest host would be held while the slowest one still tests its pooler.
 *
 * The delay only saves time. It ends at a time limit, and the hooks then run whether or not they are ready. */
#ifndef DAEMON_PAUSE_START_H
#define DAEMON_PAUSE_START_H

#include "controller/service/daemon/everywhere.h"

#define PAUSE_START_REQUEST "hooks-prepare"
#define PAUSE_START_ANSWER  "hooks-prepared"

struct pause_starts {
    const struct everywhere_options *options;
    /* The wait has ended, and the leader is to run @command now. */
    void (*run)(void *data, const struct core *core, const struct command *command);
    void *data;
    struct pause_start *first; /* Owned. */
};

/* True: @command has to wait. Later it is run, or the core hears that it was cancelled. */
bool pause_starts_delay(struct pause_starts *starts, const struct core *core, const struct command *command);

/* A message of one of the two kinds above. */
void pause_starts_take(struct pause_starts *starts, uint32_t from_id, const char *kind, const json_t *json);

void pause_starts_close(struct pause_starts *starts);

#endif
