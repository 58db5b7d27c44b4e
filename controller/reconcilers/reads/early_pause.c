#include "controller/reconcilers/reads/early_pause.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/memory.h"
#include "cluster/reasons.h"
#include "hooks/environment.h"
#include "hooks/runner.h"

enum {
    RETRY_MS = 500,
    QUICK_FAILOVER_MS = 1000,
    /* A pooler that reaches a primary which the controllers do not reach is not asked for ever. */
    ATTEMPTS_MAX = 20,
    EXIT_TRY_LATER = 1,
    /* After its start or a stall, a follower replays the log, and passes through failovers that are over. */
    CATCH_UP_MS = 3000,
};

/* One hook during one outage of one cluster. */
struct early_pause {
    char cluster[NAME_SIZE];
    char hook[NAME_SIZE];
    enum outage outage;
    uint32_t epoch;
    uint32_t attempts;
    uint64_t started_ms;
    bool is_running;
    bool is_over; /* It has held the clients, or refused. */
    bool has_held;
    bool is_dropped; /* No longer in the list: freed when the run ends. */
    struct hook_run run;
};

enum outage early_pause_find_outage(const struct core *core)
{
    const struct record *record = &core->record;
    bool may_be_behind = !core->leads && core->now_ms - core->awake_since_ms < CATCH_UP_MS;
    if (!record->adopted || record->primary >= NODES_MAX || may_be_behind) {
        return OUTAGE_NONE;
    }
    if (record_is_unsettled(record)) { /* A switchover has paused the clients itself. */
        return record->recovery.kind == RECOVERY_SWITCHOVER ? OUTAGE_NONE : OUTAGE_FAILOVER;
    }
    struct node_status status;
    core_node_status(core, record->primary, &status);
    bool is_missed = status.verdict != VERDICT_UP && status.verdict != VERDICT_UNKNOWN;
    return is_missed && !record->paused ? OUTAGE_SUSPECTED : OUTAGE_NONE;
}

bool early_pause_applies(const struct hook_config *hook, const struct core *core)
{
    const bool is_implied = hook_is_shipped(hook, "pgbouncer") &&
                            hook_serves(hook, core->cluster, HOOK_PAUSE) &&
                            hook_serves(hook, core->cluster, HOOK_SWITCH);
    return (hook_serves(hook, core->cluster, HOOK_HOLD) || is_implied) && hook_runs_here(hook, core->leads);
}

/* A majority finds the primary's port closed. Then the hook need not spend the clients' time on asking again. */
static bool is_refusing(const struct core *core)
{
    unsigned count = 0;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = &core->opinions[c][core->record.primary];
        count += opinion->at_ms != 0 && opinion->verdict == VERDICT_DOWN &&
                 strcmp(opinion->reason_code, REASON_CONNECTION_REFUSED) == 0;
    }
    return count > core->n_controllers / 2;
}

static void on_run(struct hook_run *run)
{
    struct early_pause *hold = run->data;
    hold->is_running = false;
    hold->has_held = run->exit_code == 0;
    hold->is_over = hold->has_held || run->exit_code > EXIT_TRY_LATER;
    int length = (int)strcspn(run->output, "\n");
    log_line(hold->has_held && length > 0 ? LOG_LEVEL_INFO : LOG_LEVEL_DEBUG, "hook.hold",
             "cluster=%s hook=%s exit=%d msg=\"%s: %.*s\"", hold->cluster, hold->hook, run->exit_code,
             hold->hook, length, run->output);
    if (hold->is_dropped) {
        free(hold);
    }
}

static void start(const struct early_pauses *pauses, struct early_pause *hold, const struct hook_config *hook,
                  const struct core *core)
{
    static const char event_prefix[] = "PGREGENT_EVENT=";
    const struct record *record = &core->record;
    const char *configured[sizeof hook->env / sizeof hook->env[0] + 2] = {NULL};
    for (unsigned i = 0; i < hook->n_env; i++) {
        configured[i] = hook->env[i];
    }
    configured[hook->n_env] = hold->outage == OUTAGE_FAILOVER ? "PGREGENT_FAILOVER=1"
                              : is_refusing(core)             ? "PGREGENT_REFUSING=1"
                                                              : NULL;
    hold->attempts++;
    hold->started_ms = core->now_ms;
    const char **environment = hook_environment_new(&(struct hook_context){
        .event = HOOK_NONE,
        .epoch = record->epoch,
        .recovery_id = record->recovery.id,
        .attempt = hold->attempts,
        .deadline_ms = hook->timeout_ms,
        .controller = pauses->host->config->name,
        .settings = &record->settings,
        .primary = &record->nodes[record->primary].spec,
        .configured = configured,
    });
    /* The event is none of enum hook_event, whose values are stored in the Raft log. */
    for (const char **variable = environment; *variable != NULL; variable++) {
        if (strncmp(*variable, event_prefix, strlen(event_prefix)) == 0) {
            *variable = "PGREGENT_EVENT=hold";
        }
    }
    const struct hook_input input = {
        .command = hook->command, .environment = environment, .timeout_ms = hook->timeout_ms};
    hold->run.data = hold;
    hold->is_running = hook_run_start(&hold->run, pauses->host->loop, &input, on_run) == ERR_OK;
    free(environment);
}

/* The place of that hold, or else a free one. NULL: reloads have renamed too many hooks during this outage. */
static struct early_pause **find(struct early_pauses *pauses, const char *hook, enum outage outage)
{
    for (struct early_pause **at = pauses->list; at < pauses->list + EARLY_PAUSES_MAX; at++) {
        if (*at == NULL || ((*at)->outage == outage && strcmp((*at)->hook, hook) == 0)) {
            return at;
        }
    }
    return NULL;
}

static void look_after(struct early_pauses *pauses, const struct hook_config *hook, const struct core *core,
                       enum outage outage)
{
    struct early_pause **at = find(pauses, hook->name, outage);
    if (at == NULL) {
        return;
    }
    /* In a quick failover a second run would only compete with `switch` for the processor. */
    struct early_pause **suspected = find(pauses, hook->name, OUTAGE_SUSPECTED);
    const struct early_pause *first = suspected == NULL ? NULL : *suspected;
    if (outage == OUTAGE_FAILOVER && first != NULL && (first->has_held || first->is_running) &&
        core->now_ms - first->started_ms < QUICK_FAILOVER_MS) {
        return;
    }
    struct early_pause *hold = *at;
    if (hold == NULL) {
        hold = allocate(sizeof *hold);
        (void)snprintf(hold->cluster, sizeof hold->cluster, "%s", core->cluster);
        (void)snprintf(hold->hook, sizeof hold->hook, "%s", hook->name);
        hold->outage = outage;
        hold->epoch = core->record.epoch;
        *at = hold;
    }
    if (outage == OUTAGE_SUSPECTED && hold->epoch != core->record.epoch && !hold->is_running) {
        hold->epoch = core->record.epoch; /* The new primary has failed, too. */
        hold->attempts = 0;
        hold->is_over = hold->has_held = false;
    }
    if (!hold->is_running && !hold->is_over && hold->attempts < ATTEMPTS_MAX &&
        (hold->attempts == 0 || core->now_ms - hold->started_ms >= RETRY_MS)) {
        start(pauses, hold, hook, core);
    }
}

void early_pauses_drop(struct early_pauses *pauses)
{
    for (struct early_pause **at = pauses->list; at < pauses->list + EARLY_PAUSES_MAX && *at != NULL; at++) {
        (*at)->is_dropped = true;
        if (!(*at)->is_running) {
            free(*at);
        }
        *at = NULL;
    }
}

void early_pauses_tick(struct early_pauses *pauses, const struct core *core)
{
    const struct config *config = pauses->host->config;
    enum outage outage = early_pause_find_outage(core);
    if (outage == OUTAGE_NONE) {
        early_pauses_drop(pauses);
        return;
    }
    for (unsigned i = 0; i < config->n_hooks; i++) {
        if (early_pause_applies(&config->hooks[i], core)) {
            look_after(pauses, &config->hooks[i], core, outage);
        }
    }
}
