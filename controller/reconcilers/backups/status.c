/* What status and the metrics say about backups and restores. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/fields.h"
#include "base/json_each.h"
#include "base/names.h"
#include "base/timestamp.h"
#include "cluster/schedule_zone.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/archive/progress.h"
#include "controller/reconcilers/backups/internal.h"

#define STALE_HELP "1: there is no usable backup, or it is older than twice the interval and 10 minutes."

enum { GRACE_MS = 10 * MINUTE_MS };

static json_t *show_member(const json_t *object, const char *key)
{
    const json_t *member = json_object_get(object, key);
    return member != NULL ? json_deep_copy(member) : json_null();
}

/* @cause goes into the detail, and gives the hint. */
static void warn_of(struct reconciler_report *report, const char *code, const char *message,
                    const json_t *cause)
{
    const struct problem problem = problem_decode(cause);
    problem_list_add(report->problems, REPORT_WARNING, NULL,
                     PROBLEM(.code = code, .message = message,
                             .detail = PHRASE("%s. %s", problem.message, problem.detail),
                             .hint = problem.hint));
}

/* --- Backups */

json_t *backups_show_policy(const json_t *memo)
{
    json_t *policy = json_deep_copy(json_object_get(memo, "shown"));
    (void)json_object_update_new(
        policy,
        json_pack("{s:I, s:o, s:I, s:I}", "every_seconds", (json_int_t)json_count_at(memo, "every_ms") / 1000,
                  "at", report_time(json_time_at(memo, "at_ms")), "full_every_seconds",
                  (json_int_t)json_count_at(memo, "full_every_ms") / 1000, "prove_every_seconds",
                  (json_int_t)json_count_at(memo, "prove_every_ms") / 1000));
    const json_t *zone = json_object_get(memo, "zone");
    if (schedule_zone_is_described(zone)) {
        const int64_t second = schedule_zone_local_start(zone) % DAY_MS / 1000;
        (void)json_object_update_new(
            policy, json_pack("{s:s, s:o}", "time_zone", json_text_at(zone, "name"), "time_of_day",
                              json_sprintf("%02d:%02d:%02d", (int)(second / 3600), (int)(second / 60 % 60),
                                           (int)(second % 60))));
    }
    return policy;
}

static json_t *show_last(const json_t *memo)
{
    json_t *all = json_object();
    for (const char *const *kind = ARGUMENTS("survey", "backup", "proof"); *kind != NULL; kind++) {
        const json_t *last = json_object_get(json_object_get(memo, "last"), *kind);
        (void)json_object_set_new(
            all, *kind,
            last == NULL
                ? json_null()
                : json_pack("{s:o, s:o, s:o, s:o, s:o, s:o}", "id", show_member(last, "id"), "time",
                            report_time(json_time_at(last, "time_ms")), "node", show_member(last, "node"),
                            "problem", show_member(last, "problem"), "remark", show_member(last, "remark"),
                            "warning", show_member(last, "warning")));
    }
    return all;
}

static json_t *show_tasks(const struct backups *backups, const struct core *core, const json_t *memo)
{
    json_t *tasks = json_array();
    for (const struct lane_names *lane = lane_names; lane < lane_names + LANE_NR; lane++) {
        const json_t *task = json_object_get(memo, lane->key),
                     *there = backups_find_task(backups, core,
                                                record_find(&core->record, json_text_at(task, "node")),
                                                lane->slot, json_count_at(task, "id"));
        if (task != NULL) {
            (void)json_array_append_new(
                tasks, json_pack("{s:o, s:o, s:o, s:o, s:o}", "task", show_member(task, "kind"), "node",
                                 show_member(task, "node"), "started",
                                 report_time(json_time_at(task, "started_ms")), "phase",
                                 json_object_get(task, "segment") != NULL ? json_string("archiving")
                                                                          : show_member(there, "phase"),
                                 "percent", show_member(there, "percent")));
        }
    }
    return tasks;
}

static json_t *show_wait(const struct backups *backups, const struct core *core, const json_t *memo)
{
    const char *why = "";
    for (size_t i = 0; i < LANE_NR && *why == '\0'; i++) {
        why = json_object_get(memo, lane_names[i].key) == NULL
                  ? runner_waits_for(&backups->lanes[i].runner, core)
                  : "";
    }
    return fields_encode_optional(why);
}

static void report_bad_page(const struct core *core, uint32_t node, const json_t *place,
                            struct reconciler_report *report)
{
    const char *name = backups_node_name(core, node);
    problem_list_add(
        report->problems, REPORT_WARNING, name,
        PROBLEM(.code = "backup_bad_page", .subject = name,
                .message = PHRASE("a backup has found a damaged page on %s", name),
                .detail = PHRASE("Page %" PRIu64 " of %s has a wrong checksum.", json_count_at(place, "page"),
                                 json_text_at(place, "file")),
                .hint =
                    PHRASE("Check its disk. If another node is sound, %srun \"pgregent node reclone %s %s\".",
                           node == core->record.primary ? "switch over to that one, and " : "", core->cluster,
                           name)));
}

static json_t *report_nodes(const struct backups *backups, const struct core *core, const json_t *memo,
                            struct reconciler_report *report)
{
    json_t *pending = json_array();
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const json_t *said = backups_ask_agent(backups, core, i);
        struct kept_problem why;
        const char *name = backups_node_name(core, i);
        if (json_object_get(said, "bad_page") != NULL) {
            report_bad_page(core, i, json_object_get(said, "bad_page"), report);
        }
        if (said != NULL && !json_text_is(said, "repository", json_text_at(memo, "repository"))) {
            (void)json_array_append_new(pending, json_string(name));
        }
        if (backups_lack_repository(backups, core, i, &why)) {
            problem_list_add(report->problems, REPORT_WARNING, name, problem_borrow(&why));
        }
    }
    return pending;
}

static const json_t *find_failure(const json_t *memo, const char *kind)
{
    return json_object_get(json_object_get(json_object_get(memo, "last"), kind), "problem");
}

/* Returns whether the newest backup is too old, or there is none. */
static bool report_backup(const struct core *core, const json_t *memo, struct reconciler_report *report)
{
    const json_t *newest = due_newest_backup(memo, false), *catalog = json_object_get(memo, "catalog");
    const int64_t every_ms = json_time_at(memo, "every_ms"),
                  finished_ms = json_time_at(newest, "finished_ms");
    const bool is_running = json_text_is(json_object_get(memo, "task"), "kind", "backup");
    const bool is_first = newest == NULL && json_object_get(json_object_get(memo, "last"), "backup") == NULL;
    const bool is_stale =
        newest == NULL
            ? !is_first || (!is_running && core->wall_ms - json_time_at(memo, "set_up_ms") > GRACE_MS)
            : every_ms != 0 && core->wall_ms - finished_ms > 2 * every_ms + GRACE_MS;
    const char *hint =
        is_running ? "A backup is running." : PHRASE("Run \"pgregent backup now %s\".", core->cluster);
    if (find_failure(memo, "survey") != NULL) {
        warn_of(report, "repository_unusable", "the backup repository cannot be read",
                find_failure(memo, "survey"));
    }
    if (find_failure(memo, "backup") != NULL) {
        warn_of(report, "backup_failed", "the last backup failed", find_failure(memo, "backup"));
    }
    if (json_is_object(json_object_get(memo, "expiry"))) {
        problem_list_add(report->problems, REPORT_WARNING, NULL,
                         problem_decode(json_object_get(memo, "expiry")));
    }
    if (newest == NULL && *json_text_at(catalog, "gap") != '\0') {
        problem_list_add(report->problems, REPORT_WARNING, NULL,
                         PROBLEM(.code = "backup_gap",
                                 .message = "the cluster cannot be restored to the present",
                                 .detail = PHRASE("The archive lacks %s, and there is no later backup.",
                                                  json_text_at(catalog, "gap")),
                                 .hint = hint));
    } else if (is_stale) {
        problem_list_add(report->problems, REPORT_WARNING, NULL,
                         PROBLEM(.code = "backup_stale",
                                 .message = newest == NULL
                                                ? "the repository has no backup of the cluster"
                                                : PHRASE("the newest backup is from %s", UTC(finished_ms)),
                                 .hint = hint));
    }
    if (core->leads && json_is_null(json_object_get(report->members, "archive")) && !is_first &&
        backups_primary_is_up(core) && core->now_ms - core->epoch_since_ms > MINUTE_MS) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "backup_not_archiving",
                    .message = "the primary does not archive WAL, so new commits cannot be restored",
                    .hint = PHRASE("Run \"pgregent backup setup %s\".", core->cluster)));
    }
    return is_stale;
}

/* A promotion or a restore archives its timeline before the record has it. */
static void report_foreign_timeline(const struct core *core, const json_t *catalog,
                                    struct reconciler_report *report)
{
    const uint64_t newest = json_count_at(catalog, "newest_timeline");
    if (newest > core->record.timeline && core->record.timeline != 0 && !core->record.paused &&
        !record_is_unsettled(&core->record)) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "archive_timeline_foreign",
                    .message = PHRASE("the backup repository has timeline %" PRIu64
                                      ", but the cluster is on timeline %" PRIu32,
                                      newest, core->record.timeline),
                    .detail = "Another server has archived it, such as a restored copy. After a failover, "
                              "archiving may fail, and a restore may return that server's data.",
                    .hint = PHRASE("Turn off that server's archiving, move the timeline's files out of the "
                                   "repository, and run \"pgregent backup list %s\". "
                                   "See docs/reference/archiving.md.",
                                   core->cluster)));
    }
}

/* Returns whether the last test has failed, or is too long ago. */
static bool report_proof(const struct core *core, const json_t *memo, struct reconciler_report *report)
{
    const int64_t every_ms = json_time_at(memo, "prove_every_ms"),
                  proven_ms = json_time_at(json_object_get(memo, "proven"), "time_ms");
    const int64_t since_ms = proven_ms != 0 ? proven_ms : json_time_at(memo, "set_up_ms");
    if (find_failure(memo, "proof") != NULL) {
        warn_of(report, "backup_unproven", "the last test restore failed", find_failure(memo, "proof"));
        return true;
    }
    const bool is_overdue = every_ms != 0 && core->wall_ms - since_ms > 2 * every_ms + GRACE_MS;
    if (is_overdue) {
        problem_list_add(report->problems, REPORT_WARNING, NULL,
                         PROBLEM(.code = "backup_unproven",
                                 .message = PHRASE("no test restore has succeeded since %s", UTC(since_ms)),
                                 .hint = PHRASE("Run \"pgregent backup prove %s\".", core->cluster)));
    }
    return is_overdue;
}

/* Whether their data is lost, only an operator can tell. */
static void suggest_restore(const struct backups *backups, const struct core *core,
                            struct reconciler_report *report)
{
    bool is_any_up = false;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        is_any_up |= *backups_node_name(core, i) != '\0' && node_status_of(core, i).verdict != VERDICT_DOWN;
    }
    if (!is_any_up && !core->record.paused && backups_find_agents(backups, core) != 0) {
        problem_list_add(
            report->problems, REPORT_NOTICE, NULL,
            PROBLEM(.code = "restore_possible", .message = "no server is up, but the cluster has backups",
                    .hint =
                        PHRASE("If no node has the data any more, run \"pgregent restore %s --to latest\".",
                               core->cluster)));
    }
}

static json_t *show_earlier(const json_t *catalog)
{
    json_t *spans = json_array();
    JSON_EACH (era, json_object_get(catalog, "earlier")) {
        (void)json_array_append_new(
            spans, json_pack("{s:o, s:o, s:o, s:o}", "from", report_time(json_time_at(era, "from_ms")),
                             "until", report_time(json_time_at(era, "until_ms")), "version",
                             show_member(era, "version"), "location", show_member(era, "location")));
    }
    return spans;
}

static void report_policy(const struct backups *backups, const struct core *core, const json_t *memo,
                          struct reconciler_report *report)
{
    const json_t *catalog = json_object_get(memo, "catalog"), *proven = due_find_proof(memo);
    const int64_t from_ms = json_time_at(catalog, "from_ms"),
                  newest_ms = json_time_at(due_newest_backup(memo, false), "finished_ms");
    int64_t until_ms = 0;
    /* The archive's reconciler has reported before this one, and knows the present. */
    (void)timestamp_parse(json_text_at(json_object_get(report->members, "archive"), "archived_until"),
                          &until_ms);
    /* pgBackRest goes on with later files while one fails, also if that one is there from another history. */
    struct archive_progress progress;
    progress_read(backups_memo(backups, core, ARCHIVE_MEMO), &progress);
    const int64_t surveyed_ms = json_time_at(catalog, progress.is_failing ? "confirmed_ms" : "until_ms");
    until_ms = until_ms > surveyed_ms ? until_ms : surveyed_ms;
    until_ms = from_ms != 0 && until_ms > from_ms ? until_ms : from_ms;
    json_t *shown = backups_show_policy(memo), *tasks = show_tasks(backups, core, memo);
    (void)json_object_update_new(
        shown, json_pack("{s:o, s:o, s:o, s:o, s:o, s:O?, s:o, s:o, s:o, s:o}", "restorable_from",
                         report_time(from_ms), "restorable_until", report_time(until_ms), "newest_backup",
                         report_time(newest_ms), "gap", show_member(catalog, "gap"), "proven",
                         proven == NULL
                             ? json_null()
                             : json_pack("{s:o, s:o, s:o, s:o}", "time",
                                         report_time(json_time_at(proven, "time_ms")), "target",
                                         report_time(json_time_at(proven, "target_ms")), "backup",
                                         show_member(proven, "backup"), "node", show_member(proven, "node")),
                         "running", json_array_get(tasks, 0), "tasks", tasks, "waits_for",
                         show_wait(backups, core, memo), "last", show_last(memo), "pending_nodes",
                         report_nodes(backups, core, memo, report)));
    (void)json_object_set(shown, "repository_id", json_object_get(memo, "repository"));
    (void)json_object_set_new(shown, "earlier", show_earlier(catalog));
    (void)json_object_set_new(
        shown, "branch", fields_encode_optional(branch_name(branch_of(memo), (char[BRANCH_NAME_SIZE]){0})));
    report_member(report, "backups", shown);
    branch_report(backups, core, report);
    if (json_object_get(backups_ask_agent(backups, core, core->record.primary), "embargo") == NULL) {
        report_foreign_timeline(core, catalog, report);
    }
    if (from_ms != 0) {
        suggest_restore(backups, core, report);
    }
    report_gauge(report, "pgregent_restorable_from_timestamp_seconds",
                 "The earliest time to which the cluster can be restored; 0: none.", NULL,
                 (double)from_ms / 1000);
    report_gauge(report, "pgregent_restorable_until_timestamp_seconds",
                 "The latest time to which the cluster can be restored.", NULL, (double)until_ms / 1000);
    report_gauge(report, "pgregent_backup_timestamp_seconds",
                 "When the newest usable backup ended; 0: there is none.", NULL, (double)newest_ms / 1000);
    report_gauge(report, "pgregent_backup_proven_timestamp_seconds",
                 "When a test restore last succeeded; 0: never.", NULL,
                 (double)json_time_at(json_object_get(memo, "proven"), "time_ms") / 1000);
    report_gauge(report, "pgregent_backup_stale", STALE_HELP, NULL, report_backup(core, memo, report));
    report_gauge(report, "pgregent_backup_unproven", "1: the last test restore failed, or is overdue.", NULL,
                 report_proof(core, memo, report));
    report_gauge(report, "pgregent_backup_failing",
                 "1: the last backup failed, or the repository cannot be read.", NULL,
                 find_failure(memo, "backup") != NULL || find_failure(memo, "survey") != NULL);
}

/* --- Restores */

json_t *backups_show_kept(const struct backups *backups, const struct core *core)
{
    json_t *kept = json_array();
    for (uint32_t i = 0; i < core->n_slots; i++) {
        JSON_EACH (path, json_object_get(backups_ask_agent(backups, core, i), "kept")) {
            (void)json_array_append_new(
                kept, json_pack("{s:s, s:o}", "node", backups_node_name(core, i), "path",
                                json_printable(json_is_string(path) ? json_string_value(path) : "")));
        }
    }
    return kept;
}

/* Its name ends with the epoch in which the restore began. */
static bool is_of_former_primary(const struct record *record, const json_t *item, unsigned long epoch)
{
    for (unsigned i = 0; i <= record->n_history; i++) {
        const struct recovery *it = i < record->n_history ? &record->history[i] : &record->recovery;
        if (it->restores && epoch <= it->epoch && epoch + it->attempts > it->epoch) {
            return json_text_is(item, "node", it->old_primary_name);
        }
    }
    return false;
}

/* That of the last restore that has kept any, and of the primary before it if that node answers. */
static const json_t *find_newest_kept(const struct core *core, const json_t *kept)
{
    const json_t *newest = NULL;
    unsigned long best = 0;
    JSON_EACH (item, kept) {
        const char *number = strrchr(json_text_at(item, "path"), '-');
        const unsigned long epoch = number != NULL ? strtoul(number + 1, NULL, 10) : 0,
                            rank = 2 * epoch + is_of_former_primary(&core->record, item, epoch);
        newest = rank >= best ? item : newest;
        best = rank >= best ? rank : best;
    }
    return newest;
}

static void report_state(const struct core *core, const struct restore_state *restore, const char *waits_for,
                         struct reconciler_report *report)
{
    const char *target = restore->plan.to, *node = restore->node, *cluster = core->cluster;
    const bool awaits = restore->step == RESTORING_READY && !restore->confirmed;
    const struct problem failure = problem_decode(restore->problem);
    if (restore->step == RESTORING_FAILED) {
        problem_list_add(
            report->problems, REPORT_NOTICE, NULL,
            PROBLEM(.code = "restore_failed", .message = PHRASE("the restore to %s failed", target),
                    .detail = failure.message,
                    .hint = PHRASE("To dismiss this, run \"pgregent restore %s --cancel\".", cluster)));
    } else if (restore->beside) {
        problem_list_add(
            report->problems, REPORT_NOTICE, NULL,
            PROBLEM(.code = "restore_beside", .subject = node,
                    .message = PHRASE("%s %s a copy of the cluster as of %s", node,
                                      awaits ? "has" : "is making", target),
                    .detail = waits_for,
                    .hint = PHRASE("To remove it, run \"pgregent restore %s --cancel\".", cluster)));
    } else if (restore->is_under_way) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "restore_running",
                    .message = awaits ? PHRASE("a restore to %s waits for confirmation", target)
                                      : PHRASE("the cluster is being restored to %s", target),
                    .detail =
                        awaits ? "Until then there are no backups, restarts or switchovers." : waits_for,
                    .hint =
                        awaits
                            ? PHRASE(
                                  "Run \"pgregent restore %s --confirm\" or \"pgregent restore %s --cancel\".",
                                  cluster, cluster)
                            : PHRASE("Follow it with \"pgregent restore %s\".", cluster)));
    }
}

static json_t *show_restore(const struct backups *backups, const struct core *core,
                            const struct restore_state *restore, const char *waits_for)
{
    const json_t *task =
        backups_find_task(backups, core, record_find(&core->record, restore->node), SLOT_COPY, restore->id);
    const json_t *copying = restore->step == RESTORING_COPYING ? task : NULL;
    const json_t *server = restore->step == RESTORING_READY && json_text_is(task, "state", "done")
                               ? json_object_get(task, "result")
                               : NULL;
    return json_pack(
        "{s:I, s:s, s:o, s:o, s:s, s:s, s:s, s:b, s:b, s:o, s:o, s:o, s:o?, s:o, s:o, s:o?, s:o?, s:b, s:b, s:o?, s:o?, s:o}",
        "id", (json_int_t)restore->first_id, "state", restore_step_names[restore->step], "operator",
        fields_encode_optional(restore->operator_name), "time", report_time(restore->time_ms), "node",
        restore->node, "target", restore->plan.to, "backup", restore->plan.backup, "beside", restore->beside,
        "confirmed", restore->confirmed, "phase", show_member(copying, "phase"), "percent",
        show_member(copying, "percent"), "waits_for", fields_encode_optional(waits_for), "last_commit",
        json_deep_copy(restore->copy.last_commit), "socket_dir", show_member(server, "socket_dir"), "port",
        show_member(server, "port"), "former_timeline",
        restore->former_timeline != 0 ? json_integer(restore->former_timeline) : NULL, "problem",
        json_deep_copy(restore->problem), "in_place", restore->in_place, "staging", restore->staging,
        "dropped_databases", json_deep_copy(restore->copy.dropped_databases), "prepared_transactions",
        json_deep_copy(restore->copy.prepared_transactions), "bin_dir", show_member(server, "bin_dir"));
}

void backups_report(const struct backups *backups, const struct core *core, struct reconciler_report *report)
{
    const json_t *policy = backups_memo(backups, core, BACKUPS_MEMO);
    const struct restore_state restore = backups_restore(backups, core);
    json_t *kept = backups_show_kept(backups, core);
    if (policy != NULL) {
        report_policy(backups, core, policy, report);
    } else {
        report_member(report, "backups", json_null());
    }
    if (backups_are_orphaned(backups, core)) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "backups_not_set_up",
                    .message = "WAL is archived to a backup repository, but no backups are taken",
                    .detail = "The schedule is lost when a cluster is adopted anew.",
                    .hint = PHRASE("Run \"pgregent backup setup %s\", with your options for the schedule.",
                                   core->cluster)));
        report_gauge(report, "pgregent_backup_stale", STALE_HELP, NULL, 1);
    }
    if (restore.step != RESTORING_NONE) {
        report_state(core, &restore, runner_waits_for(&backups->restore, core), report);
    }
    report_member(report, "restore",
                  restore.step == RESTORING_NONE
                      ? json_null()
                      : show_restore(backups, core, &restore, runner_waits_for(&backups->restore, core)));
    if (json_array_size(kept) > 0 && !restore.is_replacing) {
        const json_t *newest = find_newest_kept(core, kept);
        problem_list_add(
            report->problems, REPORT_NOTICE, NULL,
            PROBLEM(.code = "restore_data_kept", .message = "the data from before a restore is kept",
                    .detail = PHRASE("The newest is on %s, in %s.", json_text_at(newest, "node"),
                                     json_text_at(newest, "path")),
                    .hint = PHRASE("To delete it on all nodes, run \"pgregent restore %s --release\".",
                                   core->cluster)));
    }
    discarded_data_report(backups, core, kept, report);
    report_member(report, "kept_data", kept);
}
