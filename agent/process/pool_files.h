/* Writes PgBouncer's lists of users and databases (pool_lists.h), in turns with the pgbouncer hook. */
#ifndef AGENT_POOL_FILES_H
#define AGENT_POOL_FILES_H

#include <jansson.h>

#include "agent/config.h"
#include "base/error.h"
#include "base/scram.h"

/* In run_dir, so that a restart of the agent loses no reload. */
#define RELOAD_DUE_FILE "pooler-reload"

/* Whether the hook runs, or has paused the clients. */
bool pool_files_are_hooks(const struct agent_config *config);

enum console_state { CONSOLE_PENDING, CONSOLE_LISTED, CONSOLE_MISSING };

/* A new verifier for the user of the console. */
struct console_change {
    char verifier[SCRAM_TEXT_SIZE]; /* Empty: none. */
    enum console_state state;       /* Of the auth_file, before the update. */
};

/* Blocks, and may run in a thread. Changes nothing while the files are the hook's. If PgBouncer has to load a change,
 * it leaves RELOAD_DUE_FILE and sets @ret_is_reload_due. ERR_IO, ERR_INVALID. */
int pool_files_update(const struct agent_config *config, json_t *roles, json_t *databases,
                      struct console_change *console, bool *ret_is_reload_due, struct error *err);

/* Blocks, and may run in a thread. ERR_INVALID if PgBouncer finds an error in pooler.settings or what that includes. A
 * test that cannot be made passes. */
int pool_files_test(const struct agent_config *config, struct error *err);

#endif
