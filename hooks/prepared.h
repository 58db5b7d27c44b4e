/* Hooks that are started ahead of their event, so that clients do not wait for their start (hooks/README.md).
 *
 * Such a run gets the event `prepare`, and then waits. When the real event comes, the run gets the variables that
 * differ on its standard input, and takes the place of an ordinary run. Until then it decides and reports nothing:
 * if it ends, the event starts an ordinary run. */
#ifndef HOOKS_PREPARED_H
#define HOOKS_PREPARED_H

#include "cluster/hook_config.h"
#include "hooks/environment.h"
#include "hooks/runner.h"

/* Starts zeroed. */
struct prepared_hooks {
    struct prepared_hook *first; /* Owned. */
};

/* Does its program declare that it handles `prepare`? Reads the top of the file. */
bool hook_can_prepare(const struct hook_config *hook);

/* Starts @hook ahead of context->event, if it can prepare, and at most once for that event, cluster and epoch. */
void prepared_start(struct prepared_hooks *hooks, uv_loop_t *loop, const struct hook_config *hook,
                    const struct hook_context *context);

/* Is no run still preparing for @event? */
bool prepared_are_ready(const struct prepared_hooks *hooks, const char *cluster, enum hook_event event);

/* Gives the real event to the run that waits for it. The caller sets run->data, and frees the run once @cb has come.
 * NULL: there is no such run, and none will be started any more. */
struct hook_run *prepared_take(struct prepared_hooks *hooks, const struct hook_config *hook,
                               const struct hook_context *context, hook_run_cb cb);

/* Ends the runs of @cluster, except those of @kept_epoch. NULL stands for all clusters, and 0 for no epoch. */
void prepared_drop(struct prepared_hooks *hooks, const char *cluster, uint32_t kept_epoch);

#endif
