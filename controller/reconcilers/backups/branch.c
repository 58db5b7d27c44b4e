/* Keeps the cluster in a branch of its repository that has no other history (cluster/branch.h).
 *
 * The primary's agent finds the other future, but cannot know whether its own server is the one to go on: it may be a former
 * primary, or be about to be replaced. So the leader orders the branch. From then on the primary's agent is the authority. The
 * memo follows it, and so does each standby that streams from it. */
#include <string.h>

#include "base/log.h"
#include "base/names.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/backups/internal.h"
#include "controller/reconcilers/upgrade_state.h"

enum {
    ALONE_MS = 15000, /* In which R18 replaces a primary that lacks WAL. */
    RETRY_MS = 5000,
    IDLE_MS = 100,
};

static const char *name_repository(const json_t *memo, char ret_text[PHRASE_SIZE])
{
    const json_t *shown = json_object_get(memo, "shown");
    return text_format(ret_text, PHRASE_SIZE, "%s %s", json_text_at(shown, "stanza"),
                       json_text_at(shown, "location"));
}

/* What the memo says of branches ends with a move to another repository. */
static const json_t *find_branching(const json_t *memo)
{
    const json_t *branching = json_object_get(memo, "branching");
    return json_text_is(branching, "of", name_repository(memo, (char[PHRASE_SIZE]){0})) ? branching : NULL;
}

const char *branch_of(const json_t *memo)
{
    return json_text_at(find_branching(memo), "branch");
}

const json_t *branch_list_grafts(const json_t *memo)
{
    return json_object_get(find_branching(memo), "grafts");
}

void branch_note(json_t *next, const char *branch)
{
    if (find_branching(next) == NULL || strcmp(branch_of(next), branch) != 0) {
        (void)json_object_set_new(next, "branching",
                                  json_pack("{s:s, s:s, s:[]}", "of",
                                            name_repository(next, (char[PHRASE_SIZE]){0}), "branch", branch,
                                            "grafts"));
    }
}

void branch_note_graft(json_t *next, const json_t *era, uint32_t timeline)
{
    enum { GRAFTS_KEPT = 16 };
    char text[ORIGIN_SIZE];
    struct origin graft = {.mixed = NO_SEGMENT, .source_id = (uint32_t)json_count_at(era, "id")};
    (void)text_format(graft.fork, sizeof graft.fork, "%08X%s", timeline, &NO_SEGMENT[8]);
    (void)text_format(graft.source, sizeof graft.source, "%s", json_text_at(era, "branch"));
    branch_note(next, PHRASE("%s", branch_of(next)));
    json_t *grafts = json_object_get(json_object_get(next, "branching"), "grafts");
    (void)json_array_append_new(grafts, json_string(origin_format(&graft, text)));
    if (json_array_size(grafts) > GRAFTS_KEPT) {
        (void)json_array_remove(grafts, 0);
    }
}

/* --- The runner */

/* NULL unless that agent uses the cluster's repository. One of 0.5.0 names no branch. */
static const json_t *ask_user(const struct backups *backups, const struct core *core, uint32_t node)
{
    const json_t *said = backups_ask_agent(backups, core, node);
    const char *id = json_text_at(backups_memo(backups, core, BACKUPS_MEMO), "repository");
    return json_text_is(said, "repository", id) && json_object_get(said, "branch") != NULL ? said : NULL;
}

/* Has @condition been true for @wait_ms? */
static bool has_lasted(const struct core *core, bool condition, uint64_t *since_ms, uint64_t wait_ms)
{
    if (!condition) {
        *since_ms = 0;
    } else if (*since_ms == 0) {
        *since_ms = core->now_ms;
    }
    return condition && core->now_ms - *since_ms >= wait_ms;
}

/* Until the stanza has followed a change of the release, it seems to have another future. */
static bool is_changing(const struct backups *backups, const struct core *core, const json_t *memo)
{
    const struct upgrade_state upgrade = upgrade_state_read(backups_memo(backups, core, UPGRADE_MEMO));
    const uint64_t change = upgrade.has_backups ? upgrade_name_change(&upgrade) : 0;
    return backups_restore(backups, core).is_replacing || upgrade_is_running(&upgrade) ||
           (change != 0 && json_count_at(memo, "release_change") != change);
}

static void adopt(struct backups *backups, const struct core *core, const json_t *memo, const char *branch)
{
    char name[BRANCH_NAME_SIZE], location[PATH_MAX];
    const json_t *shown = json_object_get(memo, "shown");
    json_t *next = backups_revise(memo, core);
    for (const char *const *key = ARGUMENTS("catalog", "task", "proof_task", "survey_task", "proven",
                                            "damaged", "expiry", "attempts", "remark");
         *key != NULL; key++) {
        (void)json_object_del(next, *key);
    }
    (void)json_object_del(json_object_get(next, "last"), "backup");
    (void)json_object_del(json_object_get(next, "last"), "proof");
    json_put_number(next, "set_up_ms", (uint64_t)core->wall_ms);
    branch_note(next, branch);
    for (const char *const *kind = ARGUMENTS("survey", "backup", "full"); *kind != NULL; kind++) {
        schedule_want(next, *kind);
    }
    log_info("archive.branched", "cluster=%s msg=\"WAL and backups go to %s from now on\"", core->cluster,
             branch_locate(json_text_at(shown, "location"), json_text_at(shown, "stanza"),
                           branch_name(branch, name), location));
    job_save(&backups->branches.job, BACKUPS_MEMO, next);
}

static void call(struct backups *backups, const json_t *memo, uint32_t node, const char *action,
                 json_t *arguments)
{
    backups->branches.stage = node;
    backups_call(backups, &backups->branches, node, memo, action, arguments, CALL_MS);
}

/* Returns whether it has started a job. A standby that streams has no WAL that the primary lacks. */
static bool follow_primary(struct backups *backups, const struct core *core, const json_t *memo,
                           const json_t *said)
{
    const uint32_t primary = core->record.primary;
    const json_t *embargo = json_object_get(said, "embargo");
    const char *branch = json_text_at(said, "branch");
    const bool is_behind = branch_begin_ms(branch) < branch_begin_ms(branch_of(memo));
    const bool must_leave = embargo != NULL ? *json_text_at(embargo, "finding") != '\0' : is_behind;
    bool has_standby = false;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        has_standby |=
            i != primary && *backups_node_name(core, i) != '\0' && node_status_of(core, i).streaming;
    }
    const bool has_waited = has_lasted(core, must_leave, &backups->branching[primary].since_ms, ALONE_MS);
    if (must_leave && (has_standby || has_waited) && core->now_ms >= backups->branching[primary].due_ms) {
        call(backups, memo, primary, "branch", NULL);
        return true;
    }
    if (!must_leave) {
        backups->branching[primary].problem.message[0] = '\0';
    }
    if (embargo == NULL && !is_behind && strcmp(branch, branch_of(memo)) != 0) {
        adopt(backups, core, memo, branch);
        return true;
    }
    return false;
}

/* A former primary may archive the rest of its own timeline. The wait lets a primary that has just started report its embargo. */
static bool lead_standby(struct backups *backups, const struct core *core, const json_t *memo, uint32_t node,
                         bool is_primary_clear)
{
    const json_t *said = ask_user(backups, core, node), *embargo = json_object_get(said, "embargo");
    const bool is_elsewhere = !json_text_is(said, "branch", branch_of(memo));
    const bool is_former = !is_elsewhere && json_text_is(embargo, "finding", FINDING_LATER_TIMELINE);
    const bool is_due = is_primary_clear && said != NULL && (embargo != NULL || is_elsewhere) &&
                        (is_former || node_status_of(core, node).streaming);
    const uint64_t wait_ms = is_elsewhere || is_former ? 0 : HEARD_WITHIN_MS;
    if (!has_lasted(core, is_due, &backups->branching[node].since_ms, wait_ms) ||
        core->now_ms < backups->branching[node].due_ms) {
        return false;
    }
    call(backups, memo, node, "follow", json_pack("{s:s}", "branch", branch_of(memo)));
    return true;
}

static void step(void *self, const struct core *core)
{
    struct backups *backups = self;
    struct runner *runner = &backups->branches;
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO);
    if (runner->has_result) {
        backups->branching[runner->stage].due_ms =
            core->now_ms + (runner->job.code == ERR_OK ? HEARD_WITHIN_MS : RETRY_MS);
        backups->branching[runner->stage].problem = runner->job.problem;
        if (runner->job.code == ERR_OK) {
            backups->branching[runner->stage].problem.message[0] = '\0';
        }
    }
    const bool is_steady = backups_primary_is_up(core) && !is_changing(backups, core, memo);
    const json_t *said = is_steady ? ask_user(backups, core, core->record.primary) : NULL;
    if (said != NULL && follow_primary(backups, core, memo, said)) {
        return;
    }
    const bool is_clear =
        is_steady && (backups_find_users(backups, core, memo) & NODE_BIT(core->record.primary)) != 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (i != core->record.primary && lead_standby(backups, core, memo, i, is_clear)) {
            return;
        }
    }
    runner_retry_after(runner, IDLE_MS);
}

static void reset(void *self, bool is_continued)
{
    struct backups *backups = self;
    (void)is_continued;
    (void)memset(backups->branching, 0, sizeof backups->branching);
}

static uint64_t find_mark(const void *self, const struct core *core)
{
    return core->record.adopted && backups_memo(self, core, BACKUPS_MEMO) != NULL ? core->record.epoch + 1
                                                                                  : 0;
}

const struct operation branches_operation = {.mark = find_mark, .reset = reset, .step = step};

/* --- For status */

void branch_report(const struct backups *backups, const struct core *core, struct reconciler_report *report)
{
    const uint32_t primary = core->record.primary;
    const json_t *embargo = json_object_get(ask_user(backups, core, primary), "embargo");
    const bool has_finding = *json_text_at(embargo, "finding") != '\0';
    if ((!has_finding && json_object_get(embargo, "problem") == NULL) || !backups_primary_is_up(core) ||
        is_changing(backups, core, backups_memo(backups, core, BACKUPS_MEMO))) {
        return;
    }
    const char *name = backups_node_name(core, primary);
    const struct problem cause = has_finding ? problem_borrow(&backups->branching[primary].problem)
                                             : problem_decode(json_object_get(embargo, "problem"));
    const bool has_cause = *cause.message != '\0';
    char detail[PHRASE_SIZE];
    (void)text_format(detail, sizeof detail, "%s", json_text_at(embargo, "detail"));
    if (has_cause) {
        text_join(detail, sizeof detail, " ", PHRASE("%s. %s", cause.message, cause.detail));
    }
    problem_list_add(
        report->problems, REPORT_WARNING, name,
        PROBLEM(.code = "archive_waits", .subject = name,
                .message =
                    has_finding
                        ? PHRASE("%s archives nothing, because the backup repository has another history",
                                 name)
                        : PHRASE(
                              "%s archives nothing until it has compared the backup repository with its WAL",
                              name),
                .detail = detail,
                .hint = has_cause ? cause.hint
                                  : "Archiving goes on by itself, in a new branch of the repository."));
}
