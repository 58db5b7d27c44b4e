#include "agent/discarded/discard.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "agent/discarded/divergence.h"
#include "agent/discarded/kept.h"
#include "agent/discarded/relations.h"
#include "agent/discarded/set_aside.h"
#include "agent/discarded/tail.h"
#include "agent/postmaster.h"
#include "agent/server/journal.h"
#include "agent/server/node.h"
#include "agent/server/planned_stop.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/json_each.h"
#include "base/json_stream.h"

/* A worker carries out one job. A clone may take hours, and the primary is not asked again after it. */
static struct lineage primary_lineage;
static uint64_t divergence; /* See divergence_find(). */

static bool is_standby(const struct job *job)
{
    enum control_state state = control_read_state(job->data);
    return state == CONTROL_IN_ARCHIVE_RECOVERY || state == CONTROL_SHUT_DOWN_IN_RECOVERY ||
           (path_exists(TEXT("%s/backup_label", job->data)) && !backup_label_is_of_primary(job->data));
}

static uint64_t count_transactions(const json_t *report)
{
    return json_count_at(report, "commits") + json_count_at(report, "prepared");
}

static bool may_have_commits(const json_t *report)
{
    return count_transactions(report) > 0 || json_object_get(report, "unread") != NULL;
}

/* --- The report */

static json_t *begin_report(const struct job *job, const struct fork *fork)
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I, s:b}", "epoch", (json_int_t)job->epoch, "time_ms",
                     (json_int_t)clock_wall_ms(), "timeline", (json_int_t)fork->at.timeline, "lsn",
                     (json_int_t)fork->at.lsn, "next_timeline", (json_int_t)fork->next_timeline,
                     "own_timeline", fork->has_own_timeline);
}

static const char *summarize(const json_t *report, char ret_text[TEXT_SIZE])
{
    uint64_t n = count_transactions(report);
    const char *unread = json_text_at(report, "unread");
    if (n == 0 && *unread != '\0') {
        return text_format(ret_text, TEXT_SIZE, "may have commits that the primary lacks: %.120s", unread);
    }
    return text_format(ret_text, TEXT_SIZE, "has %s%" PRIu64 " commit%s that the primary lacks",
                       *unread != '\0' ? "at least " : "", n, n == 1 ? "" : "s");
}

static void save(struct job *job, json_t *report)
{
    char text[TEXT_SIZE];
    if (may_have_commits(report)) {
        const char *wal = json_text_at(report, "wal"), *error = json_text_at(report, "wal_error");
        log_warning("discarded.found",
                    "commits=%" PRIu64 " wal=\"%s\" reason_code=commits_at_risk message=\"%s\" msg=\"%s %s\"",
                    count_transactions(report), wal, *error != '\0' ? error : json_text_at(report, "unread"),
                    job->node, summarize(report, text));
    }
    if (!kept_save(job->config, report)) {
        job_warn(job,
                 PROBLEM(.code = "file_access_failed",
                         .message = TEXT("%s, and the report could not be written to %s: %s",
                                         summarize(report, text), job->config->state_dir, strerror(errno))));
    }
}

/* A repair that fails is tried again every few seconds, so WAL that has not changed is not read again. An earlier
 * attempt may also have seen WAL that is gone by now. */
static void examine_tail(struct job *job, struct tail *tail, json_t *report)
{
    json_t *reports = kept_load(job->config), *earlier = kept_find(reports, tail->fork);
    tail_list(job, tail);
    const char *fingerprint = TEXT("%" PRIx64, tail->fingerprint);
    if (strcmp(json_text_at(earlier, "fingerprint"), fingerprint) == 0) {
        (void)json_object_update(report, earlier);
        json_decref(reports);
        return;
    }
    tail_read(job, tail, report);
    (void)json_object_update_new(
        report, json_pack("{s:s, s:o*}", "fingerprint", fingerprint, "unread", json_printable(tail->unread)));
    job_step(job, "discard.read");
    if (count_transactions(report) >= count_transactions(earlier)) {
        json_t *relations = json_object_get(report, "relations");
        relations_recall(relations, json_object_get(earlier, "relations"));
        (void)relations_name(job, relations, false);
        if (may_have_commits(report)) {
            kept_copy(job->config, report, &tail->segments);
        }
        job_step(job, "discard.copied");
        save(job, report);
    }
    json_decref(reports);
}

/* NULL: the node is a standby that has only the primary's WAL. @primary is NULL the second time. */
static json_t *examine(struct job *job, struct primary *primary)
{
    struct tail tail = {0};
    struct error err;
    char *history = NULL;
    size_t length;
    bool is_readable =
        wal_open(job, job->data, &tail.wal) && (tail.lineage.timeline = wal_newest_timeline(&tail.wal)) != 0;
    const uint32_t timeline = tail.lineage.timeline;
    (void)file_read(TEXT("%s/pg_wal/%08" PRIX32 ".history", job->data, timeline), &history, &length, &err);
    tail.lineage.history = history != NULL ? history : "";
    bool is_namesake = !is_standby(job) &&
                       primary_has_other_timeline(job, timeline, settings_read_stamp(job->data).rule_number);
    struct fork fork = fork_find(tail.lineage, primary_lineage, is_namesake);
    json_t *report = NULL;
    tail.fork = fork.at;
    if (is_readable && primary != NULL) {
        divergence = divergence_find(job, primary, &tail);
    }
    if (divergence != 0) {
        tail.fork = fork.at =
            (struct position){lineage_timeline_before(tail.lineage, divergence), divergence};
        fork.next_timeline =
            is_standby(job) ? 0 : fork.next_timeline; /* No failover has left that WAL behind. */
    }
    if (is_readable && fork.at.lsn != 0) {
        report = begin_report(job, &fork);
        examine_tail(job, &tail, report);
    } else if (!is_standby(job)) {
        report = begin_report(job, &fork);
        (void)json_object_set_new(
            report, "unread",
            json_string(is_readable ? "it ran as a primary, and no history file shows where it diverged"
                                    : "its pg_control or pg_wal cannot be read"));
        save(job, report);
    }
    names_release(&tail.segments);
    free(history);
    return report;
}

/* --- Holding, and setting aside */

/* May @report be about commits that were acknowledged? @policy is the request's "hold" or "set_aside". */
static bool is_at_risk(const json_t *policy, const json_t *report, uint64_t next_timeline)
{
    bool is_lossless = false;
    JSON_EACH (timeline, json_object_get(policy, "lossless_timelines")) {
        is_lossless |= (uint64_t)json_integer_value(timeline) == next_timeline;
    }
    return policy != NULL && may_have_commits(report) &&
           (!is_lossless || json_is_true(json_object_get(report, "own_timeline")));
}

/* WAL that cannot be read is no reason to keep damaged files, if the last failover has lost nothing. */
static bool is_worth_keeping(const json_t *policy, const json_t *report)
{
    const uint64_t next = json_count_at(report, "next_timeline");
    const bool is_unknown = next == 0 && count_transactions(report) == 0;
    return is_at_risk(policy, report, is_unknown ? primary_lineage.timeline : next);
}

/* The controllers fence a primary that runs, and complete the fence of one that is started here. A standby may
 * never get ready without an upstream. */
static void start_for_inspection(struct job *job)
{
    struct postmaster postmaster;
    struct kept_problem reason;
    if (postmaster_read(job->data, &postmaster)) {
        return;
    }
    server_write_fence(job);
    if (planned_stop_read(job->config, NULL) != STOP_NONE) {
        return;
    }
    if (path_exists(TEXT("%s/standby.signal", job->data))) {
        server_start_without_waiting(job);
    } else if (server_try_start(job, &reason) != START_READY) {
        job_say_problem(job, problem_borrow(&reason));
    }
}

static void name_relations(struct job *job, struct position fork, bool is_repaired)
{
    json_t *reports = kept_load(job->config), *report = kept_find(reports, fork);
    if (relations_name(job, json_object_get(report, "relations"), is_repaired)) {
        (void)kept_save(job->config, report);
    }
    json_decref(reports);
}

static _Noreturn void hold(struct job *job, const json_t *report, enum agent_code code, const char *message)
{
    start_for_inspection(job);
    name_relations(job, kept_fork(report), false);
    job_hold(job, code, PROBLEM(.code = "commits_at_risk", .message = message));
}

/* Returns whether the node's data has to be set aside, which only a clone can do. */
static bool protect(struct job *job, const json_t *report)
{
    static bool has_room; /* The second look would count the copy that has been made meanwhile. */
    char text[TEXT_SIZE], why[PHRASE_SIZE];
    const json_t *policy = json_object_get(job->arguments, "set_aside");
    if (is_at_risk(json_object_get(job->arguments, "hold"), report, json_count_at(report, "next_timeline"))) {
        hold(job, report, AGENT_HELD, summarize(report, text));
    }
    if (!is_worth_keeping(policy, report)) {
        return false;
    }
    has_room = has_room || path_exists(TEXT("%s/new/PG_VERSION", job->work)) ||
               set_aside_find_obstacle(job, why) == NULL;
    if (!has_room && json_is_true(json_object_get(policy, "may_hold"))) {
        hold(job, report, AGENT_HELD_FOR_ROOM, PHRASE("%s; %s", summarize(report, text), why));
    }
    if (has_room && strcmp(job->verb, "reclone") != 0) {
        job_ask_for_clone(job, "%s, so its data is kept beside a clone", summarize(report, text));
    }
    return has_room;
}

/* --- The steps of a repair */

void discard_before_stop(struct job *job, struct primary *primary)
{
    if (!journal_has_server(job)) {
        return;
    }
    primary_lineage = (struct lineage){primary->position.timeline, primary_history(job, primary)};
    json_t *report = examine(job, primary);
    /* That may have taken a minute, and a failover may need the server by now. */
    if (node_was_placed_since(job) || (strcmp(job->verb, "rejoin") == 0 && node_has_newer_orders(job))) {
        job_try_later(
            job, PROBLEM(.code = "request_outdated",
                         .message =
                             "nothing was changed: the node was reconfigured while its WAL was being read"));
    }
    if (may_have_commits(report)) {
        primary_identify(job, primary);
    }
    (void)protect(job, report);
    json_decref(report);
}

void discard_after_stop(struct job *job)
{
    if (primary_lineage.history == NULL || !journal_has_server(job)) {
        return;
    }
    json_t *report = examine(job, NULL);
    if (protect(job, report)) {
        set_aside(job);
    }
    json_decref(report);
}

/* The report may be that of an earlier request, which was interrupted. */
void discard_after_repair(struct job *job)
{
    json_t *reports = kept_load(job->config);
    const json_t *newest = json_array_get(reports, json_array_size(reports) - 1);
    name_relations(job, kept_fork(newest), true);
    json_decref(reports);
}
