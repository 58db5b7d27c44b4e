/* Carries out the decisions of decide.h, one at a time. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/json_stream.h"
#include "base/log.h"
#include "cluster/agent_protocol.h"
#include "cluster/declaration.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/restart/configure.h"
#include "controller/reconcilers/restart/logins.h"
#include "controller/reconcilers/restart/steps.h"
#include "controller/reconcilers/settings/state.h"

enum {
    RETRY_MS = 1000,
    SLOW_RETRY_MS = 30000,    /* After a refusal. */
    BLAMED_RETRY_MS = 600000, /* Each attempt may lock the node's clients out for a moment. */
    PROOF_DEADLINE_MS = 45000,
};

#define OWN_INITIATIVE "pgregent" /* The operator of a restart that nobody asked for. */

/* One tick. */
struct turn {
    struct settings_state *state;
    const struct core *core;
    const json_t *memo, *trial;
    struct runner *runner;
    struct job *job;
    uint64_t now_ms;
};

static const char *name_of(const struct turn *turn, uint32_t node)
{
    return node == NO_NODE ? NULL : turn->core->record.nodes[node].spec.name;
}

static bool has_code(const struct job *job, const char *code)
{
    return strcmp(job->problem.code, code) == 0;
}

/* --- The memo */

static bool meets_restart(const struct turn *turn)
{
    const struct restart *restart = &turn->core->record.restart;
    return restart->id > json_count_at(turn->trial, "restart_id") &&
           strcmp(restart->operator_name, OWN_INITIATIVE) != 0 &&
           (restart->phase != RESTART_NONE || restart->failure[0] != '\0');
}

static void enter(const struct turn *turn, enum version_state next, uint32_t node, const char *reason)
{
    const int64_t version = memo_version(turn->trial);
    json_t *memo = memo_enter(turn->memo, &(struct transition){.state = next,
                                                               .time_ms = turn->core->wall_ms,
                                                               .restart_id = turn->core->record.restart.id,
                                                               .meets_restart = meets_restart(turn),
                                                               .node = name_of(turn, node),
                                                               .reason = reason});
    if (next == VERSION_ROLLING_BACK) {
        log_warning("settings.failed",
                    "cluster=%s version=%" PRId64 " reason_code=settings_rolled_back msg=\"%s\"",
                    turn->core->cluster, version, reason);
    } else {
        log_info("settings.state", "cluster=%s version=%" PRId64 " state=%s", turn->core->cluster, version,
                 version_state_names[next]);
    }
    (void)FAILPOINT(PHRASE("settings.%s", version_state_names[next]));
    job_save(turn->job, SETTINGS_MEMO, memo);
}

/* NULL: it was not asked for. */
static const char *explain_missed_restart(const struct turn *turn, const struct settings_world *world)
{
    const struct restart *restart = &turn->core->record.restart;
    if (world->state != VERSION_RESTARTING) {
        return json_is_true(json_object_get(turn->trial, "restarts"))
                   ? "the restart could not begin within ten minutes of its time"
                   : NULL;
    }
    if (world->has_restarts) {
        return turn->runner->waits_for;
    }
    return restart->failure[0] != '\0' ? restart->failure
           : restart->is_cancelled     ? "the rolling restart was cancelled"
                                       : "a restart does not put the values in force";
}

static void fail(const struct turn *turn, uint32_t node)
{
    if (node == NO_NODE) {
        enter(turn, VERSION_ROLLING_BACK, node,
              PHRASE("the trial made no progress: %s", turn->runner->waits_for));
        return;
    }
    json_t *said = json_printable(json_text_at(turn->state->nodes[node].said, "reason"));
    enter(turn, VERSION_ROLLING_BACK, node,
          said != NULL ? json_string_value(said) : "its agent has restored the last good files");
    json_decref(said);
}

/* --- Beginning a move */

static const json_t *find_version(const struct turn *turn, const struct settings_move *move)
{
    return move->version == memo_version(turn->trial) ? turn->trial : memo_fallback(turn->memo);
}

static json_t *settings_for(const struct turn *turn, const struct settings_move *move)
{
    return declaration_for_node(json_object_get(find_version(turn, move), "declaration"),
                                name_of(turn, move->node));
}

static void configure(const struct turn *turn, const struct settings_move *move, routine run,
                      const char *action, const char *doing)
{
    configure_prepare(
        turn->job, json_pack("{s:s, s:I, s:o*, s:O*}", "action", action, "version", (json_int_t)move->version,
                             "settings", move->kind == MOVE_TRY ? settings_for(turn, move) : NULL, "restores",
                             json_object_get(find_version(turn, move), "restores")));
    runner_say(turn->runner, "%s %s version %" PRId64, name_of(turn, move->node), doing, move->version);
    job_run(turn->job, run, move->node, move->kind == MOVE_PROVE ? PROOF_DEADLINE_MS : CONFIGURE_DEADLINE_MS,
            false);
}

/* A node whose agent waits for no confirmation is one at which a restart has stopped. Only its logins are in doubt. */
static void prove(const struct turn *turn, const struct settings_world *world,
                  const struct settings_move *move)
{
    struct node_job *work = &turn->state->work;
    const json_t *said = turn->state->nodes[move->node].said;
    json_t *settings = settings_for(turn, move);
    json_decref(work->parameters);
    work->parameters =
        json_text_is(said, "state", "trial") ? json_copy(json_object_get(settings, "parameters")) : NULL;
    json_decref(settings);
    for (enum limit limit = 0; limit < LIMIT_NR; limit++) {
        if (json_object_get(json_object_get(said, "held"), limit_names[limit]) != NULL) {
            (void)json_object_del(work->parameters, limit_names[limit]);
        }
    }
    work->must_stream = move->node != world->primary && !world->nodes[move->node].is_delayed;
    work->notes.needs_probe =
        json_object_get(json_object_get(turn->trial, "probed"), name_of(turn, move->node)) != NULL;
    configure(turn, move, run_prove_settings, "confirm", "has to admit logins with");
}

static void refresh(const struct turn *turn, const struct settings_move *move)
{
    configure_prepare(turn->job, json_pack("{s:s, s:b}", "action", "refresh", "renews",
                                           memo_trial_reach(turn->memo) == REACH_POOLED_SESSIONS));
    runner_say(turn->runner, "%s updates its PgBouncer", name_of(turn, move->node));
    job_run(turn->job, run_agent_call, move->node, CONFIGURE_DEADLINE_MS, false);
}

/* A PgBouncer that lags is no reason to take a version from the servers, least of all a rule that keeps somebody out. */
static void advance(const struct turn *turn, const struct settings_world *world, enum version_state next)
{
    const char *missed = next == VERSION_RESTART_PENDING ? explain_missed_restart(turn, world) : NULL;
    for (uint32_t i = 0; world->state == VERSION_TRYING && missed == NULL && i < NODES_MAX; i++) {
        const struct node_notes *notes = &turn->state->nodes[i];
        if (notes->refreshed_version == memo_version(turn->trial) && *notes->refresh_failure != '\0') {
            enter(turn, next, i, notes->refresh_failure);
            return;
        }
    }
    enter(turn, next, NO_NODE, missed);
}

/* Only for a standby that cannot replay otherwise. */
static bool restarts_unasked(const struct turn *turn)
{
    return turn->trial == NULL || memo_state(turn->trial) == VERSION_RESTART_PENDING ||
           memo_state(turn->trial) == VERSION_SCHEDULED;
}

static void request_restart(const struct turn *turn, const struct settings_move *move)
{
    struct request *request =
        job_new_request(turn->job, REQUEST_RESTART,
                        restarts_unasked(turn) ? OWN_INITIATIVE : json_text_at(turn->trial, "operator"));
    request->pending_only = true;
    request->cancels = move->kind == MOVE_CANCEL_RESTART;
    (void)snprintf(request->node, sizeof request->node, "%s",
                   move->node == NO_NODE ? "" : name_of(turn, move->node));
    job_request(turn->job, request);
}

static const char *explain_suspension(const struct record *record)
{
    if (record->paused) {
        return "the cluster is paused";
    }
    return record_is_unsettled(record) && record->recovery.kind == RECOVERY_SWITCHOVER
               ? "the primary is being restarted or switched over"
               : "the cluster has no working primary at the moment";
}

static void begin(const struct turn *turn, const struct settings_world *world,
                  const struct settings_move *move)
{
    struct settings_state *state = turn->state;
    state->move = *move;
    state->epoch = turn->core->record.epoch;
    switch (move->kind) {
    case MOVE_NONE:
        turn->runner->since_ms = turn->core->now_ms;
        runner_say(turn->runner, "%s", world->is_suspended ? explain_suspension(&turn->core->record) : "");
        return;
    case MOVE_WAIT:
        if (move->why != NULL) {
            runner_say(turn->runner, "%s %s", name_of(turn, move->node), move->why);
        }
        return;
    case MOVE_TRY: configure(turn, move, run_agent_call, "try", "tries"); return;
    case MOVE_PROVE: prove(turn, world, move); return;
    case MOVE_CONFIRM: configure(turn, move, run_agent_call, "confirm", "keeps"); return;
    case MOVE_REVERT: configure(turn, move, run_agent_call, "revert", "takes back"); return;
    case MOVE_REFRESH: refresh(turn, move); return;
    case MOVE_SURVEY:
        state->surveyed_ms = 0;
        state->surveyed_view = world_view(turn->core);
        state->work.notes.nodes = world_surveyed_nodes(turn->core);
        job_run(turn->job, run_survey_restart, NO_NODE, CONFIGURE_DEADLINE_MS, false);
        return;
    case MOVE_RESTART:
    case MOVE_CANCEL_RESTART: request_restart(turn, move); return;
    case MOVE_ENTER: advance(turn, world, move->state); return;
    case MOVE_FAIL: fail(turn, move->node); return;
    }
}

/* --- Its result */

static bool goes_forward(const struct turn *turn)
{
    return turn->trial != NULL && memo_state(turn->trial) != VERSION_ROLLING_BACK;
}

/* After a failover, the node's trouble may have had that cause. */
static bool has_disproved_trial(const struct turn *turn, const struct settings_move *move)
{
    const struct job *job = turn->job;
    if (job->code == ERR_OK || !goes_forward(turn) || move->version != memo_version(turn->trial) ||
        turn->state->epoch != turn->core->record.epoch || world_is_suspended(turn->core)) {
        return false;
    }
    if (move->kind == MOVE_PROVE) {
        return logins_were_refused(job) || has_code(job, REASON_SETTING_NOT_IN_FORCE);
    }
    /* What a node that joins later does not permit is that node's problem. */
    return move->kind == MOVE_TRY && memo_state(turn->trial) == VERSION_TRYING &&
           (has_code(job, SETTINGS_NOT_PERMITTED) || has_code(job, SETTINGS_REJECTED) ||
            has_code(job, SETTINGS_ROLLED_BACK));
}

static void rest(const struct turn *turn, struct node_notes *notes, uint64_t pause_ms)
{
    notes->rests_until_ms = turn->now_ms + pause_ms;
    notes->is_refusing = pause_ms > RETRY_MS;
}

static void note_success(const struct turn *turn, const struct settings_move *move, struct node_notes *notes)
{
    const bool is_repeated = move->kind != MOVE_REVERT && notes->proven_version == move->version;

    if (move->kind == MOVE_TRY) {
        (void)FAILPOINT("settings.tried");
        return;
    }
    (void)FAILPOINT(move->kind == MOVE_REVERT ? "settings.reverted" : "settings.confirmed");
    if (move->kind == MOVE_PROVE && turn->state->work.parameters == NULL) {
        turn->state->proven_restart_id = turn->core->record.restart.id;
    } else if (is_repeated || (move->kind == MOVE_REVERT && memo_version(notes->said) == move->version)) {
        rest(turn, notes, RETRY_MS); /* That was no progress. */
    } else {
        turn->runner->since_ms = turn->core->now_ms;
        log_info("settings.node", "cluster=%s node=%s version=%" PRId64, turn->core->cluster, notes->name,
                 memo_version(notes->said));
    }
    notes->proven_version = move->kind == MOVE_REVERT ? 0 : move->version;
}

static void end_call(const struct turn *turn, const struct settings_move *move)
{
    struct job *job = turn->job;
    struct node_notes *notes = &turn->state->nodes[move->node];
    json_t *said = json_object_get(job->result, "settings");
    notes->changed_ms = turn->now_ms;
    notes->trouble = job->problem;
    turn->state->surveyed_ms = 0;
    if (json_is_object(said)) {
        json_decref(notes->said);
        notes->said = json_incref(said);
        notes->said_ms = turn->now_ms;
    }
    if (job->code == ERR_OK) {
        note_success(turn, move, notes);
    } else if (has_disproved_trial(turn, move)) {
        notes->trouble = (struct kept_problem){0};
        if (configure_blames(notes->said, move->version)) {
            fail(turn, move->node);
        } else {
            enter(turn, VERSION_ROLLING_BACK, move->node, DESCRIBE(&job->problem));
        }
    } else {
        /* A node that has just joined has the stamp of its source for a moment. */
        const bool is_refused = job->code == ERR_REFUSED && move->kind == MOVE_TRY &&
                                !has_code(job, REASON_WRONG_SERVER) &&
                                !(goes_forward(turn) && memo_state(turn->trial) == VERSION_TRYING &&
                                  move->version == memo_version(turn->trial));
        runner_say(turn->runner, "%s", DESCRIBE(&job->problem));
        rest(turn, notes,
             !is_refused                           ? RETRY_MS
             : has_code(job, SETTINGS_ROLLED_BACK) ? BLAMED_RETRY_MS
                                                   : SLOW_RETRY_MS);
    }
}

/* A failover holds the poolers, so it is tried again afterwards. An agent of release 0.3.0 does not know the action. */
static void end_refresh(const struct turn *turn, const struct settings_move *move)
{
    struct node_notes *notes = &turn->state->nodes[move->node];
    const bool has_failed = turn->job->code != ERR_OK && !has_code(turn->job, "request_invalid");
    if (!has_failed || (turn->state->epoch == turn->core->record.epoch && !world_is_suspended(turn->core))) {
        notes->refreshed_version = move->version;
    }
    (void)text_format(notes->refresh_failure, sizeof notes->refresh_failure, "%s",
                      has_failed ? DESCRIBE(&turn->job->problem) : "");
    turn->runner->since_ms = turn->core->now_ms;
}

static void end_restart_request(const struct turn *turn, const struct settings_move *move)
{
    const struct job *job = turn->job;
    const uint32_t subject = record_find(&turn->core->record, job->problem.subject);
    if (job->code == ERR_OK) {
        (void)FAILPOINT("settings.requested");
    } else if (goes_forward(turn) && has_code(job, REASON_SERVER_WOULD_NOT_START)) {
        enter(turn, VERSION_ROLLING_BACK, job->problem.subject[0] == '\0' ? NO_NODE : subject,
              DESCRIBE(&job->problem));
    } else {
        runner_say(turn->runner, "%s", EXPLAIN(job));
    }
    if (restarts_unasked(turn) && move->node != NO_NODE) {
        struct node_notes *notes = &turn->state->nodes[move->node];
        notes->restarted_version = job->code == ERR_OK ? memo_version(notes->said) : 0;
        rest(turn, notes, SLOW_RETRY_MS);
    }
    turn->state->surveyed_ms = 0;
    runner_retry_after(turn->runner, RETRY_MS);
}

static void end(const struct turn *turn)
{
    struct settings_state *state = turn->state;
    const struct settings_move move = state->move;
    if (move.kind == MOVE_RESTART || move.kind == MOVE_CANCEL_RESTART) {
        end_restart_request(turn, &move);
    } else if (move.kind == MOVE_REFRESH) {
        end_refresh(turn, &move);
    } else if (move.kind != MOVE_SURVEY) {
        end_call(turn, &move);
    } else if (turn->job->code != ERR_OK) {
        runner_say(turn->runner, "%s", DESCRIBE(&turn->job->problem));
        runner_retry_after(turn->runner, RETRY_MS);
    } else {
        state->surveyed_ms = turn->now_ms;
    }
}

/* A node that could not start with the good version is not given it again at once. */
static void spare_blaming_nodes(const struct turn *turn)
{
    const int64_t version = memo_version(memo_fallback(turn->memo));
    for (uint32_t i = 0; i < NODES_MAX && turn->trial == NULL; i++) {
        struct node_notes *notes = &turn->state->nodes[i];
        if (notes->trouble.code[0] == '\0' && notes->said_ms >= notes->changed_ms &&
            configure_blames(notes->said, version)) {
            json_t *reason = json_printable(json_text_at(notes->said, "reason"));
            problem_keep(&notes->trouble,
                         PROBLEM(.code = SETTINGS_ROLLED_BACK, .message = json_string_value(reason)));
            json_decref(reason);
            rest(turn, notes, BLAMED_RETRY_MS);
        }
    }
}

/* One mark for all versions: what is known of the nodes outlasts each. */
static uint64_t find_mark(const void *self, const struct core *core)
{
    const struct settings_state *state = self;
    return settings_memo(state, core) != NULL && config_has_agents(state->host->config, core->cluster);
}

static void reset(void *self, bool is_continued)
{
    struct settings_state *state = self;
    (void)is_continued;
    world_forget(state);
    json_decref(state->work.parameters);
    state->work.parameters = NULL;
}

static void watch(void *self, const struct core *core)
{
    world_listen(self, core);
}

static void step(void *self, const struct core *core)
{
    struct settings_state *state = self;
    const json_t *memo = settings_memo(state, core);
    const struct turn turn = {.state = state,
                              .core = core,
                              .memo = memo,
                              .trial = memo_trial(memo),
                              .runner = &state->runner,
                              .job = &state->runner.job,
                              .now_ms = uv_now(state->host->loop)};
    struct settings_world world;
    if (turn.runner->has_result) {
        end(&turn);
        return;
    }
    spare_blaming_nodes(&turn);
    world_describe(state, core, &world);
    const struct settings_move move = settings_decide(&world);
    begin(&turn, &world, &move);
}

const struct operation rollout_operation = {.mark = find_mark, .reset = reset, .watch = watch, .step = step};
