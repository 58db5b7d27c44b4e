/* Gives every node the declared parameters and rules, tries each new version first, and takes back one that fails. */
#include "controller/reconcilers/settings/reconciler.h"

#include "controller/reconcilers/settings/state.h"

static void on_open(void *self, const struct reconciler_scope *scope)
{
    struct settings_state *state = self;
    state->host = scope->host;
    state->order.runner.job.notes = &state->order.notes;
    state->runner.job.notes = &state->work;
    /* The order comes first, so that it finds the rollout idle between two moves. */
    runner_open(&state->order.runner, scope, &proposal_order, state);
    runner_open(&state->runner, scope, &rollout_operation, state);
}

static void on_report(void *self, const struct core *core, struct reconciler_report *report)
{
    settings_report(self, core, report);
}

const struct reconciler settings_reconciler = {
    .state_size = sizeof(struct settings_state), .open = on_open, .report = on_report};
