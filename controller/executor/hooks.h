/* What other files need from hooks.c besides the routines in action.h. */
#ifndef EXECUTOR_HOOKS_H
#define EXECUTOR_HOOKS_H

#include "controller/executor/action.h"

/* The whole output of this action's run of the hook whose ledger name is @name; "" if there was no such run.
 * Valid until the action is freed. */
const char *hooks_output(const struct action *action, const char *name);

/* Run the `rejoin` or `reclone` hooks of the action's command. The node gets @conninfo as its
 * primary_conninfo. @is_spread: a base backup has to wait for a spread checkpoint. */
void hooks_repair(struct action *action, const char *conninfo, bool is_spread, int next);

#endif
