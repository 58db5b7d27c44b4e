/* Gives every node the declared parameters and rules, tries each new version first, and takes back one that fails. */
#include "controller/reconcilers/settings/reconciler.h"

#include "controller/reconcilers/settings/state.h"

static void on_open(void *self, const struct reconciler_scope *scope)
{
    ((struct settings_state *)self)->host = scope->host;
}

static void on_tick(void *self, const struct core *core)
{
    struct settings_state *state = self;
    const bool is_active = core->leads && settings_memo(state, core) != NULL &&
                           config_has_agents(state->host->config, core->cluster);
    const uint64_t term = is_active ? core->term : 0;
    settings_order_tick(state, core);
    if (state->term != term && state->work.job.state != JOB_RUNNING) {
        world_forget(state);
        state->term = term;
        state->work.job.state = JOB_IDLE;
        state->progress_ms = uv_now(state->host->loop);
        state->waits_for[0] = '\0';
    }
    if (is_active && state->term == term) {
        world_listen(state, core);
        rollout_tick(state, core);
    }
}

static void on_report(void *self, const struct core *core, struct reconciler_report *report)
{
    settings_report(self, core, report);
}

void settings_propose(void *self, const struct core *core, const struct settings_proposal *proposal,
                      reconciler_reply_cb done, void *ctx)
{
    settings_order_take(self, core, proposal, done, ctx);
}

static void on_forget(void *self)
{
    settings_order_abandon(&((struct settings_state *)self)->order,
                           PROBLEM(.code = "state_changed", .message = "the cluster is no longer managed"));
}

static bool is_busy(const void *self)
{
    const struct settings_state *state = self;
    return state->order.job.state == JOB_RUNNING || state->work.job.state == JOB_RUNNING;
}

static void on_close(void *self)
{
    struct settings_state *state = self;
    settings_order_abandon(
        &state->order, PROBLEM(.code = "controller_stopping", .message = "this controller is shutting down",
                               .hint = "Check the outcome with \"pgregent config history\"."));
    world_forget(state);
    job_release(&state->order.job);
    job_release(&state->work.job);
    json_decref(state->work.parameters);
}

const struct reconciler settings_reconciler = {.state_size = sizeof(struct settings_state),
                                               .open = on_open,
                                               .tick = on_tick,
                                               .report = on_report,
                                               .forget = on_forget,
                                               .is_busy = is_busy,
                                               .close = on_close};
