/* What the agent owes PgBouncer: the commands that end a pause, or that restore a setting.
 *
 * A debt is a file in run_dir, written before the command that it undoes. The keeper, a second process, pays it when it
 * falls due or when the agent dies, so neither a killed nor a stopped agent leaves anything behind. If both are killed,
 * the next keeper pays. */
#ifndef AGENT_DEBTS_H
#define AGENT_DEBTS_H

#include <jansson.h>

#include "agent/agent.h"

enum debt { DEBT_PAUSE, DEBT_WAIT_TIMEOUT, DEBT_IDLE_TIMEOUT, DEBT_POOL_SIZE, DEBT_SETTINGS_FILE, DEBTS_NR };

/* Starts the keeper, unless it runs. Call it often. */
void debts_tick(const struct agent *agent);

/* Replaces that debt with an array of @commands, whose reference it takes. False: nothing would pay it. */
bool debt_note(enum debt debt, json_t *commands, uint64_t due_in_ms);

/* The agent has paid it. */
void debt_cancel(enum debt debt);

/* May run in a thread. */
bool debt_exists(const struct agent_config *config, enum debt debt);

/* `pgregent-agent --keeper RUN_DIR` */
int debts_keep(const char *run_dir);

#endif
