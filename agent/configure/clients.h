/* What a change of the declared settings means for clients, on both routes. */
#ifndef AGENT_CLIENTS_H
#define AGENT_CLIENTS_H

#include "agent/worker/job.h"

/* For the action `check`, whose result has the changes of parameters already. It refuses values that PgBouncer cannot
 * have, and adds "warnings" and, if the rules would lock clients out, "lockout". Those are problems
 * (base/problem_json.h). @present and @settings are this node's declared settings before and after. */
void clients_check_change(struct job *job, const char *hba_path, const json_t *present,
                          const json_t *settings);

/* The action `refresh`: returns once this host's PgBouncer has what the primary has now. */
void clients_refresh_pooler(struct job *job);

#endif
