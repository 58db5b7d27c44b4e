/* Takes the cluster back to a point in time (R17).
 *
 *   copying     One node restores a backup beside its own data. The cluster serves as before.
 *   ready       The operator looks at the copy. With `--beside` it ends here.
 *   stopping    The cluster is paused, and the primary shuts down and archives its last WAL.
 *   installing  The node replaces its data by the copy. Then one entry makes it the only sound node.
 *   promoting   The core makes it the primary, redirects the clients, and has the other nodes cloned.
 *
 * Until that entry, `undoing` leads back to the old cluster. A restore in place begins with `stopping`, because the standbys
 * give up their data for the copies. The old primary's data stays until that entry. */
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/log.h"
#include "base/passfile.h"
#include "base/scram.h"
#include "cluster/passwords.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/backups/internal.h"
#include "controller/reconcilers/restart/steps.h"

enum { STOP_MS = 3 * MINUTE_MS, INSTALL_MS = 30 * MINUTE_MS, RETRY_MS = 2000, ATTEMPTS_MAX = 5 };

/* One step. */
struct round {
    struct backups *backups;
    struct runner *runner;
    const struct core *core;
    struct restore_state state; /* A step changes it before enter(). */
    uint32_t node;
    const char *name;
};

void restore_save(struct job *job, struct restore_state next, enum restore_step step)
{
    const bool is_over = step == RESTORING_FINISHED || step == RESTORING_FAILED;
    const bool is_preparing = !next.in_place && (step == RESTORING_COPYING || step == RESTORING_READY);
    if (next.step != step) {
        log_info("restore.step", "cluster=%s node=%s state=%s msg=\"the restore to %s is %s\"",
                 job->core->cluster, next.node, restore_step_names[step], next.plan.to,
                 restore_step_names[step]);
    }
    next.serial = backups_next_serial(next.serial, job->core);
    next.step = step;
    next.is_under_way = !is_over && !next.beside;
    next.is_replacing = !is_over && !is_preparing;
    json_t *memo = fields_encode(&restore_state_schema, &next);
    job_save(job, RESTORE_MEMO, json_deep_copy(memo));
    json_decref(memo);
}

static void enter(struct round *round, enum restore_step step)
{
    restore_save(&round->runner->job, round->state, step);
}

static void give_up(struct round *round, enum restore_step step, struct problem problem)
{
    struct kept_problem kept;
    round->state.problem = problem_encode(backups_blame(problem, round->name, &kept));
    enter(round, step);
    json_decref(round->state.problem);
}

/* Returns true if the last job has failed. It is then tried again after a pause. */
static bool retries(struct round *round)
{
    struct runner *runner = round->runner;
    if (!runner->has_result || runner->job.code == ERR_OK) {
        return false;
    }
    runner->failures++;
    runner_say(runner, "%s: %s", round->name, EXPLAIN(&runner->job));
    runner_retry_after(runner, RETRY_MS);
    return true;
}

/* A staging cluster keeps its own. */
static uint64_t find_identifier(const struct restore_state *state, const struct record *record)
{
    return state->staging ? record->system_identifier : strtoull(state->plan.system_identifier, NULL, 10);
}

static void ask_core(struct round *round, enum request_kind kind, const char *text)
{
    const struct record *record = &round->core->record;
    struct request *request = job_new_request(&round->runner->job, kind, round->state.operator_name);
    (void)text_format(request->text, sizeof request->text, "%s", text);
    if (kind == REQUEST_FAILOVER || kind == REQUEST_RECLONE) {
        (void)text_format(request->node, sizeof request->node, "%s", round->name);
    }
    if (kind == REQUEST_FAILOVER) {
        request->flag = true;
        request->committed_epoch = record->committed_epoch;
        request->restored_identifier = find_identifier(&round->state, record);
    }
    round->backups->is_asking = true;
    job_request(&round->runner->job, request);
    round->backups->is_asking = false;
}

static bool owns_pause(const struct record *record)
{
    return record->paused && strcmp(record->pause_reason, RESTORE_PAUSE_REASON) == 0;
}

/* --- The copy */

/* An agent gets only the verifier of the controllers' role. NULL: the cluster was set up by hand. */
static json_t *find_verifier(const struct round *round)
{
    const struct settings *settings = &round->core->record.settings;
    struct passfile passfile;
    char verifier[SCRAM_TEXT_SIZE];
    return strcmp(settings->replication_user, INIT_REPLICATION_ROLE) == 0 &&
                   passfile_load(round->backups->host->config->postgres_passfile, INIT_CONTROLLER_ROLE,
                                 &passfile, NULL) == ERR_OK
               ? json_string(scram_format(passfile.password, passfile.password, verifier))
               : NULL;
}

/* The leader stores what the copy has learned of its own repository first. */
static void fail_copy(struct round *round, const json_t *damage, struct problem problem)
{
    const json_t *policy = backups_memo(round->backups, round->core, BACKUPS_MEMO);
    if (damage != NULL && backups_is_own_repository(round->backups, round->core, round->state.shown) &&
        json_count_at(policy, "damage_of") != round->state.id) {
        json_t *next = backups_revise(policy, round->core);
        json_put_number(next, "damage_of", round->state.id);
        schedule_note_damage(next, damage);
        job_save(&round->runner->job, BACKUPS_MEMO, next);
    } else {
        give_up(round, round->state.in_place ? RESTORING_UNDOING : RESTORING_FAILED, problem);
    }
}

/* Returns true if the copy is complete and its server runs. */
static bool attend_copy(struct round *round)
{
    struct runner *runner = round->runner;
    const json_t *task =
        backups_find_task(round->backups, round->core, round->node, SLOT_COPY, round->state.id);
    if (runner->has_result && runner->job.code == ERR_REFUSED) {
        fail_copy(round, NULL, problem_borrow(&runner->job.problem));
    } else if (runner->has_result &&
               followers_note_surrender(round->backups, runner, &round->state, round->node)) {
        runner_say(runner, "%s", "");
    } else if (runner->has_result) {
        runner_say(runner, "%s", runner->job.code == ERR_OK ? "" : EXPLAIN(&runner->job));
        runner->failures += runner->job.code == ERR_OK;
        runner_retry_after(runner, HEARD_WITHIN_MS);
    } else if (backups_ask_agent(round->backups, round->core, round->node) == NULL) {
        runner_say(runner, "the agent of %s does not answer", round->name);
    } else if (json_text_is(task, "state", "failed")) {
        fail_copy(round, json_object_get(task, "damage"), problem_decode(json_object_get(task, "problem")));
    } else if (task != NULL && !json_text_is(task, "state", "interrupted")) {
        runner_say(runner, "%s", "");
        runner->failures = json_text_is(task, "state", "done") ? 0 : runner->failures;
        return json_text_is(task, "state", "done");
    } else if (runner->failures >= ATTEMPTS_MAX) {
        fail_copy(round, NULL,
                  PROBLEM(.code = "restore_failed", .message = "the copy was interrupted several times",
                          .hint = "See the log of pgregent-agent there."));
    } else {
        followers_start_copy(round->backups, runner, &round->state, round->node,
                             json_pack("{s:o*}", "verifier", find_verifier(round)));
    }
    return false;
}

static void step_copying(struct round *round)
{
    if (attend_copy(round)) {
        const json_t *task =
            backups_find_task(round->backups, round->core, round->node, SLOT_COPY, round->state.id);
        fields_read(&restore_copy_schema, json_object_get(task, "result"), &round->state.copy);
        round->state.has_copy = true;
        round->state.ready_ms = round->core->wall_ms;
        enter(round, RESTORING_READY);
    }
}

static void step_ready(struct round *round)
{
    struct kept_problem why;
    if (!attend_copy(round) || !round->state.confirmed) {
        return;
    }
    const uint32_t awaited = followers_find_awaited(round->backups, round->core, &round->state);
    if (conflicts_find(round->backups->host, round->core, INTENT_RESTORE, &why)) {
        runner_say(round->runner, "%s", why.message);
    } else if (awaited != NO_NODE) {
        runner_say(round->runner, "%s is making its own copy, to follow as a standby",
                   backups_node_name(round->core, awaited));
    } else {
        enter(round, RESTORING_STOPPING);
    }
}

/* --- Replacing the cluster's data */

/* A promotion since the copy began may have given the archive another timeline of the copy's number. */
static bool is_copy_outdated(const struct round *round)
{
    const struct record *record = &round->core->record;
    const uint32_t newest = record->n_timelines == 0 ? 0 : record->timelines[record->n_timelines - 1].number;
    return round->state.has_copy && find_identifier(&round->state, record) == record->system_identifier &&
           round->state.copy.timeline <= newest + (record->recovery.step == STEP_PROMOTING) &&
           record->epoch != round->state.epoch;
}

/* For a primary that cannot tell. Each commit that it has acknowledged is on a standby. */
static uint64_t find_received(const struct core *core)
{
    uint64_t lsn = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        struct node_status status;
        core_node_status(core, i, &status);
        const struct observation *seen = status.latest != NULL ? &status.latest->observation : NULL;
        if (seen != NULL && seen->in_recovery && seen->position.timeline == core->record.timeline &&
            core->record.nodes[i].duty == DUTY_NONE && seen->receive_lsn > lsn) {
            lsn = seen->receive_lsn;
        }
    }
    return lsn;
}

static void end_stopping(struct round *round, uint64_t final_lsn)
{
    const struct record *record = &round->core->record;
    round->state.epoch = record->epoch;
    if (find_identifier(&round->state, record) == record->system_identifier && record->timeline != 0) {
        round->state.former_timeline = record->timeline;
        round->state.former_end = final_lsn != 0 ? final_lsn : find_received(round->core);
    }
    enter(round, round->state.has_copy ? RESTORING_INSTALLING : RESTORING_COPYING);
}

static void step_stopping(struct round *round)
{
    enum { STOP, FORGET_ARCHIVE, FIND_END, DONE };
    const struct record *record = &round->core->record;
    struct runner *runner = round->runner;
    struct node_status primary;
    core_node_status(round->core, record->primary, &primary);
    if (runner->stage == STOP && retries(round)) {
        return;
    }
    if (is_copy_outdated(round) && owns_pause(record)) {
        ask_core(round, REQUEST_RESUME, "");
    } else if (is_copy_outdated(round)) {
        round->state.id = round->state.serial + 1;
        round->state.epoch = record->epoch;
        enter(round, RESTORING_COPYING);
    } else if (!record->paused || record->pause_for_ms != 0) {
        ask_core(round, REQUEST_PAUSE, RESTORE_PAUSE_REASON);
    } else if (runner->stage == STOP) { /* If it cannot be stopped, the core fences it. */
        runner->stage++;
        if (primary.verdict == VERDICT_UP) {
            runner_say(runner, "stopping the primary %s", backups_node_name(round->core, record->primary));
            job_run(&runner->job, run_stop_node, record->primary, STOP_MS, true);
        }
    } else if (runner->stage == FORGET_ARCHIVE) { /* Its progress is that of the abandoned WAL. */
        runner->stage++;
        (void)FAILPOINT("restore.stopped");
        job_save(&runner->job, ARCHIVE_MEMO, json_null());
    } else if (runner->stage == FIND_END &&
               backups_ask_agent(round->backups, round->core, record->primary) != NULL) {
        runner->stage++;
        backups_call(round->backups, runner, record->primary, NULL, "final", NULL, MARK_MS);
    } else {
        end_stopping(round, runner->stage == DONE ? json_count_at(runner->job.result, "lsn") : 0);
    }
}

static void step_installing(struct round *round)
{
    enum { INSTALL, INSTALLED, RECORD };
    struct runner *runner = round->runner;
    const struct record *record = &round->core->record;
    const bool has_succeeded = runner->has_result && runner->job.code == ERR_OK;
    if (record->epoch != round->state.epoch) { /* Nothing else begins an epoch during the pause. */
        (void)FAILPOINT("restore.recorded");
        enter(round, RESTORING_PROMOTING);
    } else if (runner->stage == INSTALLED && !has_succeeded) {
        runner->stage = INSTALL;
        if (strcmp(runner->job.problem.code, "restore_failed") == 0) {
            give_up(round, RESTORING_UNDOING, problem_borrow(&runner->job.problem));
        } else {
            (void)retries(round);
        }
    } else if (runner->stage == INSTALL) {
        runner->stage = INSTALLED;
        runner_say(runner, "%s", runner->failures == 0 ? "" : PHRASE("%s", runner->waits_for));
        backups_call(round->backups, runner, round->node,
                     backups_memo(round->backups, round->core, RESTORE_MEMO), AGENT_RESTORE,
                     json_pack("{s:I, s:b, s:O*}", "id", (json_int_t)round->state.id, "staging",
                               round->state.staging, "branch",
                               json_object_get(round->state.plan.era, "home")),
                     INSTALL_MS);
    } else if (!retries(round)) {
        const unsigned former = round->state.former_timeline;
        runner->stage = RECORD;
        (void)FAILPOINT("restore.installed");
        ask_core(round, REQUEST_FAILOVER,
                 PHRASE("a restore%s to %s", former == 0 ? "" : PHRASE(" from timeline %u", former),
                        round->state.plan.to));
    }
}

static void step_promoting(struct round *round)
{
    const struct core *core = round->core;
    const struct record *record = &core->record;
    const json_t *policy = backups_memo(round->backups, core, BACKUPS_MEMO);
    const bool is_staging = round->state.staging;
    if (json_count_at(policy, "restored") != round->state.id && (!is_staging || policy != NULL)) {
        json_t *next = schedule_adopt(
            policy, is_staging ? policy : backups_memo(round->backups, core, RESTORE_MEMO), core);
        if (!is_staging) {
            branch_note(next, json_text_at(round->state.plan.era, "home"));
        }
        json_put_number(next, "restored", round->state.id);
        json_put_number(next, "restored_ms", (uint64_t)core->wall_ms);
        (void)json_object_del(next, "task");
        (void)json_object_del(next, "proof_task");
        schedule_want(next, "backup");
        schedule_want(next, "full");
        job_save(&round->runner->job, BACKUPS_MEMO, next);
    } else if (record_is_recovering(record) &&
               (record_is_unsettled(record) || core->now_ms - core->step_since_ms < MINUTE_MS)) {
        runner_say(round->runner, "%s", core_reason(core).message);
    } else {
        bool is_restored = record->recovery.restores;
        for (unsigned i = 0; i < record->n_history; i++) {
            is_restored |= record->history[i].restores && record->history[i].epoch > round->state.epoch;
        }
        if (is_restored && policy != NULL && !timelines_are_noted(core, policy)) { /* That needs this memo. */
            runner_say(round->runner, "%s", "");
        } else if (is_restored) {
            enter(round, RESTORING_FINISHED);
        } else {
            give_up(round, RESTORING_FAILED,
                    PROBLEM(.code = "restore_failed",
                            .message = "an operator has made another node the primary"));
        }
    }
}

/* The node may hold the restored data by now, and after a restore in place no follower has its own. */
static uint32_t find_unsound(const struct round *round)
{
    const struct record *record = &round->core->record;
    const nodeset followers = round->state.in_place ? followers_find(round->core, &round->state) : 0;
    for (uint32_t i = 0; i < round->core->n_slots; i++) {
        if ((i == round->node || (followers & NODE_BIT(i)) != 0) && i != record->primary &&
            record->nodes[i].duty != DUTY_RECLONE) {
            return i;
        }
    }
    return NO_NODE;
}

static void step_undoing(struct round *round)
{
    enum { QUARANTINE, START, RESUME };
    const struct record *record = &round->core->record;
    struct runner *runner = round->runner;
    if (record->epoch != round->state.epoch && record->recovery.restores) {
        enter(round, RESTORING_PROMOTING); /* The entry was on its way. */
    } else if (runner->stage == QUARANTINE && find_unsound(round) != NO_NODE &&
               !record_is_unsettled(record)) {
        round->name = backups_node_name(round->core, find_unsound(round));
        if (!retries(round)) {
            ask_core(round, REQUEST_RECLONE, "a restore was given up there");
        }
    } else if (runner->stage < RESUME) {
        runner->stage = RESUME;
        runner_say(runner, "starting the primary %s", backups_node_name(round->core, record->primary));
        job_run(&runner->job, run_start_node, record->primary, STOP_MS, false);
    } else if (owns_pause(record)) {
        ask_core(round, REQUEST_RESUME, "");
    } else if (round->state.problem != NULL) {
        enter(round, RESTORING_FAILED);
    } else {
        job_save(&runner->job, RESTORE_MEMO, json_null());
    }
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    const struct restore_state state = backups_restore(self, core);
    return state.step == RESTORING_FINISHED || state.step == RESTORING_FAILED ? 0 : state.serial;
}

static void step(void *self, const struct core *core)
{
    static void (*const steps[RESTORING_FAILED + 1])(struct round * round) = {
        [RESTORING_COPYING] = step_copying,     [RESTORING_READY] = step_ready,
        [RESTORING_STOPPING] = step_stopping,   [RESTORING_INSTALLING] = step_installing,
        [RESTORING_PROMOTING] = step_promoting, [RESTORING_UNDOING] = step_undoing};
    struct backups *backups = self;
    struct round round = {.backups = backups,
                          .runner = &backups->restore,
                          .core = core,
                          .state = backups_restore(backups, core)};
    round.name = round.state.node;
    round.node = record_find(&core->record, round.name);
    if (round.node == NO_NODE && round.state.step != RESTORING_UNDOING &&
        round.state.step != RESTORING_PROMOTING) {
        give_up(&round, round.state.is_replacing ? RESTORING_UNDOING : RESTORING_FAILED,
                PROBLEM(.code = "restore_failed", .message = "the node was removed from the cluster"));
    } else if (steps[round.state.step] != NULL) {
        (void)FAILPOINT(PHRASE("restore.%s", restore_step_names[round.state.step]));
        steps[round.state.step](&round);
    }
}

const struct operation restore_operation = {.mark = find_mark, .step = step};
