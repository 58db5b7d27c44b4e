/* Running the hooks of an action. */
#ifndef STEPS_HOOKS_H
#define STEPS_HOOKS_H

#include "controller/act/action/action.h"
#include "hooks/agent_call.h"

/* A check gives a silent host only this long, which is enough for one that has just returned. */
enum { SILENT_HOST_PATIENCE_MS = 500 };

/* COMMAND_HOOKS */
void run_hooks(struct action *action, int step);

/* Run what is configured for @event and still due, all at once; the outcomes are in action->result then.
 * @conninfo: for who rejoins, else NULL. */
void action_hooks(struct action *action, enum hook_event event, const char *conninfo, int next);
bool hooks_configured(const struct action *action, enum hook_event event);
/* Is @event left to the agents alone? */
bool hooks_are_agents(const struct action *action, enum hook_event event);
/* False: one did not, and the action has failed for it. */
bool hooks_succeeded(struct action *action);
void hooks_cancel(struct action *action);
void hooks_free(struct action *action);

/* The whole output of this action's run of the hook whose ledger name is @name; "" if there was no such run.
 * Valid until the action is freed. */
const char *hooks_output(const struct action *action, const char *name);

/* Likewise its problem (hooks/runner.h). The code is "" if it has none. */
struct problem hooks_problem(const struct action *action, const char *name);

/* Fails @action with the problem of that run, or else with @output. */
void hooks_fail(struct action *action, const char *name, const char *output);

struct repair {
    const char *conninfo;           /* A complete primary_conninfo for the node. */
    const char *route;              /* The options to put over the node's own primary_conninfo instead. */
    bool is_spread;                 /* A base backup has to wait for a spread checkpoint. */
    const struct node_spec *source; /* A standby that a clone may copy, or NULL. */
};

/* Run the `rejoin` or `reclone` hooks of the action's command. @repair is borrowed for the call. */
void hooks_repair(struct action *action, const struct repair *repair, int next);

#endif
