/* The state that all actions of a controller share. The engine runs routines and orders actions, but knows
 * none of them: what depends on the kind of command comes in through struct action_policy. */
#ifndef ACTION_ENGINE_H
#define ACTION_ENGINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "controller/act/action/options.h"

struct action;

struct action_policy {
    size_t notes_size; /* Of action->notes, which starts zeroed. */
    /* May @action start only after @before, which arrived earlier, has left? */
    bool (*must_wait)(const struct action *before, const struct action *action);
    /* The action has ended: cancel the callbacks that its routines still expect. */
    void (*stop)(struct action *action);
    /* The action is about to be freed: free what its routines attached to it. */
    void (*release)(struct action *action);
};

struct executor {
    struct executor_options options;
    const struct action_policy *policy;
    char probe_name[64]; /* application_name of what claims nothing. */
    struct server *servers;
    struct action *actions;
    struct delegation *delegation; /* NULL: this controller runs all its commands itself. */
    uint64_t term;
    uv_timer_t handle; /* Never started: its close callback comes from the loop. */
    void (*closed)(void *data);
};

#endif
