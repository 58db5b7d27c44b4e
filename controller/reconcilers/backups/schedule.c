/* Runs backups, test restores and surveys, each in a lane of its own. A task is stored before it starts, so the next
 * leader finds it on its node, and none is started twice. */
#include <string.h>

#include "base/fields.h"
#include "base/log.h"
#include "base/names.h"
#include "controller/reconcilers/archive/progress.h"
#include "controller/reconcilers/backups/internal.h"

enum {
    SILENCE_MS = 30000, /* After which an agent's task counts as interrupted. */
    ATTEMPTS_MAX = 4,
    CATCH_UP_MS = 30000, /* In which a new primary archives what the old one has left. */
    IDLE_MS = 1000,
    DEFAULT_AT_MS = 2 * HOUR_MS,
    KEEP_ALL_MS = 7 * DAY_MS, /* After a restore, whose target may prove to be the wrong one. */
};

void schedule_want(json_t *memo, const char *kind)
{
    if (json_object_get(memo, "wanted") == NULL) {
        (void)json_object_set_new(memo, "wanted", json_object());
    }
    (void)json_object_set(json_object_get(memo, "wanted"), kind, json_object_get(memo, "serial"));
}

json_t *schedule_adopt(const json_t *memo, const json_t *holder, const struct core *core)
{
    const json_t *old = json_object_get(memo, "shown"), *new = json_object_get(holder, "shown");
    json_t *next = backups_revise(memo, core);
    if (!json_text_is(old, "location", json_text_at(new, "location")) ||
        !json_text_is(old, "stanza", json_text_at(new, "stanza"))) {
        for (const char *const *key = ARGUMENTS("catalog", "task", "proof_task", "survey_task", "last",
                                                "proven", "wanted", "damaged", "expiry");
             *key != NULL; key++) {
            (void)json_object_del(next, *key);
        }
        json_put_number(next, "set_up_ms", (uint64_t)core->wall_ms);
    }
    for (const char *const *key = ARGUMENTS("repository", "source", "shown"); *key != NULL; key++) {
        (void)json_object_set_new(next, *key, json_deep_copy(json_object_get(holder, *key)));
    }
    (void)json_object_update_missing_new(next, json_pack("{s:i, s:i, s:i, s:i}", "every_ms", DAY_MS, "at_ms",
                                                         DEFAULT_AT_MS, "full_every_ms", 7 * DAY_MS,
                                                         "prove_every_ms", 7 * DAY_MS));
    schedule_want(next, "survey");
    return next;
}

/* --- The nodes */

static bool has_bad_page(const struct backups *backups, const struct core *core, uint32_t node)
{
    return json_object_get(backups_ask_agent(backups, core, node), "bad_page") != NULL;
}

/* For a backup: a standby without a bad page, or else such a primary. NO_NODE: there is neither. */
static uint32_t choose_sound_node(const struct backups *backups, const struct core *core, const json_t *memo)
{
    const json_t *last = json_object_get(memo, "last");
    const uint32_t primary = core->record.primary,
                   former = record_find(&core->record, json_text_at(json_object_get(last, "backup"), "node"));
    nodeset nodes = backups_find_users(backups, core, memo);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        nodes &= has_bad_page(backups, core, i) ? ~NODE_BIT(i) : nodes;
    }
    /* Without checksums, only a test restore notices that a node's files are damaged. */
    const bool is_suspect =
        former != NO_NODE && json_text_is(json_object_get(json_object_get(last, "proof"), "problem"),
                                          "reason_code", "backup_damaged");
    const uint32_t standby = backups_choose_standby(core, is_suspect ? nodes & ~NODE_BIT(former) : nodes);
    return standby != NO_NODE ? standby : (nodes & NODE_BIT(primary)) != 0 ? primary : NO_NODE;
}

/* --- The end of a task */

static const char *name_attempts(const json_t *task)
{
    return json_text_is(task, "kind", "backup")  ? "attempts"
           : json_text_is(task, "kind", "proof") ? "proof_attempts"
                                                 : "survey_attempts";
}

static void note_last(json_t *next, const json_t *task, const char *kind, const json_t *problem,
                      const struct core *core)
{
    if (json_object_get(next, "last") == NULL) {
        (void)json_object_set_new(next, "last", json_object());
    }
    json_t *last = json_object_get(next, "last");
    /* A backup ends with a survey, and may have begun before the last one. Clients wait for the id to grow. */
    const uint64_t id = json_count_at(task, "id"), former = json_count_at(json_object_get(last, kind), "id");
    (void)json_object_set_new(
        last, kind,
        json_pack("{s:I, s:I, s:s, s:I, s:o*, s:O*, s:b}", "id", (json_int_t)(id > former ? id : former),
                  "time_ms", (json_int_t)core->wall_ms, "node", json_text_at(task, "node"), "epoch",
                  (json_int_t)json_count_at(task, "epoch"), "problem", json_deep_copy(problem), "remark",
                  strcmp(kind, "backup") == 0 ? json_object_get(next, "remark") : NULL, "has_failed_before",
                  json_text_is(json_object_get(json_object_get(last, kind), "problem"), "reason_code",
                               json_text_at(problem, "reason_code"))));
}

static void satisfy(json_t *next, const json_t *task, const char *wish)
{
    json_t *wanted = json_object_get(next, "wanted");
    if (json_count_at(wanted, wish) <= json_count_at(task, "id")) {
        (void)json_object_del(wanted, wish);
    }
}

static void note_proof(json_t *next, const json_t *task, const json_t *there, const json_t *problem,
                       const struct core *core)
{
    const bool is_damage = json_text_is(problem, "reason_code", "backup_damaged");
    if (problem == NULL) {
        (void)json_object_set_new(
            next, "proven",
            json_pack("{s:I, s:I, s:s, s:s, s:I}", "time_ms", (json_int_t)core->wall_ms, "target_ms",
                      (json_int_t)json_count_at(task, "target_ms"), "backup",
                      json_text_at(json_object_get(there, "result"), "backup"), "node",
                      json_text_at(task, "node"), "restored", (json_int_t)json_count_at(next, "restored")));
    } else if (is_damage) {
        (void)json_object_set_new(json_object_get(next, "proven"), "is_withdrawn", json_true());
    }
    if (problem != NULL || due_find_proof(next) == NULL) { /* The catalog may be out of date. */
        schedule_want(next, "survey");
    }
    schedule_note_damage(next, json_object_get(there, "damage"));
    /* Once: if the damage is in the servers' own data, no number of backups helps. */
    if ((is_damage || json_text_is(problem, "reason_code", "backup_gap")) &&
        json_count_at(next, "every_ms") != 0 &&
        !json_flag_at(json_object_get(json_object_get(next, "last"), "proof"), "has_failed_before")) {
        schedule_want(next, "backup");
        schedule_want(next, "full");
    }
}

/* The operator may have changed the schedule since the task began. */
static void note_zone(json_t *next, const json_t *zone)
{
    if (zone != NULL && json_text_is(json_object_get(next, "zone"), "name", json_text_at(zone, "name")) &&
        json_count_at(zone, "at_ms") == json_count_at(next, "at_ms")) {
        (void)json_object_set_new(next, "zone", json_deep_copy(zone));
    }
}

/* @there is the agent's state of the task, or NULL. @problem is NULL after a success. */
static void conclude(struct lane *lane, const struct core *core, const json_t *memo, const json_t *task,
                     const json_t *there, const json_t *problem)
{
    const json_t *result = json_object_get(there, "result");
    const char *kind = json_text_at(task, "kind");
    const bool is_proof = strcmp(kind, "proof") == 0,
               has_catalog = json_is_object(json_object_get(result, "catalog"));
    const bool is_new = strcmp(kind, "backup") == 0 &&
                        (problem == NULL || json_text_is(problem, "reason_code", "backup_bad_page"));
    json_t *next = backups_revise(memo, core);
    note_last(next, task, kind, problem, core);
    (void)json_object_set(json_object_get(json_object_get(next, "last"), kind), "warning",
                          json_object_get(result, "warning"));
    satisfy(next, task, kind);
    if (json_flag_at(task, "expires") || (json_flag_at(task, "full") && is_new)) {
        satisfy(next, task, is_new ? "full" : "expire");
    }
    if (has_catalog) {
        schedule_note_catalog(next, result, json_count_at(task, "id"));
        note_zone(next, json_object_get(result, "zone"));
        note_last(next, task, "survey", NULL, core);
        (void)json_object_del(next, "survey_task"); /* It may have read the repository earlier. */
    } else if (is_new) {
        schedule_want(next, "survey");
    }
    if (json_object_get(result, "expiry") != NULL) {
        (void)json_object_set_new(next, "expiry", json_deep_copy(json_object_get(result, "expiry")));
    }
    if (is_proof) {
        note_proof(next, task, there, problem, core);
    }
    for (const char *const *key =
             ARGUMENTS(name_attempts(task), strcmp(kind, "backup") == 0 ? "remark" : NULL);
         *key != NULL; key++) {
        (void)json_object_del(next, *key);
    }
    if (json_count_at(json_object_get(next, lane->names->key), "id") == json_count_at(task, "id")) {
        (void)json_object_del(next, lane->names->key);
    }
    if (problem != NULL) {
        log_warning("backup.failed", "cluster=%s node=%s task=%s reason_code=%s detail=\"%s\" msg=\"%s\"",
                    core->cluster, json_text_at(task, "node"), kind, json_text_at(problem, "reason_code"),
                    json_text_at(problem, "detail"), json_text_at(problem, "message"));
    } else if (strcmp(kind, "survey") != 0) {
        log_info("backup.finished", "cluster=%s node=%s task=%s msg=\"%s\"", core->cluster,
                 json_text_at(task, "node"), kind,
                 is_proof ? "a backup was restored and checked" : "a backup was taken");
    }
    job_save(&lane->runner.job, BACKUPS_MEMO, next);
}

/* A task that a failover or a boot has interrupted is due again. So is a backup with a bad page, on another node, and one
 * that a standby could not take, on the primary. */
static void fail(struct lane *lane, const struct core *core, const json_t *memo, const json_t *task,
                 const json_t *there, struct problem problem, bool is_interrupted)
{
    struct kept_problem kept;
    const uint64_t attempts = json_count_at(memo, name_attempts(task)) + 1;
    const bool is_backup = json_text_is(task, "kind", "backup"),
               is_bad = strcmp(problem.code, "backup_bad_page") == 0;
    const bool is_cornered = is_bad && choose_sound_node(lane->backups, core, memo) == NO_NODE;
    if (is_cornered) {
        problem.detail = PHRASE("%s No node without a bad page can take a backup.", problem.detail);
        problem.hint =
            "Repair the relation on the primary, as with REINDEX, and run \"pgregent backup now\". The "
            "backup is kept, but only \"pgregent restore --backup\" uses it.";
    }
    problem = backups_blame(problem, json_text_at(task, "node"), &kept);
    is_interrupted |=
        json_count_at(task, "epoch") != core->record.epoch || (is_backup && !backups_primary_is_up(core));
    if (is_cornered || attempts >= ATTEMPTS_MAX + (is_bad ? core->n_slots : 0) ||
        (!is_interrupted && !is_bad && json_object_get(task, "primary") == NULL)) {
        json_t *encoded = problem_encode(problem);
        conclude(lane, core, memo, task, there, encoded);
        json_decref(encoded);
        return;
    }
    json_t *next = backups_revise(memo, core);
    (void)json_object_del(next, lane->names->key);
    json_put_number(next, name_attempts(task), attempts);
    if (is_bad) {
        (void)json_object_del(next, "remark");
        schedule_want(next, "survey");
    } else if (!is_interrupted) {
        (void)json_object_set_new(next, "remark", fields_encode_optional(DESCRIBE(&kept)));
    }
    if (is_backup && lane->silent_since_ms != 0) {
        (void)json_object_set_new(next, "may_overlap", json_true());
    }
    job_save(&lane->runner.job, BACKUPS_MEMO, next);
}

/* --- While it runs */

static json_t *copy_members(const json_t *object, const char *const *keys)
{
    json_t *copy = json_object();
    for (; *keys != NULL; keys++) {
        if (json_object_get(object, *keys) != NULL) {
            (void)json_object_set_new(copy, *keys, json_deep_copy(json_object_get(object, *keys)));
        }
    }
    return copy;
}

static void start(struct lane *lane, const struct core *core, const json_t *memo, const json_t *task,
                  uint32_t node)
{
    struct backups *backups = lane->backups;
    const uint32_t primary = record_find(&core->record, json_text_at(task, "primary"));
    const json_t *server = backups_find_task(backups, core, primary, SLOT_SERVER, json_count_at(task, "id"));
    const json_t *offer = json_object_get(server, "result");
    if (server != NULL && !json_text_is(server, "state", "running")) {
        fail(lane, core, memo, task, NULL, problem_decode(json_object_get(server, "problem")),
             json_text_is(server, "state", "interrupted"));
        return;
    }
    json_t *arguments =
        copy_members(task, ARGUMENTS("id", "kind", "full", "hurries", "to", "expires", "may_overlap"));
    if (lane->names != &lane_names[LANE_WORK]) {
        (void)json_object_set_new(arguments, "slot", json_string(lane->names->slot));
    }
    (void)json_object_set_new(
        arguments, "keeps_all",
        json_boolean(core->wall_ms - (int64_t)json_count_at(memo, "restored_ms") < KEEP_ALL_MS));
    if (json_object_get(memo, "zone") != NULL) {
        (void)json_object_set_new(arguments, "zone",
                                  json_pack("{s:s, s:I}", "name",
                                            json_text_at(json_object_get(memo, "zone"), "name"), "at_ms",
                                            (json_int_t)json_count_at(memo, "at_ms")));
    }
    if (primary != NO_NODE && offer == NULL) {
        (void)json_object_update_new(arguments, json_pack("{s:s, s:s, s:s}", "kind", "server", "host",
                                                          core->record.nodes[primary].spec.host, "client",
                                                          backups_node_name(core, node)));
        node = primary;
    } else if (primary != NO_NODE) {
        json_t *there = json_deep_copy(offer);
        (void)json_object_set_new(there, "host", json_string(core->record.nodes[primary].spec.host));
        (void)json_object_set_new(arguments, "primary", there);
    }
    backups_call(backups, &lane->runner, node, memo, "start", arguments, CALL_MS);
}

/* A test restore would take the room and the time that an operator's restore needs. */
static bool is_proof_in_the_way(const struct backups *backups, const struct core *core)
{
    const struct restore_state restore = backups_restore(backups, core);
    return restore.step == RESTORING_COPYING || restore.is_under_way;
}

/* Such a task is dropped, and is due again. */
static bool gives_way(const struct lane *lane, const struct core *core, const json_t *memo,
                      const json_t *task, const json_t *there)
{
    const json_t *said =
        backups_ask_agent(lane->backups, core, record_find(&core->record, json_text_at(task, "node")));
    /* A leader of 0.4.0 has begun the same, or the agent was downgraded. */
    if (lane->names != &lane_names[LANE_WORK] &&
        (due_find_task(memo, lane->names->kind) != task || (said != NULL && !agent_is_current(said)))) {
        return true;
    }
    /* With a full repository, a backup waits long for the archive before it copies anything. */
    return json_text_is(task, "kind", "proof")
               ? is_proof_in_the_way(lane->backups, core)
               : json_text_is(there, "phase", "starting") &&
                     json_object_get(json_object_get(memo, "wanted"), "expire") != NULL;
}

/* The archiver has a backlog before the commit that a test restore replays to. */
static void await_commit(struct lane *lane, const struct core *core, const json_t *memo, const json_t *task)
{
    struct runner *runner = &lane->runner;
    if (runner->has_result && json_object_get(runner->job.result, "segment") == NULL) {
        json_t *next = backups_revise(memo, core);
        (void)json_object_del(json_object_get(next, lane->names->key), "segment");
        job_save(&runner->job, BACKUPS_MEMO, next);
    } else {
        backups_call(lane->backups, runner, core->record.primary, memo, "await",
                     json_pack("{s:s, s:b}", "segment", json_text_at(task, "segment"), "returns", true),
                     CALL_MS);
    }
}

static void follow(struct lane *lane, const struct core *core, const json_t *memo, const json_t *task)
{
    struct backups *backups = lane->backups;
    struct runner *runner = &lane->runner;
    const uint32_t node = record_find(&core->record, json_text_at(task, "node"));
    const json_t *there =
        backups_find_task(backups, core, node, lane->names->slot, json_count_at(task, "id"));
    const bool is_silent = backups_ask_agent(backups, core, node) == NULL,
               awaits = json_object_get(task, "segment") != NULL,
               is_taken = json_flag_at(json_object_get(there, "result"), "is_taken"),
               needs_primary = awaits || (json_text_is(task, "kind", "backup") && !is_taken);
    const struct problem interrupted =
        PROBLEM(.code = "backup_failed", .message = "the task was interrupted several times",
                .hint = "See the log of pgregent-agent there.");
    lane->silent_since_ms = !is_silent                   ? 0
                            : lane->silent_since_ms != 0 ? lane->silent_since_ms
                                                         : core->now_ms;
    if (runner->has_result && runner->job.code != ERR_OK) {
        fail(lane, core, memo, task, NULL, problem_borrow(&runner->job.problem), is_silent);
    } else if (runner->has_result && !awaits) {
        runner_retry_after(runner, HEARD_WITHIN_MS / 5);
    } else if (json_text_is(there, "state", "done") ||
               (is_taken && !json_text_is(there, "state", "running"))) {
        conclude(lane, core, memo, task, there, NULL);
    } else if (gives_way(lane, core, memo, task, there)) {
        json_t *next = backups_revise(memo, core);
        (void)json_object_del(next, lane->names->key);
        job_save(&runner->job, BACKUPS_MEMO, next);
    } else if (json_text_is(there, "state", "failed")) {
        fail(lane, core, memo, task, there, problem_decode(json_object_get(there, "problem")), false);
    } else if (json_text_is(there, "state", "interrupted") ||
               (is_silent && core->now_ms - lane->silent_since_ms > SILENCE_MS) ||
               /* pgBackRest would wait long for a primary that is gone. */
               (needs_primary && json_count_at(task, "epoch") != core->record.epoch)) {
        fail(lane, core, memo, task, NULL, interrupted, true);
    } else if (awaits) {
        await_commit(lane, core, memo, task);
    } else if (there == NULL && !is_silent) {
        start(lane, core, memo, task, node);
    }
}

/* --- Its start */

/* Each such file is soon either archived or part of a gap. Until then a test restore would take it for a gap. */
static bool has_inherited_wal(const struct backups *backups, const struct core *core)
{
    struct archive_progress progress;
    progress_read(backups_memo(backups, core, ARCHIVE_MEMO), &progress);
    return progress_count_inherited(&progress, &core->record) > 0;
}

/* pgBackRest's lock is local to a host. upkeep.c ends a task that is no longer stored. */
static bool is_work_left_over(const struct backups *backups, const struct core *core)
{
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const json_t *tasks = json_object_get(backups_ask_agent(backups, core, i), "tasks");
        if (json_text_is(json_object_get(tasks, SLOT_WORK), "state", "running")) {
            return true;
        }
    }
    return false;
}

/* NO_NODE: it has to wait. */
static uint32_t choose_node(struct lane *lane, const struct core *core, const json_t *memo, bool expires)
{
    const struct backups *backups = lane->backups;
    const bool is_proof = lane->names == &lane_names[LANE_PROOF];
    const uint32_t primary = core->record.primary;
    const nodeset users = backups_find_users(backups, core, memo);
    const uint32_t standby = backups_choose_standby(core, users);
    struct kept_problem why;
    if (lane->names == &lane_names[LANE_SURVEY]) {
        runner_say(&lane->runner, "no agent has the repository");
        return standby != NO_NODE ? standby : users != 0 ? (uint32_t)__builtin_ctz(users) : NO_NODE;
    }
    const char *obstacle =
        conflicts_find(backups->host, core, INTENT_BACKUP, &why) ? why.message
        : is_proof && is_proof_in_the_way(backups, core)         ? "a copy of the past is being made"
        : !backups_primary_is_up(core) || (users & NODE_BIT(primary)) == 0
            ? "the primary is down, or its agent does not have the repository"
        : is_proof && has_inherited_wal(backups, core)  ? "the primary has yet to archive WAL of the old one"
        : !is_proof && is_work_left_over(backups, core) ? "an earlier task is being stopped"
                                                        : NULL;
    if (obstacle != NULL) {
        runner_say(&lane->runner, "%s", obstacle);
        return NO_NODE;
    }
    if (!is_proof && (expires || json_object_get(memo, "remark") != NULL)) {
        return primary;
    }
    const uint32_t sound = is_proof ? NO_NODE : choose_sound_node(backups, core, memo);
    return sound != NO_NODE ? sound : standby != NO_NODE ? standby : primary;
}

static void begin(struct lane *lane, const struct core *core, const json_t *memo)
{
    struct backups *backups = lane->backups;
    struct runner *runner = &lane->runner;
    const json_t *wanted = json_object_get(memo, "wanted");
    const bool has_caught_up =
        core->now_ms - core->epoch_since_ms >= CATCH_UP_MS && !record_is_recovering(&core->record);
    /* Expiry must not run beside a backup. A leader or an agent of 0.4.0 takes it for a plain survey. */
    const bool expires = lane->names == &lane_names[LANE_WORK] && json_object_get(wanted, "expire") != NULL;
    const char *kind = expires ? "survey" : lane->names->kind;
    runner_say(runner, "%s", "");
    const uint32_t node =
        expires || due_is_now(memo, kind, core->wall_ms, has_caught_up ? core->record.epoch : 0)
            ? choose_node(lane, core, memo, expires)
            : NO_NODE;
    const char *key = agent_is_current(backups_ask_agent(backups, core, node)) ? lane->names->key : "task";
    if (node == NO_NODE || json_object_get(memo, key) != NULL) {
        runner_retry_after(runner, IDLE_MS);
        return;
    }
    const bool is_proof = strcmp(kind, "proof") == 0;
    if (is_proof && !runner->has_result) {
        lane->marked_epoch = core->record.epoch;
        backups_call(backups, runner, core->record.primary, memo, "mark", json_pack("{s:b}", "returns", true),
                     CALL_MS);
        return;
    }
    json_t *next = backups_revise(memo, core);
    json_t *task = json_pack("{s:O, s:s, s:s, s:I, s:I, s:b}", "id", json_object_get(next, "serial"), "kind",
                             kind, "node", backups_node_name(core, node), "epoch",
                             (json_int_t)(is_proof ? lane->marked_epoch : core->record.epoch), "started_ms",
                             (json_int_t)core->wall_ms, "expires", expires);
    (void)json_object_set_new(next, key, task);
    if (is_proof && runner->job.code != ERR_OK) {
        (void)json_object_set_new(task, "node", json_string(backups_node_name(core, core->record.primary)));
        fail(lane, core, memo, task, NULL, problem_borrow(&runner->job.problem), false);
        json_decref(next);
        return;
    }
    if (is_proof) {
        (void)json_object_update_new(
            task, json_pack("{s:s, s:I, s:O*}", "to", json_text_at(runner->job.result, "lsn"), "target_ms",
                            (json_int_t)json_count_at(runner->job.result, "time_ms"), "segment",
                            json_object_get(runner->job.result, "segment")));
    } else if (strcmp(kind, "backup") == 0) {
        (void)json_object_update_new(
            task,
            json_pack("{s:b, s:b, s:b, s:s*}", "full",
                      due_is_full(memo, core->wall_ms, has_bad_page(backups, core, node)), "hurries",
                      json_object_get(wanted, kind) != NULL || due_newest_backup(memo, false) == NULL,
                      "may_overlap", json_flag_at(memo, "may_overlap"), "primary",
                      node == core->record.primary ? NULL : backups_node_name(core, core->record.primary)));
        (void)json_object_del(next, "may_overlap");
    }
    job_save(&runner->job, BACKUPS_MEMO, next);
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    const struct lane *lane = self;
    return core->record.adopted ? json_count_at(backups_memo(lane->backups, core, BACKUPS_MEMO), "serial")
                                : 0;
}

static void reset(void *self, bool is_continued)
{
    struct lane *lane = self;
    lane->silent_since_ms = is_continued ? lane->silent_since_ms : 0;
}

static void step(void *self, const struct core *core)
{
    struct lane *lane = self;
    const json_t *memo = backups_memo(lane->backups, core, BACKUPS_MEMO),
                 *task = json_object_get(memo, lane->names->key);
    if (task != NULL) {
        follow(lane, core, memo, task);
    } else {
        lane->silent_since_ms = 0;
        begin(lane, core, memo);
    }
}

const struct operation tasks_operation = {.mark = find_mark, .reset = reset, .step = step};
