/* The commands that undo the agent's pause of PgBouncer, or its change of a setting.
 *
 * An undo record is a file in run_dir, written before the command that it undoes. The keeper, a second process, runs it
 * when it falls due or when the agent dies, so neither a killed nor a stopped agent leaves anything behind. If both are
 * killed, the next keeper runs it. */
#ifndef AGENT_UNDO_H
#define AGENT_UNDO_H

#include <jansson.h>

#include "agent/agent.h"

enum undo_kind {
    UNDO_PAUSE,
    UNDO_WAIT_TIMEOUT,
    UNDO_IDLE_TIMEOUT,
    UNDO_POOL_SIZE,
    UNDO_SETTINGS_FILE,
    UNDO_NR
};

/* Starts the keeper, unless it runs. Call it often. */
void undo_tick(const struct agent *agent);

/* Replaces that record with an array of @commands, whose reference it takes. False: nothing would run it. */
bool undo_write(enum undo_kind kind, json_t *commands, uint64_t due_in_ms);

/* The agent has run its commands. */
void undo_cancel(enum undo_kind kind);

/* May run in a thread. */
bool undo_exists(const struct agent_config *config, enum undo_kind kind);

/* `pgregent-agent --keeper RUN_DIR` */
int undo_run_keeper(const char *run_dir);

#endif
