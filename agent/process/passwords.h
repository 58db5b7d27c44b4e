/* This host's part in the rotation of passwords: the verb of cluster/passwords.h. */
#ifndef AGENT_PASSWORDS_H
#define AGENT_PASSWORDS_H

#include "agent/process/agent.h"
#include "agent/process/pool_files.h"

/* The result of the verb. */
json_t *passwords_answer(const struct agent *agent, const json_t *arguments);

/* Every second. */
void passwords_tick(const struct agent *agent);

/* For pools.c, which writes the auth_file: the change that a controller waits for, and its outcome once PgBouncer has
 * loaded that file. */
void passwords_ask_console(struct console_change *ret_change);
void passwords_note_console(const struct console_change *change);

#endif
