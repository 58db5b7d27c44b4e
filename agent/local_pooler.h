/* This host's PgBouncer, as the agent's own process and its workers find it. */
#ifndef AGENT_LOCAL_POOLER_H
#define AGENT_LOCAL_POOLER_H

#include <sys/types.h>

#include "agent/config.h"
#include "base/text.h"

/* In run_dir. A worker that needs PgBouncer up to date writes the first, with REFRESH_RENEWS if the server connections
 * have to be replaced. The agent renames it to the second, puts any obstacle into that, and removes it when it is done. */
#define REFRESH_ASKED_FILE "pooler-refresh"
#define REFRESH_TAKEN_FILE "pooler-refreshing"
#define REFRESH_RENEWS     "renew"

/* The pgbouncer hook's own files, beside the routes. */
#define HOOK_STATE_PATH(config, name) TEXT("%s.%s." name, (config)->pooler_routes, (config)->cluster)

/* The kernel names the process even if that hangs. 0: none listens. */
pid_t pooler_find_process(const struct agent_config *config);

/* Its hard limit of open files; 0 if that is unknown. The soft one is raised as far towards @wanted as that allows. */
long pooler_raise_file_limit(const struct agent_config *config, long wanted);

/* The last value of @key under [pgbouncer] in @ini; "" if there is none. Included files are not followed. */
char *pooler_setting(const char *ini, const char *key, char ret_value[PATH_MAX]);

/* The files that the agent keeps for a PgBouncer with this @ini; "" if it does not use that one. */
char *pooler_limits_path(const struct agent_config *config, const char *ini, char ret_path[PATH_MAX]);
char *pooler_rules_path(const char *ini, char ret_path[PATH_MAX]);

#endif
