#include "controller/core/core.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "controller/core/internal.h"

/* One event in, commands out. The event changes what is known; then, on the leader, the rows are gone through
 * in order, and whatever should be the case and is not leads to a command. A row that proposes an entry ends
 * the pass: the next decision is taken on the record as it is after that entry. */

enum {
    /* A loop that stood still this long has lost its sense of what is recent (R12). */
    STALL_MS = 10 * TICK_MS,
    /* The last notice may have come as its leader fell, and be untold, for so long. Later it would be no news. */
    UNTOLD_MS = 60000,
};

static void forget_node(struct core *core, uint32_t node)
{
    core->seen[node].at_ms = core->seen[node].held_ms = core->seen[node].held_since_ms = 0;
    core->hung_since_ms[node] = 0;
    core->byte_lags[node] = core->time_lags[node] = (struct lag){.is_judged = false};
    core->serving &= ~NODE_BIT(node);
    (void)memset(&core->fitness[node], 0, offsetof(struct fitness, obstacle) + 1);
    for (unsigned c = 0; c < CONTROLLERS_MAX; c++) {
        core->opinions[c][node].at_ms = 0;
    }
    outcome_note_opinions(core, node);
}

static void forget_observations(struct core *core)
{
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        forget_node(core, node);
    }
}

void core_init(struct core *core, const char *cluster)
{
    (void)memset(core, 0, offsetof(struct core, record));
    task_reset_all(core);
    forget_observations(core);
    record_init(&core->record);
    (void)snprintf(core->cluster, sizeof core->cluster, "%s", cluster);
    core->streaming = ~(nodeset)0 >> (32 - NODES_MAX); /* As gone_since_ms has it. */
}

/* --- What is known. */

/* Nearly every row asks about all nodes, with every event. */
static void count_slots(struct core *core)
{
    if (core->counted_version == core->record.version) {
        return;
    }
    core->counted_version = core->record.version;
    core->n_slots = NODES_MAX;
    while (core->n_slots > 0 && core->record.nodes[core->n_slots - 1].spec.name[0] == '\0') {
        core->n_slots--;
    }
    core->cascading = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        core->cascading |= core->record.nodes[i].spec.replicate_from[0] != '\0' ? NODE_BIT(i) : 0;
    }
}

/* Whatever comes first after a stall, before the next tick too, may be as old as that (R12). So it may be where this
 * core is new: a snapshot came to a controller that had stood still. */
static void note_stall(struct core *core)
{
    bool is_new = core->last_tick_ms == 0;
    if (is_new) {
        core->last_tick_ms = core->now_ms;
    }
    if ((is_new || core->now_ms > core->last_tick_ms + STALL_MS) && !MUTANT("r12-stall-unnoticed")) {
        core->awake_since_ms = core->now_ms;
    }
}

static void note_streaming(struct core *core)
{
    nodeset streaming = view_streaming(core);
    for (nodeset changed = streaming ^ core->streaming; changed != 0; changed &= changed - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(changed);
        core->gone_since_ms[i] = (streaming & NODE_BIT(i)) != 0 ? 0 : core->now_ms;
    }
    core->streaming = streaming;
    readable_note_streaming(core);
}

static void note_hang(struct core *core, uint32_t node)
{
    if (view_verdict(core, node) != VERDICT_HUNG) {
        core->hung_since_ms[node] = 0;
    } else if (core->hung_since_ms[node] == 0) {
        core->hung_since_ms[node] = core->now_ms;
    }
}

/* An observation does not say why a node is down. But silence counts only after down_after, and a server that was starting up
 * has just been heard. Called before @opinion takes in @observation. */
static void note_closed_port(const struct core *core, struct opinion *opinion,
                             const struct observation *observation)
{
    const uint64_t since_ms = opinion->at_ms != 0 ? opinion->closed_since_ms : 0;
    const bool was_just_heard =
        (opinion->at_ms != 0 && opinion->starting_ms != 0) ||
        (observation->answered && observation->answer_age_ms < core->record.settings.down_after_ms);
    if (observation->verdict != VERDICT_DOWN || observation->starting_ms != 0) {
        opinion->closed_since_ms = 0;
    } else {
        opinion->closed_since_ms = since_ms == 0 && was_just_heard ? core->now_ms : since_ms;
    }
}

/* The controllers confirm a fault, and its cure, at different moments. Their answers must not undo each other meanwhile. */
static bool is_said_to_lack_data(const struct core *core, uint32_t node)
{
    for (unsigned c = 0; c < core->n_controllers; c++) {
        const struct opinion *opinion = view_opinion(core, c, node);
        if (opinion != NULL && opinion->lacks_data) {
            return true;
        }
    }
    return false;
}

static void take_answer(const struct core *core, uint32_t node, const struct observation *observation,
                        struct observation *ret_kept)
{
    char missing[TEXT_SIZE];
    const bool still_lacks = ret_kept->missing_data[0] != '\0' && observation->missing_data[0] == '\0' &&
                             is_said_to_lack_data(core, node);
    (void)memccpy(missing, ret_kept->missing_data, '\0', sizeof missing);
    (void)memcpy(ret_kept, observation,
                 offsetof(struct observation, senders) +
                     observation->n_senders * sizeof observation->senders[0]);
    (void)memccpy(ret_kept->sync_names, observation->sync_names, '\0', LIST_SIZE);
    if (still_lacks) {
        (void)memccpy(ret_kept->missing_data, missing, '\0', sizeof missing);
    }
}

static void note_observation(struct core *core, const struct event *event)
{
    const struct observation *observation = event->observation;
    uint32_t node = record_find(&core->record, observation->node);
    unsigned c = 0;
    while (c < core->n_controllers && core->controllers[c] != event->controller) {
        c++;
    }
    if (node == NO_NODE || c == core->n_controllers) {
        return;
    }
    if (core->now_ms > core->reported_ms[c] + event->late_ms) {
        core->reported_ms[c] = core->now_ms - event->late_ms;
    }
    struct opinion *opinion = &core->opinions[c][node];
    note_closed_port(core, opinion, observation);
    opinion->at_ms = core->now_ms;
    opinion->verdict = observation->verdict;
    opinion->starting_ms = observation->starting_ms;
    opinion->obstacle = observation->obstacle;
    opinion->obstacle_ms = observation->obstacle_ms;
    opinion->is_failing = observation->is_failing;
    if (opinion->obstacle != OBSTACLE_NONE || (core->outcome.doubted & NODE_BIT(node)) != 0) {
        outcome_note_opinions(core, node);
    }
    opinion->has_answered = observation->answered;
    opinion->is_delayed = observation->apply_delay_ms != 0;
    opinion->lacks_data = observation->missing_data[0] != '\0';
    if (observation->verdict == VERDICT_HUNG || core->hung_since_ms[node] != 0) {
        note_hang(core, node);
    }
    (void)memccpy(opinion->message, observation->message, '\0', sizeof opinion->message); /* Mostly empty. */
    (void)memccpy(opinion->reason_code, observation->reason_code, '\0', sizeof opinion->reason_code);
    if (core->record.adopted && observation->answered &&
        observation->system_identifier != core->record.system_identifier) {
        /* Its host was set up anew, or its address leads elsewhere. Our node it is not. */
        opinion->verdict = VERDICT_DOWN;
        (void)snprintf(opinion->reason_code, sizeof opinion->reason_code, REASON_WRONG_SERVER);
        (void)snprintf(opinion->message, sizeof opinion->message,
                       "a server with a different system identifier answers at its address");
        return;
    }
    struct seen *seen = &core->seen[node];
    uint64_t age_ms = observation->answer_age_ms + event->late_ms;
    if (observation->answered &&
        (seen->at_ms == 0 || core->now_ms + seen->late_ms >= view_answered_ms(seen) + age_ms)) {
        seen->at_ms = core->now_ms;
        seen->late_ms = event->late_ms;
        take_answer(core, node, observation, &seen->observation);
        if (view_answered_ms(seen) >= seen->held_ms + 2 * ANSWERS_APART_MS) {
            seen->held_ms = view_answered_ms(seen);
            seen->held_since_ms = view_asked_ms(seen);
            seen->held = observation->position;
        }
        readable_note_answer(core, node);
    }
    if (observation->answered && observation->verdict == VERDICT_UP) {
        core->reached_ms[node] = view_answered_ms(seen);
        if (core->appeared_ms[node] == 0) {
            core->appeared_ms[node] = core->reached_ms[node];
        }
    }
    if (node == record_acting_primary(&core->record) || core->cascading != 0) {
        view_note_senders(core);
    }
}

static void note_members(struct core *core, const struct event *event)
{
    bool is_new_format = event->format != core->format;
    core->format = event->format;
    if (is_new_format && event->n_controllers == core->n_controllers &&
        memcmp(core->controllers, event->controllers, event->n_controllers * sizeof *core->controllers) ==
            0) {
        return; /* A member was upgraded: what the members have reported still holds. */
    }
    core->n_controllers = event->n_controllers;
    (void)memcpy(core->controllers, event->controllers, sizeof core->controllers);
    /* Columns may mean others now; the next observations are due within a probe interval. */
    forget_observations(core);
    core->role_since_ms = core->now_ms;
}

static void note_role(struct core *core, const struct event *event)
{
    core->leads = event->leads;
    core->term = event->term;
    core->self = event->controller;
    core->role_since_ms = core->now_ms;
    task_reset_all(core);
    core->step_since_ms = core->epoch_since_ms = core->rules_since_ms = core->pause_since_ms = core->now_ms;
    core->shortage_since_ms = core->site_shortage_since_ms = 0;
    core->stopping = core->replaying = core->locked_out = 0;
    const struct record *record = &core->record;
    bool is_recent =
        record->n_notices > 0 && core->wall_ms - record->notices[record->n_notices - 1].time_ms < UNTOLD_MS;
    core->news = is_recent ? core->news : 0;
}

/* What a command found wrong with a node was so in the last epoch: it may have been repaired since, or the primary. If it still is
 * so, it shows again. Only who would not survive a promotion is remembered for the whole recovery. */
static void forget_findings(struct core *core, bool is_new_recovery)
{
    for (uint32_t i = 0; i < core->n_slots; i++) {
        task_reset(&core->tasks[COMMAND_FREEZE][i]);
        task_reset(&core->tasks[COMMAND_FOLLOW][i]);
        task_reset(&core->tasks[COMMAND_CASCADE][i]);
        core->tasks[COMMAND_INSTALL][i].needs_clone &= !is_new_recovery;
    }
}

/* @node has got a duty. No earlier repair answers for that: none whose end is on its way into the ledger, and none that has
 * outlived its own duty (R11). */
static void forget_repairs(struct core *core, uint32_t node, bool had_duty)
{
    hook_results_drop_repairs(core->results, &core->n_results, view_name(core, node));
    core->tasks[COMMAND_REJOIN][node].failures = 0; /* Nor does it wait out their pause. */
    if (!had_duty && core->tasks[COMMAND_REJOIN][node].state == TASK_RUNNING) {
        task_reset(&core->tasks[COMMAND_REJOIN][node]);
    }
}

/* Frontends have to hear of that, even if the same standbys stay readable. */
static bool changes_address(const struct record *record, const struct spec *spec)
{
    for (const struct node_spec *next = spec->nodes; next < spec->nodes + spec->n_nodes; next++) {
        uint32_t node = record_find(record, next->name);
        const struct node_spec *now = node == NO_NODE ? next : &record->nodes[node].spec;
        if (strcmp(now->host, next->host) != 0 || now->port != next->port ||
            strcmp(now->site, next->site) != 0) {
            return true;
        }
    }
    return false;
}

static void note_entry(struct core *core, const struct entry *entry)
{
    struct record *record = &core->record;
    enum step step = record->recovery.step;
    uint32_t epoch = record->epoch;
    uint64_t newest = record_newest_rule(record) == NULL ? 0 : record_newest_rule(record)->number;
    unsigned n_rules = record->n_rules;
    bool had_duty = entry->node < NODES_MAX && record->nodes[entry->node].duty != DUTY_NONE;
    bool moves_node = entry->kind == ENTRY_SPEC && changes_address(record, &entry->spec);
    if (!record_apply(record, entry)) {
        return;
    }
    core->address_changes += moves_node;
    if (entry->kind == ENTRY_DUTY && entry->duty != DUTY_NONE) {
        forget_repairs(core, entry->node, had_duty);
    }
    for (uint32_t i = 0; i < core->n_slots; i++) { /* As many as there were before. */
        if (record->nodes[i].spec.name[0] == '\0') {
            forget_node(core, i); /* The next one in this slot is another. */
        }
    }
    count_slots(core);
    core->accepted_id = entry->id;
    if (record->recovery.step != step || record->epoch != epoch) {
        core->step_since_ms = core->now_ms;
    }
    if (record->epoch != epoch) {
        core->epoch_since_ms = core->now_ms;
        core->site_shortage_since_ms = 0; /* The next primary may be in another site. */
        forget_findings(core, entry->kind == ENTRY_BEGIN);
    }
    if (record->n_rules != n_rules || record_newest_rule(record) == NULL ||
        record_newest_rule(record)->number != newest) {
        core->rules_since_ms = core->now_ms;
    }
    if (entry->kind == ENTRY_PAUSE) {
        core->pause_since_ms = core->now_ms;
    }
    view_note_senders(core);
    const struct notice *last = record->n_notices == 0 ? NULL : &record->notices[record->n_notices - 1];
    if (last != NULL && last->version == record->version) {
        news_tell(core, "%s", last->text);
    }
}

/* The entry was applied by the state machine of an older format. This core does not lead, so it has no tasks. */
static void note_converted(struct core *core, const struct record *record)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (strcmp(core->record.nodes[i].spec.name, record->nodes[i].spec.name) != 0) {
            forget_node(core, i);
        }
    }
    core->record = *record;
    count_slots(core);
    view_note_senders(core);
    if (record->n_notices > 0 && record->notices[record->n_notices - 1].version == record->version) {
        news_tell(core, "%s", record->notices[record->n_notices - 1].text);
    }
}

/* --- What follows. */

static bool record_hook_results(struct core *core, struct commands *out)
{
    if (core->n_results == 0) {
        return false;
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_HOOKS, &entry);
    const unsigned room = sizeof entry->hooks / sizeof entry->hooks[0];
    entry->n_hooks = core->n_results < room ? core->n_results : room;
    (void)memcpy(entry->hooks, core->results, entry->n_hooks * sizeof entry->hooks[0]);
    core->n_results -= entry->n_hooks;
    (void)memmove(core->results, core->results + entry->n_hooks, core->n_results * sizeof core->results[0]);
    return true;
}

/* Whatever we did would be against the primary that there is. */
static bool respect_another(struct core *core)
{
    uint32_t node = view_usurper(core);
    if (node != NO_NODE) {
        (void)wait_because(
            core, .code = "promoted_outside", .subject = view_name(core, node),
            .message = PHRASE("%s was promoted outside pgregent, which no longer changes this cluster",
                              view_name(core, node)),
            .hint = PHRASE("If %s is only an old copy, stop it. Otherwise remove %s from the specification, "
                           "run \"pgregent forget %s\", then apply it again.",
                           view_name(core, node), view_name(core, core->record.primary), core->cluster));
    }
    return node != NO_NODE;
}

/* The wall clock keeps the announced end across a change of leader. The leader's own count covers a clock that was set back. */
static uint64_t pause_left_ms(const struct core *core)
{
    const struct record *record = &core->record;
    uint64_t passed_ms = core->now_ms - core->pause_since_ms;
    if (record->pause_time_ms != 0 && core->wall_ms > record->pause_time_ms) {
        uint64_t by_wall_ms = (uint64_t)core->wall_ms - (uint64_t)record->pause_time_ms;
        passed_ms = by_wall_ms > passed_ms ? by_wall_ms : passed_ms;
    }
    return passed_ms < record->pause_for_ms ? record->pause_for_ms - passed_ms : 0;
}

bool pause_describe(const struct core *core, struct kept_problem *ret_why)
{
    const struct record *record = &core->record;
    char end[48] = "until it is resumed";
    if (record->pause_for_ms != 0 && ret_why != NULL) {
        (void)snprintf(end, sizeof end, "for another %llu s",
                       (unsigned long long)(pause_left_ms(core) + 999) / 1000);
    }
    return because(ret_why, .code = REASON_CLUSTER_PAUSED,
                   .message = PHRASE("the cluster is paused%s%.40s (%.80s) %s",
                                     record->pause_operator[0] == '\0' ? "" : " by ", record->pause_operator,
                                     record->pause_reason, end),
                   .hint = PHRASE("Run \"pgregent resume %s\".", core->cluster));
}

bool core_is_acting(const struct core *core)
{
    const struct record *record = &core->record;
    return core->leads && record->adopted && !record->paused && !record->released &&
           view_usurper(core) == NO_NODE;
}

static bool keep_still(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    if (!record->paused) {
        return respect_another(core);
    }
    if (record->pause_for_ms == 0 || pause_left_ms(core) > 0) {
        struct kept_problem pause;
        (void)pause_describe(core, &pause);
        if (record_is_unsettled(record)) {
            const enum recovery_kind kind = record->recovery.kind;
            (void)reason_block(core, kind,
                               PHRASE("%s is blocked halfway, with no primary: ", recovery_kind_names[kind]),
                               problem_borrow(&pause));
        } else if (view_is_dead(core, record->primary)) {
            (void)suspicion_block(core, problem_borrow(&pause));
        }
        (void)reason_wait(core, problem_borrow(&pause));
        return true; /* Observe, do not act. */
    }
    struct entry *entry;
    return task_propose(core, out, ENTRY_RESUME, &entry);
}

static const struct row first_rows[] = {
    {ROW_REQUEST, UINT32_MAX, request_continue, "carry out an operator's request"},
    {102, UINT32_MAX, request_end_release,
     "finish a recorded release: remove the stamps and stop managing (R1)"},
    {105, UINT32_MAX, news_notify, "run the notify hooks"},
    {110, UINT32_MAX, keep_still, "do nothing while paused or after a promotion outside pgregent"},
    {120, UINT32_MAX, adoption_decide, "adopt a new cluster (R15)"},
    {0, 0, NULL, NULL},
};
static const struct row last_rows[] = {
    {900, UINT32_MAX, record_hook_results, "record the results of hooks"},
    {0, 0, NULL, NULL},
};

const struct row *const core_tables[TABLES] = {
    first_rows,     recovery_rows,  switchover_rows,  revocation_rows, selection_rows,
    promotion_rows, suspicion_rows, synchronous_rows, follower_rows,   last_rows};

static void go_through_rows(struct core *core, struct commands *out)
{
    const unsigned now = 1U << core->record.recovery.step;
    for (unsigned table = 0; table < TABLES; table++) {
        for (const struct row *row = core_tables[table]; row->decide != NULL; row++) {
            if ((row->when & now) == 0) {
                continue;
            }
            core->row = row->number;
            if (row->decide(core, out)) {
                return;
            }
        }
    }
    if ((now & WHEN_STEADY) != 0) { /* Not in a table, because it never commands. */
        core->row = ROW_SHORTFALL;
        (void)shortfall_explain(core, out);
    }
}

static void decide(struct core *core, struct commands *out)
{
    if (!core->leads || core->proposal_id != 0 || core->record.forgotten) {
        return;
    }
    reason_begin(core);
    go_through_rows(core, out);
    batch_complete(core, out);
    reason_end(core);
    news_of_waiting(core);
}

void core_step(struct core *core, const struct event *event, uint64_t now_ms, struct commands *ret_commands)
{
    ret_commands->n = ret_commands->n_further = 0;
    core->now_ms = now_ms;
    count_slots(core); /* The record may come from a snapshot. */
    note_stall(core);
    switch (event->kind) {
    case EVENT_TICK:
        core->wall_ms = event->time_ms;
        core->last_tick_ms = now_ms;
        break;
    case EVENT_APPLIED:
        note_entry(core, event->entry);
        if (core->record.forgotten) { /* This core is not told of the end of its proposal any more. */
            request_entry_ended(core, ret_commands, ERR_OK);
        }
        break;
    case EVENT_ROLE:
        if (core->waiting.id != 0) {
            request_abandon(core, ret_commands, ERR_UNKNOWN);
        }
        note_role(core, event);
        break;
    case EVENT_CONVERTED: note_converted(core, event->record); break;
    case EVENT_MEMBERS: note_members(core, event); break;
    case EVENT_CONFIGURED:
        core->fence_required = event->fence_required;
        (void)memcpy(core->hook_time_ms, event->hook_time_ms, sizeof core->hook_time_ms);
        break;
    case EVENT_OBSERVED: note_observation(core, event); break;
    case EVENT_STOPPING: core->stopping = event->nodes; break;
    case EVENT_REPLAYING: core->replaying = event->nodes; break;
    case EVENT_LOCKED_OUT: core->locked_out = event->nodes; break;
    case EVENT_FITNESS: fitness_note(core, event->nodes, event->fitness); break;
    case EVENT_DONE:
        if (event->id == core->proposal_id) {
            request_entry_ended(core, ret_commands, event->code);
        }
        task_done(core, event);
        break;
    case EVENT_REQUEST:
        if (core->leads) {
            request_take(core, event->request, ret_commands);
        } else {
            task_reply(ret_commands, event->request->id, ERR_NOT_LEADER,
                       PROBLEM(.code = "not_leader", .message = "this controller is not the leader"));
        }
        break;
    case EVENT_NONE:
    case EVENT_KIND_NR: break;
    }
    note_streaming(core);
    outcome_note_commits(core);
    decide(core, ret_commands);
}
