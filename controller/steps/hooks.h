/* What other files need from hooks.c besides the routines in action.h. */
#ifndef EXECUTOR_HOOKS_H
#define EXECUTOR_HOOKS_H

#include "controller/action/action.h"

/* The whole output of this action's run of the hook whose ledger name is @name; "" if there was no such run.
 * Valid until the action is freed. */
const char *hooks_output(const struct action *action, const char *name);

struct repair {
    const char *conninfo; /* A complete primary_conninfo for the node. */
    const char *route;    /* The options to put over the node's own primary_conninfo instead. */
    bool is_spread;       /* A base backup has to wait for a spread checkpoint. */
};

/* Run the `rejoin` or `reclone` hooks of the action's command. @repair is borrowed for the call. */
void hooks_repair(struct action *action, const struct repair *repair, int next);

#endif
