/* Runs one task at a time: a look at the repository, a backup or a test restore. It is stored before it starts, so the
 * next leader finds it on its node, and none is started twice. */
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
        for (const char *const *key = ARGUMENTS("catalog", "task", "last", "proven", "wanted"); *key != NULL;
             key++) {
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

/* --- The end of a task */

static void note_last(json_t *next, const json_t *task, const char *kind, const json_t *problem,
                      const struct core *core)
{
    if (json_object_get(next, "last") == NULL) {
        (void)json_object_set_new(next, "last", json_object());
    }
    (void)json_object_set_new(
        json_object_get(next, "last"), kind,
        json_pack("{s:I, s:I, s:s, s:I, s:o*, s:O*}", "id", (json_int_t)json_count_at(task, "id"), "time_ms",
                  (json_int_t)core->wall_ms, "node", json_text_at(task, "node"), "epoch",
                  (json_int_t)json_count_at(task, "epoch"), "problem", json_deep_copy(problem), "remark",
                  strcmp(kind, "backup") == 0 ? json_object_get(next, "remark") : NULL));
}

static void satisfy(json_t *next, const json_t *task, const char *wish)
{
    json_t *wanted = json_object_get(next, "wanted");
    if (json_count_at(wanted, wish) <= json_count_at(task, "id")) {
        (void)json_object_del(wanted, wish);
    }
}

/* @problem is NULL after a success. */
static void conclude(struct backups *backups, const struct core *core, const json_t *memo, const json_t *task,
                     const json_t *result, const json_t *problem)
{
    const char *kind = json_text_at(task, "kind");
    const bool is_proof = strcmp(kind, "proof") == 0;
    const bool was_sound =
        json_object_get(json_object_get(json_object_get(memo, "last"), kind), "problem") == NULL;
    json_t *next = backups_revise(memo, core);
    note_last(next, task, kind, problem, core);
    (void)json_object_set(json_object_get(json_object_get(next, "last"), kind), "warning",
                          json_object_get(result, "warning"));
    satisfy(next, task, kind);
    if (json_flag_at(task, "full") && problem == NULL) {
        satisfy(next, task, "full");
    }
    if (json_is_object(json_object_get(result, "catalog"))) {
        (void)json_object_set_new(next, "catalog", json_deep_copy(json_object_get(result, "catalog")));
        note_last(next, task, "survey", NULL, core);
    }
    if (is_proof && problem == NULL) {
        (void)json_object_set_new(next, "proven",
                                  json_pack("{s:I, s:I, s:s, s:s}", "time_ms", (json_int_t)core->wall_ms,
                                            "target_ms", (json_int_t)json_count_at(task, "target_ms"),
                                            "backup", json_text_at(result, "backup"), "node",
                                            json_text_at(task, "node")));
    }
    /* Once: if the damage is in the servers' own data, no number of backups helps. */
    if (is_proof && was_sound && json_count_at(memo, "every_ms") != 0 &&
        (json_text_is(problem, "reason_code", "backup_damaged") ||
         json_text_is(problem, "reason_code", "backup_gap"))) {
        schedule_want(next, "backup");
        schedule_want(next, "full");
    }
    for (const char *const *key = ARGUMENTS("task", "attempts", "remark"); *key != NULL; key++) {
        (void)json_object_del(next, *key);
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
    job_save(&backups->schedule.job, BACKUPS_MEMO, next);
}

/* A task that a failover or a boot has interrupted is due again. So is a backup that a standby could not take, but then
 * on the primary. pgBackRest resumes it. */
static void fail(struct backups *backups, const struct core *core, const json_t *memo, const json_t *task,
                 struct problem problem, bool is_interrupted)
{
    struct kept_problem kept;
    const uint64_t attempts = json_count_at(memo, "attempts") + 1;
    problem = backups_blame(problem, json_text_at(task, "node"), &kept);
    is_interrupted |= json_count_at(task, "epoch") != core->record.epoch ||
                      (json_text_is(task, "kind", "backup") && !backups_primary_is_up(core));
    if (attempts >= ATTEMPTS_MAX || (!is_interrupted && json_object_get(task, "primary") == NULL)) {
        json_t *encoded = problem_encode(problem);
        conclude(backups, core, memo, task, NULL, encoded);
        json_decref(encoded);
        return;
    }
    json_t *next = backups_revise(memo, core);
    (void)json_object_del(next, "task");
    json_put_number(next, "attempts", attempts);
    if (!is_interrupted) {
        (void)json_object_set_new(next, "remark", fields_encode_optional(DESCRIBE(&kept)));
    }
    job_save(&backups->schedule.job, BACKUPS_MEMO, next);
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

static void start(struct backups *backups, const struct core *core, const json_t *memo, const json_t *task,
                  uint32_t node)
{
    struct runner *runner = &backups->schedule;
    const uint32_t primary = record_find(&core->record, json_text_at(task, "primary"));
    const json_t *server = backups_find_task(backups, core, primary, SLOT_SERVER, json_count_at(task, "id"));
    const json_t *offer = json_object_get(server, "result");
    if (server != NULL && !json_text_is(server, "state", "running")) {
        fail(backups, core, memo, task, problem_decode(json_object_get(server, "problem")),
             json_text_is(server, "state", "interrupted"));
        return;
    }
    json_t *arguments = copy_members(task, ARGUMENTS("id", "kind", "full", "hurries", "to"));
    (void)json_object_set_new(
        arguments, "keeps_all",
        json_boolean(core->wall_ms - (int64_t)json_count_at(memo, "restored_ms") < KEEP_ALL_MS));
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
    backups_call(backups, runner, node, memo, "start", arguments, CALL_MS);
}

/* A test restore would take the room and the time that an operator's restore needs. */
static bool is_proof_in_the_way(const struct backups *backups, const struct core *core)
{
    const json_t *restore = backups_memo(backups, core, RESTORE_MEMO);
    return json_text_is(restore, "state", "copying") || json_flag_at(restore, "is_under_way");
}

static void follow(struct backups *backups, const struct core *core, const json_t *memo, const json_t *task)
{
    struct runner *runner = &backups->schedule;
    const uint32_t node = record_find(&core->record, json_text_at(task, "node"));
    const json_t *there = backups_find_task(backups, core, node, SLOT_WORK, json_count_at(task, "id"));
    const bool is_silent = backups_ask_agent(backups, core, node) == NULL;
    const struct problem interrupted =
        PROBLEM(.code = "backup_failed", .message = "the task was interrupted several times",
                .hint = "See the log of pgregent-agent there.");
    backups->silent_since_ms = !is_silent                      ? 0
                               : backups->silent_since_ms != 0 ? backups->silent_since_ms
                                                               : core->now_ms;
    if (runner->has_result && runner->job.code != ERR_OK) {
        fail(backups, core, memo, task, problem_borrow(&runner->job.problem), is_silent);
    } else if (runner->has_result) {
        runner_retry_after(runner, HEARD_WITHIN_MS / 5);
    } else if (json_text_is(there, "state", "done")) {
        conclude(backups, core, memo, task, json_object_get(there, "result"), NULL);
    } else if (json_text_is(task, "kind", "proof") && is_proof_in_the_way(backups, core)) {
        json_t *next = backups_revise(memo, core);
        (void)json_object_del(next, "task");
        job_save(&runner->job, BACKUPS_MEMO, next);
    } else if (json_text_is(there, "state", "failed")) {
        fail(backups, core, memo, task, problem_decode(json_object_get(there, "problem")), false);
    } else if (json_text_is(there, "state", "interrupted") ||
               (is_silent && core->now_ms - backups->silent_since_ms > SILENCE_MS) ||
               (json_text_is(task, "kind", "backup") && json_count_at(task, "epoch") != core->record.epoch)) {
        fail(backups, core, memo, task, interrupted,
             true); /* pgBackRest would wait long for a primary that is gone. */
    } else if (there == NULL && !is_silent) {
        start(backups, core, memo, task, node);
    }
}

/* --- Its start */

static nodeset find_users(const struct backups *backups, const struct core *core, const json_t *memo)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        nodes |=
            json_text_is(backups_ask_agent(backups, core, i), "repository", json_text_at(memo, "repository"))
                ? NODE_BIT(i)
                : 0;
    }
    return nodes;
}

/* Each such file is soon either archived or part of a gap. Until then a test restore would take it for a gap. */
static bool has_inherited_wal(const struct backups *backups, const struct core *core)
{
    struct archive_progress progress;
    progress_read(backups_memo(backups, core, ARCHIVE_MEMO), &progress);
    return progress_count_inherited(&progress, &core->record) > 0;
}

/* NO_NODE: it has to wait. */
static uint32_t choose_node(struct backups *backups, const struct core *core, const json_t *memo,
                            const char *kind)
{
    const uint32_t primary = core->record.primary;
    const nodeset users = find_users(backups, core, memo);
    const uint32_t standby = backups_choose_standby(core, users);
    struct kept_problem why;
    if (strcmp(kind, "survey") == 0) {
        runner_say(&backups->schedule, "no agent has the repository");
        return standby != NO_NODE ? standby : users != 0 ? (uint32_t)__builtin_ctz(users) : NO_NODE;
    }
    if (conflicts_find(backups->host, core, INTENT_BACKUP, &why)) {
        runner_say(&backups->schedule, "%s", why.message);
        return NO_NODE;
    }
    if (strcmp(kind, "proof") == 0 && is_proof_in_the_way(backups, core)) {
        runner_say(&backups->schedule, "a copy of the past is being made");
        return NO_NODE;
    }
    if (!backups_primary_is_up(core) || (users & NODE_BIT(primary)) == 0) {
        runner_say(&backups->schedule, "the primary is down, or its agent does not have the repository");
        return NO_NODE;
    }
    if (strcmp(kind, "proof") == 0 && has_inherited_wal(backups, core)) {
        runner_say(&backups->schedule, "the primary has yet to archive WAL of the old one");
        return NO_NODE;
    }
    return standby != NO_NODE && (strcmp(kind, "proof") == 0 || json_object_get(memo, "remark") == NULL)
               ? standby
               : primary;
}

static void begin(struct backups *backups, const struct core *core, const json_t *memo)
{
    struct runner *runner = &backups->schedule;
    const bool has_caught_up =
        core->now_ms - core->epoch_since_ms >= CATCH_UP_MS && !record_is_recovering(&core->record);
    const char *kind = due_find(memo, core->wall_ms, has_caught_up ? core->record.epoch : 0);
    const uint32_t node = kind == NULL ? NO_NODE : choose_node(backups, core, memo, kind);
    if (node == NO_NODE) {
        runner_retry_after(runner, IDLE_MS);
        return;
    }
    const bool is_proof = strcmp(kind, "proof") == 0;
    if (is_proof && !runner->has_result) {
        backups->marked_epoch = core->record.epoch;
        backups_call(backups, runner, core->record.primary, memo, "mark", NULL, CALL_MS);
        return;
    }
    json_t *next = backups_revise(memo, core);
    json_t *task = json_pack("{s:O, s:s, s:s, s:I, s:I}", "id", json_object_get(next, "serial"), "kind", kind,
                             "node", backups_node_name(core, node), "epoch",
                             (json_int_t)(is_proof ? backups->marked_epoch : core->record.epoch),
                             "started_ms", (json_int_t)core->wall_ms);
    (void)json_object_set_new(next, "task", task);
    if (is_proof && runner->job.code != ERR_OK) {
        (void)json_object_set_new(task, "node", json_string(backups_node_name(core, core->record.primary)));
        fail(backups, core, memo, task, problem_borrow(&runner->job.problem), false);
        json_decref(next);
        return;
    }
    if (is_proof) {
        (void)json_object_update_new(
            task, json_pack("{s:s, s:I}", "to", json_text_at(runner->job.result, "lsn"), "target_ms",
                            (json_int_t)json_count_at(runner->job.result, "time_ms")));
    } else if (strcmp(kind, "backup") == 0) {
        (void)json_object_update_new(
            task,
            json_pack("{s:b, s:b, s:s*}", "full", due_is_full(memo, core->wall_ms), "hurries",
                      json_object_get(json_object_get(memo, "wanted"), kind) != NULL ||
                          due_newest_backup(memo, false) == NULL,
                      "primary",
                      node == core->record.primary ? NULL : backups_node_name(core, core->record.primary)));
    }
    job_save(&runner->job, BACKUPS_MEMO, next);
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    return core->record.adopted ? json_count_at(backups_memo(self, core, BACKUPS_MEMO), "serial") : 0;
}

static void reset(void *self, bool is_continued)
{
    (void)is_continued;
    ((struct backups *)self)->silent_since_ms = 0;
}

static void step(void *self, const struct core *core)
{
    const json_t *memo = backups_memo(self, core, BACKUPS_MEMO), *task = json_object_get(memo, "task");
    if (task != NULL) {
        follow(self, core, memo, task);
    } else {
        begin(self, core, memo);
    }
}

const struct operation tasks_operation = {.mark = find_mark, .reset = reset, .step = step};
