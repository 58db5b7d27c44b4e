/* Carries out a hook event through the nodes' agents, and reports it like the run of a program. */
#ifndef HOOKS_AGENT_HOOK_H
#define HOOKS_AGENT_HOOK_H

#include <jansson.h>

#include "hooks/environment.h"
#include "hooks/runner.h"

struct agent_hook;

/* Calls the agent of context->node or, for `check`, those of context->nodes. Sets the outcome in @run and calls
 * @cb exactly once, from the loop. The returned handle is valid until then. NULL: the event names no node, and
 * @cb never runs. */
struct agent_hook *agent_hook_start(struct hook_run *run, uv_loop_t *loop, const struct hook_context *context,
                                    hook_run_cb cb);

void agent_hook_cancel(struct agent_hook *hook);

/* The arguments of a request to the agent of @node. */
json_t *agent_hook_compose_arguments(const struct hook_context *context, const struct node_spec *node);

#endif
