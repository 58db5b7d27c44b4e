/* The outcomes of hook runs and frontend checks, as the cluster state keeps them. */
#ifndef STEPS_LEDGER_H
#define STEPS_LEDGER_H

#include "controller/act/action/action.h"

#define FRONTEND_PREFIX "frontend:" /* Of the names in the ledger that are front doors, not hooks. */

/* The last run in this epoch; NULL: none. */
const struct hook_result *last_run(const struct action *action, const char *name, enum hook_event event);

void hooks_report(struct action *action, const char *name, enum hook_event event,
                  const struct node_spec *node, int exit_code, uint64_t took_ms, const char *output);

#endif
