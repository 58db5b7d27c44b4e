#include "controller/act/steps/preparation.h"

#include "cluster/skip_list.h"
#include "controller/core/status.h"
#include "hooks/prepared.h"

/* The variables are a forecast. The hook gets the true ones with its event, and starts over if they matter. */
static void start_hook(const struct executor_options *options, const struct core *core,
                       const struct hook_config *hook, enum hook_event event, uint32_t primary)
{
    const struct record *record = &core->record;
    const uint32_t old = record->recovery.old_primary;
    const struct node_spec *nodes[NODES_MAX], *replicas[NODES_MAX];
    const char *configured[sizeof hook->env / sizeof hook->env[0] + 1] = {NULL};
    struct hook_context context = {
        .event = event,
        .epoch = record->epoch,
        .recovery_id = record->recovery.id,
        .attempt = 1,
        .deadline_ms = hook->timeout_ms,
        .controller = options->controller,
        .settings = &record->settings,
        .primary = &record->nodes[primary].spec,
        .old_primary = old < NODES_MAX && old != primary ? &record->nodes[old].spec : NULL,
        .replicas = replicas,
        .nodes = nodes,
        .system_identifier = record->system_identifier,
        .is_guarded = hook->guarded,
        .configured = configured,
    };
    for (unsigned i = 0; i < hook->n_env; i++) {
        configured[i] = hook->env[i];
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (record->nodes[i].spec.name[0] == '\0') {
            continue;
        }
        struct node_status status;
        core_node_status(core, i, &status);
        nodes[context.n_nodes++] = &record->nodes[i].spec;
        if (status.readable && i != primary && i != old) {
            replicas[context.n_replicas++] = &record->nodes[i].spec;
        }
    }
    prepared_start(options->prepared, options->loop, hook, &context);
}

static void start_hooks(const struct executor_options *options, const struct core *core,
                        enum hook_event event, uint32_t primary)
{
    for (unsigned i = 0; primary < NODES_MAX && i < options->n_hooks; i++) {
        const struct hook_config *hook = &options->hooks[i];
        if (hook_serves(hook, core->cluster, event) && hook_runs_here(hook, core->leads) &&
            !skip_list_has(core->record.recovery.skip_hooks, hook->name)) {
            start_hook(options, core, hook, event, primary);
        }
    }
}

/* NO_NODE: it is too early. A switchover prepares before it holds the clients, when that costs them nothing. A failover
 * prepares during the promotion, which waits for the disk: the steps before it need the processors. */
static uint32_t find_likely_primary(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    if (recovery->step >= STEP_PROMOTING) {
        return recovery->candidate;
    }
    if (recovery->kind != RECOVERY_SWITCHOVER || recovery->attempts > 1 || recovery->restarts ||
        recovery->step != STEP_BEGUN) {
        return NO_NODE;
    }
    return recovery->wanted != NO_NODE ? recovery->wanted : core_switchover_candidate(core, 0);
}

void preparation_tick(struct executor *executor, const struct core *core)
{
    const struct executor_options *options = &executor->options;
    const struct record *record = &core->record;
    if (options->prepared == NULL) {
        return;
    }
    prepared_drop(options->prepared, core->cluster, record_is_recovering(record) ? record->epoch : 0);
    if (record_is_unsettled(record)) {
        start_hooks(options, core, HOOK_SWITCH, find_likely_primary(core));
    }
}

bool preparation_for_pause(struct executor *executor, const struct core *core)
{
    const struct executor_options *options = &executor->options;
    if (options->prepared == NULL) {
        return true;
    }
    preparation_tick(executor, core);
    start_hooks(options, core, HOOK_PAUSE, core->record.primary);
    return prepared_are_ready(options->prepared, core->cluster, HOOK_PAUSE);
}
