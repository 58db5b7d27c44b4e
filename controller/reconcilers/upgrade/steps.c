/* Takes the cluster to another major release. To the core that is a restore (R17) which loses nothing.
 *
 *   checking    Every host prepares the new server, and the primary rehearses. The cluster serves as before.
 *   ready       The operator looks at the plan.
 *   converting  The cluster is paused, its clients are held, and all servers stop at one checkpoint. The primary runs
 *               pg_upgrade, and the standbys link their own files. The new servers start fenced.
 *   promoting   One entry gives the cluster the new system identifier. The core resumes the clients once a standby has
 *               flushed its marker.
 *   tidying     Then the rest.
 *   upgraded    One standby still has the old release. `reverting` restores the cluster to it.
 *
 * Until that entry, a failure or a change of leader leads to `undoing`. So the stages of the outage need not be stored, and
 * no stage has to be repeatable except those of the way back. */
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/json_each.h"
#include "base/log.h"
#include "cluster/reasons.h"
#include "controller/core/status.h"
#include "controller/reconcilers/upgrade/internal.h"

enum {
    MINUTE_MS = 60000,
    LONG_MS = 24 * 60 * MINUTE_MS, /* For work that grows with the database, while clients are served. */
    CONFIRMATION_MS = 60 * MINUTE_MS,
    BRIEF_MS = 5000,
    OVERHEAD_MS = 2500, /* What clients wait beside pg_upgrade. */
    AGENT_RETURN_MS = 15000,
    SETTLE_MS = 15000,
};

/* One step. */
struct round {
    struct upgrade *upgrade;
    struct runner *runner;
    const struct core *core;
    const struct record *record;
    struct upgrade_state state; /* A step changes it before enter(). */
    nodeset all, primary;
    uint32_t kept;
};

void upgrade_save(struct job *job, struct upgrade_state next, enum upgrade_step step)
{
    if (next.step != step) {
        log_info("upgrade.step",
                 "cluster=%s state=%s msg=\"the upgrade to PostgreSQL %u is in the state %s\"",
                 job->core->cluster, upgrade_step_names[step], next.to, upgrade_step_names[step]);
    }
    next.was_paused |=
        job->core->record.paused && next.step >= UPGRADE_CONVERTING && next.step <= UPGRADE_PROMOTING;
    next.serial++;
    next.step = step;
    next.term = job->core->term;
    json_t *memo = fields_encode(&upgrade_state_schema, &next);
    job_save(job, UPGRADE_MEMO, json_deep_copy(memo));
    json_decref(memo);
}

static void enter(struct round *round, enum upgrade_step step)
{
    upgrade_save(&round->runner->job, round->state, step);
}

static void give_up(struct round *round, enum upgrade_step step, struct problem problem)
{
    round->state.problem = problem_encode(problem);
    enter(round, step);
    json_decref(round->state.problem);
}

static bool has_failed(const struct round *round)
{
    return round->runner->has_result && round->runner->job.code != ERR_OK;
}

static void call(struct round *round, nodeset nodes, const char *action, json_t *arguments,
                 uint64_t timeout_ms)
{
    const enum upgrade_step step = round->state.step;
    calls_start(&round->upgrade->calls, &round->runner->job, &round->state, nodes, action, arguments,
                timeout_ms, step != UPGRADE_CHECKING && step != UPGRADE_CONVERTING);
}

static const json_t *result_of(const struct round *round, nodeset node)
{
    return node != 0 ? round->upgrade->calls.results[__builtin_ctz(node)] : NULL;
}

static void ask_core(struct round *round, struct request *request)
{
    round->upgrade->is_asking = true;
    job_request(&round->runner->job, request);
    round->upgrade->is_asking = false;
}

static struct request *compose(struct round *round, enum request_kind kind, uint32_t node, bool flag,
                               const char *text)
{
    struct request *request = job_new_request(&round->runner->job, kind, round->state.operator_name);
    (void)text_format(request->node, sizeof request->node, "%s",
                      node != NO_NODE ? round->record->nodes[node].spec.name : "");
    (void)text_format(request->text, sizeof request->text, "%s", text);
    request->flag = flag;
    request->committed_epoch = kind == REQUEST_FAILOVER ? round->record->committed_epoch : 0;
    return request;
}

static bool owns_pause(const struct record *record)
{
    return record->paused && strcmp(record->pause_reason, UPGRADE_PAUSE_REASON) == 0;
}

/* These return true if they have asked the core for it. */
static bool sets_pause(struct round *round, bool is_wanted)
{
    if (owns_pause(round->record) != is_wanted) {
        ask_core(round, compose(round, is_wanted ? REQUEST_PAUSE : REQUEST_RESUME, NO_NODE, false,
                                UPGRADE_PAUSE_REASON));
    }
    return round->runner->job.state != JOB_IDLE;
}

/* No commit waits for the kept standby, and a restart leaves it out. */
static bool sets_drain(struct round *round, bool is_wanted)
{
    if (round->kept != NO_NODE && round->record->nodes[round->kept].drained != is_wanted) {
        ask_core(round, compose(round, REQUEST_DRAIN, round->kept, is_wanted, ""));
    }
    return round->runner->job.state != JOB_IDLE;
}

static uint32_t find_newest_timeline(const struct round *round)
{
    const struct record *record = round->record;
    const uint32_t newest =
        record->n_timelines > 0 ? record->timelines[record->n_timelines - 1].number : record->timeline;
    return newest > round->state.timeline ? newest : round->state.timeline;
}

bool upgrade_find_obstacle(const struct upgrade *upgrade, const struct core *core,
                           struct kept_problem *ret_why)
{
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct node *node = &core->record.nodes[i];
        const bool is_primary = i == core->record.primary;
        struct node_status status;
        core_node_status(core, i, &status);
        const bool follows = status.streaming || core_keeps_delay(core, i);
        const char *fault = *node->spec.name == '\0' || node->leaving              ? NULL
                            : status.verdict != VERDICT_UP || node->fenced         ? "is down"
                            : !is_primary && (!follows || node->duty != DUTY_NONE) ? "does not stream"
                            : node->drained && !core->record.paused                ? "is drained"
                            : upgrade->host->agent_backup(upgrade->host->data, core, i) == NULL
                                ? "has no agent that answers"
                                : NULL;
        if (fault != NULL) {
            problem_keep(
                ret_why,
                PROBLEM(.code = REASON_UPGRADE_FAILED, .subject = node->spec.name,
                        .message = PHRASE("%s %s", node->spec.name, fault),
                        .hint =
                            "An upgrade needs every node and its agent. Repair it, or remove it from the cluster."));
            return true;
        }
    }
    return false;
}

/* --- Before the outage */

/* What all nodes have listed under @key, the primary's first. */
static json_t *gather(const struct round *round, const char *key)
{
    json_t *all = json_array();
    (void)json_array_extend(all, json_object_get(result_of(round, round->primary), key));
    for (nodeset left = round->all & ~round->primary; left != 0; left &= left - 1) {
        (void)json_array_extend(all, json_object_get(result_of(round, left), key));
    }
    return all;
}

static const char *find_old_agent(const struct round *round)
{
    for (nodeset left = round->all; left != 0; left &= left - 1) {
        if (!json_is_true(json_object_get(result_of(round, left), "verify"))) {
            return round->record->nodes[__builtin_ctz(left)].spec.name;
        }
    }
    return NULL;
}

static void judge_checks(struct round *round)
{
    struct upgrade_state *state = &round->state;
    const json_t *found = result_of(round, round->primary);
    const char *old_agent = find_old_agent(round);
    char losses[PHRASE_SIZE] = "";
    uint64_t limit_ms = UINT64_MAX;
    state->from = (uint32_t)json_count_at(found, "from");
    state->expected_ms = json_count_at(found, "rehearsal_ms") + OVERHEAD_MS;
    state->has_own_archive = json_is_true(json_object_get(found, "has_own_archive"));
    state->losses = gather(round, "losses");
    state->warnings = gather(round, "warnings");
    state->return_losses = json_object_get(found, "return_losses");
    JSON_EACH (loss, state->losses) {
        text_join(losses, sizeof losses, "; ", json_is_string(loss) ? json_string_value(loss) : "");
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const uint64_t its_ms = json_count_at(round->upgrade->calls.results[i], "wait_limit_ms");
        limit_ms = its_ms != 0 && its_ms < limit_ms ? its_ms : limit_ms;
    }
    if (old_agent != NULL) {
        give_up(round, UPGRADE_UNDOING,
                PROBLEM(.code = REASON_AGENT_TOO_OLD, .subject = old_agent,
                        .message = PHRASE("the agent of %s is too old for an upgrade", old_agent),
                        .hint = "Upgrade pgregent on its host, and restart pgregent-agent."));
    } else if (*losses != '\0' && !state->accepts_loss) {
        give_up(round, UPGRADE_UNDOING,
                PROBLEM(.code = REASON_UPGRADE_LOSES, .message = PHRASE("the upgrade would lose %s", losses),
                        .hint = "To go on, pass --accept-loss, and set that up again afterwards."));
    } else if (state->expected_ms > limit_ms / 2) {
        give_up(
            round, UPGRADE_UNDOING,
            PROBLEM(.code = REASON_UPGRADE_FAILED,
                    .message =
                        PHRASE("clients would wait about %llu s, and PgBouncer disconnects them after %llu s",
                               (unsigned long long)state->expected_ms / 1000 + 1,
                               (unsigned long long)limit_ms / 1000),
                    .hint =
                        "Run \"pgregent config set pgbouncer.query_wait_timeout=0\" for the time of the upgrade."));
    } else {
        enter(round, state->is_dry ? UPGRADE_UNDOING : UPGRADE_READY);
    }
    json_decref(state->losses);
    json_decref(state->warnings);
}

static void step_checking(struct round *round)
{
    if (round->runner->has_result) {
        judge_checks(round);
    } else {
        runner_say(round->runner, "checking all hosts, and rehearsing on a copy of the schema");
        call(round, round->all, "check", json_pack("{s:b}", "verify", true), LONG_MS);
    }
}

static void step_ready(struct round *round)
{
    if (round->state.confirmed) {
        enter(round, UPGRADE_CONVERTING);
    } else if (runner_await(round->runner, CONFIRMATION_MS, "")) { /* It blocks switchovers. */
        enter(round, UPGRADE_UNDOING);
    }
}

/* --- The outage */

static bool has_linked_standbys(const struct round *round)
{
    return round->kept != NO_NODE || upgrade_find_nodes(round->core, &round->state, ROLE_LINKED) != 0;
}

static void step_converting(struct round *round)
{
    enum { FLUSH, FLUSH_AGAIN, PAUSE, HOLD, STOP, CONVERT, LINK, DONE };
    struct upgrade *upgrade = round->upgrade;
    struct runner *runner = round->runner;
    struct kept_problem why;
    const uint64_t patience_ms = 10 * round->state.expected_ms + 10 * (uint64_t)MINUTE_MS;
    bool has_newcomer = false;
    for (uint32_t i = 0; i < round->core->n_slots; i++) {
        const struct node *node = &round->record->nodes[i];
        has_newcomer |= (*node->spec.name != '\0' && !node->leaving) !=
                        (json_object_get(round->state.roles, node->spec.name) != NULL);
    }
    has_newcomer |= nodeset_count(round->all) != json_object_size(round->state.roles);
    if (runner->stage <= PAUSE && (upgrade_find_obstacle(upgrade, round->core, &why) || has_newcomer)) {
        give_up(round, UPGRADE_UNDOING,
                has_newcomer ? PROBLEM(.code = "state_changed", .message = "the nodes have changed")
                             : problem_borrow(&why));
        return;
    }
    if (runner->stage == PAUSE && (sets_pause(round, true) || sets_drain(round, true))) {
        return;
    }
    runner->stage += runner->stage == PAUSE;
    (void)FAILPOINT(PHRASE("upgrade.stage%u", runner->stage));
    switch (runner->stage++) {
    case FLUSH:
    case FLUSH_AGAIN: /* The primary has new dirty pages by the time that the slowest standby is done. */
        runner_say(runner, "writing checkpoints");
        call(round, runner->stage == FLUSH_AGAIN ? round->all : round->primary, "flush", NULL, LONG_MS);
        return;
    case HOLD:
        runner_say(runner, "holding the clients, and stopping all servers");
        upgrade->held_ms = round->core->wall_ms;
        call(round, round->all, "hold", NULL, round->record->settings.pause_deadline_ms * 2 + BRIEF_MS);
        return;
    case STOP: call(round, round->primary, "stop", NULL, patience_ms); return;
    case CONVERT:
        runner_say(runner, "running pg_upgrade on %s", round->state.primary);
        call(round, round->all, "convert",
             json_pack("{s:b, s:I, s:I}", "has_standbys", has_linked_standbys(round), "lsn",
                       (json_int_t)json_count_at(result_of(round, round->primary), "lsn"), "timeline",
                       (json_int_t)find_newest_timeline(round)),
             patience_ms);
        return;
    case LINK:
        runner_say(runner, "upgrading the standbys");
        upgrade->identifier =
            strtoull(json_text_at(result_of(round, round->primary), "system_identifier"), NULL, 10);
        upgrade->timeline = (uint32_t)json_count_at(result_of(round, round->primary), "timeline");
        call(round, round->primary | upgrade_find_nodes(round->core, &round->state, ROLE_LINKED), "link",
             json_pack("{s:i}", "new_timeline", (int)upgrade->timeline), patience_ms);
        return;
    default:
        runner->stage = DONE;
        round->state.new_identifier = upgrade->identifier;
        round->state.timeline = upgrade->timeline;
        round->state.held_ms = upgrade->held_ms;
        enter(round, UPGRADE_PROMOTING);
    }
}

static void step_promoting(struct round *round)
{
    const struct record *record = round->record;
    const struct core *core = round->core;
    if (record->system_identifier == round->state.old_identifier) {
        struct request *request =
            compose(round, REQUEST_FAILOVER, record->primary, true,
                    PHRASE("the upgrade from PostgreSQL %u to %u", round->state.from, round->state.to));
        request->restored_identifier = round->state.new_identifier;
        request->upgrades = true;
        ask_core(round, request);
    } else if (record_is_recovering(record) &&
               (record_is_unsettled(record) || core->now_ms - core->step_since_ms < MINUTE_MS)) {
        (void)FAILPOINT("upgrade.recorded");
        runner_say(round->runner, "%s", core_reason(core).message);
    } else {
        round->state.resumed_ms = record->recovery.step_time_ms[STEP_COMMITTED];
        round->state.pause_ms =
            round->state.held_ms == 0 ? 0 : (uint64_t)(core->wall_ms - round->state.held_ms);
        round->state.problem = NULL;
        enter(round, UPGRADE_TIDYING);
    }
}

/* Nothing here is needed. The kept standby is linked while the primary has the bundle, or else it is cloned in the end. */
static void step_tidying(struct round *round)
{
    enum { RELEASE, FORGET_ARCHIVE, LINK, TIDY, DONE };
    switch (round->runner->stage++) {
    case RELEASE: call(round, round->all, "release", NULL, BRIEF_MS); return;
    case FORGET_ARCHIVE: job_save(&round->runner->job, ARCHIVE_MEMO, json_null()); return;
    case LINK:
        call(round, upgrade_find_nodes(round->core, &round->state, ROLE_KEPT), "link", NULL, 10 * MINUTE_MS);
        return;
    case TIDY: call(round, round->all, "tidy", NULL, 10 * MINUTE_MS); return;
    default:
        round->runner->stage = DONE;
        round->state.extensions =
            json_object_get(result_of(round, NODE_BIT(round->record->primary)), "extensions");
        round->state.stranded_extensions =
            json_object_get(result_of(round, NODE_BIT(round->record->primary)), "stranded_extensions");
        round->state.needs_statistics = true;
        enter(round, UPGRADE_UPGRADED);
    }
}

/* --- The ways back */

static void ask_to_undo(struct round *round, nodeset nodes)
{
    /* Only the former primary can be wrong to start, and it is asked by itself. */
    const bool is_deposed = nodes == round->primary && round->primary != NODE_BIT(round->record->primary);
    call(round, nodes, "undo",
         json_pack("{s:b, s:b, s:b}", "starts", !is_deposed, "reverts", round->state.has_reverted,
                   "needs_files",
                   nodes == round->primary && round->kept == NO_NODE && round->state.step == UPGRADE_UNDOING),
         10 * MINUTE_MS);
}

static void note_undone(struct round *round)
{
    struct upgrade *upgrade = round->upgrade;
    upgrade->left &= ~upgrade->calls.done;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        upgrade->unsound |=
            json_is_true(json_object_get(upgrade->calls.results[i], "is_unsound")) ? NODE_BIT(i) : 0;
    }
}

/* Returns true while @nodes are being asked. An agent that was killed is back in a moment, but a lost host must not keep the
 * core from failing over. */
static bool undoes(struct round *round, nodeset nodes)
{
    struct upgrade *upgrade = round->upgrade;
    nodes &= upgrade->left;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        nodes &= core_host_is_silent(round->core, i) ? ~NODE_BIT(i) : nodes;
    }
    if (nodes == 0 || (has_failed(round) && round->core->now_ms - upgrade->stage_ms > AGENT_RETURN_MS)) {
        upgrade->stage_ms = round->core->now_ms;
        round->runner->has_result = false;
        round->runner->stage++;
        return false;
    }
    if (has_failed(round)) {
        runner_say(round->runner, "%s", DESCRIBE(&round->runner->job.problem));
        runner_retry_after(round->runner, 200);
    } else {
        ask_to_undo(round, nodes);
    }
    return true;
}

/* Or has had long enough for that. */
static bool is_serving(const struct round *round)
{
    /* A delayed standby streams only when it has replayed the WAL that it has. */
    const nodeset expected = round->all & ~round->upgrade->left & ~round->upgrade->unsound &
                             ~upgrade_find_nodes(round->core, &round->state, ROLE_CLONED);
    bool is = !record_is_recovering(round->record);
    for (uint32_t i = 0; i < round->core->n_slots; i++) {
        struct node_status status;
        core_node_status(round->core, i, &status);
        is &= i == round->record->primary ? status.verdict == VERDICT_UP
                                          : status.streaming || (expected & NODE_BIT(i)) == 0;
    }
    return is || round->core->now_ms - round->upgrade->stage_ms > SETTLE_MS;
}

static void step_undoing(struct round *round)
{
    enum { BEGIN, PRIMARY, STANDBYS, STREAMING, RESUME, RELEASE, DONE };
    struct upgrade *upgrade = round->upgrade;
    struct runner *runner = round->runner;
    const json_t *answer = result_of(round, round->primary);
    if (runner->stage == PRIMARY && has_failed(round) &&
        strcmp(runner->job.problem.code, REASON_UPGRADE_IRREVERSIBLE) == 0) {
        round->state.new_identifier = strtoull(json_text_at(answer, "system_identifier"), NULL, 10);
        enter(round, UPGRADE_PROMOTING);
        return;
    }
    if (runner->stage == BEGIN) {
        runner_say(runner, "%s", owns_pause(round->record) ? "returning to the old release" : "");
        upgrade->left = round->all;
        upgrade->stage_ms = round->core->now_ms;
        runner->stage = owns_pause(round->record) ? PRIMARY : DONE;
    } else if (runner->stage <= STANDBYS && runner->has_result) {
        note_undone(round);
    }
    if ((runner->stage == PRIMARY && undoes(round, round->primary)) ||
        (runner->stage == STANDBYS && undoes(round, round->all & ~round->primary))) {
        return;
    }
    /* The core would replace a primary that no standby has reached yet. */
    if (runner->stage == STREAMING &&
        (((upgrade->left | upgrade->unsound) & round->primary) != 0 || is_serving(round))) {
        upgrade->stage_ms = round->core->now_ms;
        runner->stage++;
    }
    if (runner->stage == RESUME && (sets_drain(round, false) || sets_pause(round, false))) {
        return;
    }
    if (runner->stage == RESUME) {
        runner->stage++;
        /* The core would wait for that standby. The kept one has the last checkpoint, so this loses nothing. */
        if ((upgrade->unsound & round->primary) != 0 && (upgrade->unsound & ~round->primary) != 0 &&
            round->kept != NO_NODE) {
            ask_core(round, compose(round, REQUEST_FAILOVER, round->kept, true, ""));
        }
    } else if (runner->stage == RELEASE && is_serving(round)) {
        runner->stage++;
        call(round, round->all, "release", NULL, BRIEF_MS);
    } else if (runner->stage == DONE && !sets_drain(round, false)) {
        round->state.pending = round->all;
        enter(round, round->state.problem != NULL                           ? UPGRADE_FAILED
                     : round->state.is_dry && round->state.expected_ms != 0 ? UPGRADE_REHEARSED
                                                                            : UPGRADE_CANCELLED);
    }
}

/* Until the primary stops, the new release serves, and a failure changes nothing. */
static void step_reverting(struct round *round)
{
    enum { REVIVE, HOLD, STOP, RECORD, GIVE_UP };
    struct runner *runner = round->runner;
    const struct record *record = round->record;
    if (record->system_identifier == round->state.old_identifier) {
        round->state.has_reverted = true;
        round->state.pending = round->all;
        enter(round, UPGRADE_REVERTED);
        return;
    }
    if (round->kept == NO_NODE || runner->stage == GIVE_UP || (runner->stage == HOLD && has_failed(round))) {
        runner->stage = GIVE_UP;
        if (!sets_pause(round, false)) {
            give_up(round, UPGRADE_UPGRADED, problem_borrow(&round->upgrade->calls.problem));
        }
        return;
    }
    if (sets_pause(round, true) || (runner->stage == RECORD && sets_drain(round, false))) {
        return;
    }
    (void)FAILPOINT(PHRASE("upgrade.revert%u", runner->stage));
    switch (runner->stage < RECORD ? runner->stage++ : RECORD) {
    case REVIVE:
        runner_say(runner, "starting PostgreSQL %u on %s", round->state.from, round->state.kept);
        call(round, NODE_BIT(round->kept), "revive",
             json_pack("{s:I}", "timeline", (json_int_t)find_newest_timeline(round)), 10 * MINUTE_MS);
        return;
    case HOLD:
        call(round, round->all, "hold", NULL, record->settings.pause_deadline_ms * 2 + BRIEF_MS);
        return;
    case STOP: call(round, NODE_BIT(record_acting_primary(record)), "stop", NULL, MINUTE_MS); return;
    default: {
        struct request *request = compose(round, REQUEST_FAILOVER, round->kept, true,
                                          PHRASE("a return to PostgreSQL %u", round->state.from));
        request->restored_identifier = round->state.old_identifier;
        ask_core(round, request);
    }
    }
}

/* --- Afterwards, for as long as it takes a lost host to return */

/* NO_NODE: all that need a clone have that duty. A primary cannot be given it, and stays pending. */
static uint32_t find_unsound(struct round *round)
{
    for (uint32_t i = 0; i < round->core->n_slots; i++) {
        if ((round->upgrade->unsound & NODE_BIT(i)) != 0 && round->record->nodes[i].duty != DUTY_RECLONE) {
            if (i != round->record->primary && !record_is_unsettled(round->record) && !has_failed(round)) {
                return i;
            }
            round->upgrade->left |= NODE_BIT(i);
        }
    }
    return NO_NODE;
}

static void step_cleaning(struct round *round)
{
    enum { UNDO_PRIMARY, UNDO_STANDBYS, QUARANTINE, FINISH, REPLACE, STORE };
    struct upgrade *upgrade = round->upgrade;
    struct runner *runner = round->runner;
    const enum upgrade_step step = round->state.step;
    const nodeset pending = round->state.pending & round->all;
    const bool stays = step == UPGRADE_FINISHED && !round->state.has_reverted;
    if (has_failed(round)) {
        runner_say(runner, "%s", DESCRIBE(&runner->job.problem));
    }
    if (runner->stage == UNDO_PRIMARY) {
        upgrade->left = stays ? 0 : pending;
    } else if (runner->stage <= QUARANTINE) {
        note_undone(round);
        runner->has_result = false;
    }
    if (runner->stage <= UNDO_STANDBYS) {
        ask_to_undo(round,
                    upgrade->left & (runner->stage++ == UNDO_PRIMARY ? round->primary : ~round->primary));
    } else if (runner->stage <= FINISH && find_unsound(round) != NO_NODE) {
        runner->stage = FINISH;
        ask_core(round, compose(round, REQUEST_RECLONE, find_unsound(round), false,
                                "an upgrade was given up there"));
    } else if (runner->stage <= FINISH) {
        /* Until the routes have moved, clients would reach the last primary, which is becoming a standby. */
        if (step == UPGRADE_REVERTED && record_is_recovering(round->record) &&
            !runner_await(runner, MINUTE_MS, "")) {
            return;
        }
        runner->stage = REPLACE;
        call(round, pending & ~upgrade->left, step == UPGRADE_REVERTED ? "release" : "finish", NULL, LONG_MS);
    } else if (runner->stage == REPLACE && stays && round->kept != NO_NODE &&
               (upgrade->calls.done & NODE_BIT(round->kept)) != 0) {
        const struct node *kept = &round->record->nodes[round->kept];
        runner->stage = STORE;
        if (kept->is_kept) {
            (void)sets_drain(round, false);
        } else if (kept->duty !=
                   DUTY_NONE) { /* An operator has ended the drain, and the agent has refused the repair. */
            ask_core(round, compose(round, REQUEST_RECLONE, round->kept, false, "it had the old release"));
        }
    } else {
        const nodeset done =
            upgrade->calls.done & ~(runner->stage == STORE && has_failed(round) ? NODE_BIT(round->kept) : 0);
        runner->stage = UNDO_PRIMARY;
        upgrade->unsound = 0;
        runner_retry_after(runner, BRIEF_MS);
        if ((pending & ~done) != round->state.pending) {
            round->state.pending = pending & ~done;
            enter(round, step);
        }
    }
}

/* --- The operation */

static uint64_t find_mark(const void *self, const struct core *core)
{
    const struct upgrade_state state = upgrade_read(self, core);
    return upgrade_is_running(&state) || state.pending != 0 ? state.serial : 0;
}

static void reset(void *self, bool is_continued)
{
    struct upgrade *upgrade = self;
    (void)is_continued;
    calls_release(&upgrade->calls);
    upgrade->unsound = 0;
    upgrade->has_failed = false;
}

/* True: the upgrade has to be given up, or has got past that point meanwhile. */
static bool is_disturbed(struct round *round)
{
    const struct upgrade_state *state = &round->state;
    const bool is_recorded = round->record->system_identifier != state->old_identifier;
    if (state->step == UPGRADE_UNDOING && is_recorded &&
        state->new_identifier != 0) { /* The entry was on its way. */
        enter(round, UPGRADE_PROMOTING);
        return true;
    }
    if (state->step > UPGRADE_PROMOTING || is_recorded) {
        return false;
    }
    if (round->record->epoch != state->epoch) {
        give_up(round, UPGRADE_UNDOING,
                PROBLEM(.code = "state_changed", .message = "the cluster has had a failover or switchover"));
    } else if (state->term != round->core->term && state->step != UPGRADE_READY) {
        give_up(round, UPGRADE_UNDOING,
                PROBLEM(.code = "leader_changed", .message = "the leading controller changed"));
    } else if (round->upgrade->has_failed || (has_failed(round) && (state->step != UPGRADE_PROMOTING ||
                                                                    !job_may_repeat(&round->runner->job)))) {
        if (!round->upgrade->has_failed) { /* The next stage must not follow if this cannot be stored. */
            round->upgrade->has_failed = true;
            round->upgrade->calls.problem = round->runner->job.problem;
        }
        give_up(round, UPGRADE_UNDOING, problem_borrow(&round->upgrade->calls.problem));
    } else {
        return false;
    }
    return true;
}

static void step(void *self, const struct core *core)
{
    static void (*const steps[UPGRADE_UPGRADED])(struct round * round) = {
        [UPGRADE_CHECKING] = step_checking,     [UPGRADE_READY] = step_ready,
        [UPGRADE_CONVERTING] = step_converting, [UPGRADE_PROMOTING] = step_promoting,
        [UPGRADE_TIDYING] = step_tidying,       [UPGRADE_UNDOING] = step_undoing,
        [UPGRADE_REVERTING] = step_reverting};
    struct upgrade *upgrade = self;
    struct round round = {.upgrade = upgrade,
                          .runner = &upgrade->runner,
                          .core = core,
                          .record = &core->record,
                          .state = upgrade_read(upgrade, core)};
    round.all = upgrade_find_nodes(core, &round.state, NULL);
    round.primary = upgrade_find_nodes(core, &round.state, ROLE_PRIMARY);
    round.kept = *round.state.kept != '\0' ? record_find(&core->record, round.state.kept) : NO_NODE;
    (void)FAILPOINT(PHRASE("upgrade.%s", upgrade_step_names[round.state.step]));
    if (!upgrade_is_running(&round.state)) {
        step_cleaning(&round);
    } else if (!is_disturbed(&round)) {
        steps[round.state.step](&round);
    }
}

const struct operation upgrade_operation = {.mark = find_mark, .reset = reset, .step = step};
