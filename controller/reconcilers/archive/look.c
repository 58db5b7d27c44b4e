/* One look at a cluster's archiving. It changes nothing in PostgreSQL, and so claims no node. The agent's work is
 * harmless at any time: it only has the server archive files of the cluster's history. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "controller/act/action/queue.h"
#include "controller/act/steps/archiver.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/archive/watch.h"

enum {
    LOOK_DEADLINE_MS = 5000,
    AGENT_TIMEOUT_MS = 2000,
    /* A clean shutdown archives one more segment. The old primary can confirm that once it runs again, which avoids
     * archiving it twice. */
    CONFIRMATION_WAIT_MS = 15000,
    EXAMINE_EVERY_MS = 10000, /* During each attempt, pgBackRest's spool lacks the last error. */
};

/* A segment gets its status file before the flush position passes its end, so that position is read first. */
static const char archiver_sql[] =
    "WITH flush AS MATERIALIZED (SELECT pg_current_wal_flush_lsn() AS lsn)"
    " SELECT current_setting('archive_mode'), pg_size_bytes(current_setting('wal_segment_size')),"
    " pg_size_bytes(current_setting('wal_keep_size')), flush.lsn, ready.oldest, ready.segments,"
    " coalesce(greatest(extract(epoch FROM clock_timestamp() - ready.since), 0) * 1000, 0)::int8, ready.histories = 0,"
    " last_archived_time > coalesce(last_failed_time, '-infinity'),"
    " ready.files > 0 AND last_failed_time > coalesce(last_archived_time, '-infinity'), last_failed_wal,"
    " CASE WHEN ready.segments = 0 THEN (extract(epoch FROM last_archived_time) * 1000)::int8 END"
    " FROM pg_stat_archiver, flush, LATERAL (SELECT count(*) AS files,"
    "  min(left(name, 24) COLLATE \"C\") FILTER (WHERE length(name) = 30) AS oldest,"
    "  count(*) FILTER (WHERE length(name) = 30) AS segments, min(modification) AS since,"
    "  count(*) FILTER (WHERE name LIKE '%.history.ready') AS histories"
    "  FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND flush.lsn IS NOT NULL) ready";
enum {
    MODE,
    SEGMENT_BYTES,
    KEEP_BYTES,
    FLUSHED,
    OLDEST,
    WAITING,
    WAITED,
    HISTORY,
    SUCCEEDED,
    FAILING,
    FAILED,
    ARCHIVED
};

/* The statistics lack the last segment, which is archived after they are saved. But a rewind or clone, which would replace
 * the status files, discards them. So does any start as a standby before PostgreSQL 15. A status file that
 * is not empty was written by a rejoin (agent/wal/archive.h). */
static const char former_sql[] =
    "SELECT string_agg(name, ' ') FROM pg_ls_archive_statusdir(), pg_stat_archiver"
    " WHERE name ~ '^[0-9A-F]+([.]history)?[.]done$' AND size = 0 AND last_archived_wal IS NOT NULL";

static uint64_t read_number(const struct action *action, int column)
{
    return strtoull(action_text(action, 0, column), NULL, 10);
}

static bool read_archiver(const struct action *action, struct archiver *ret_archiver)
{
    const char *mode = action_text(action, 0, MODE);
    struct archiver archiver = {.epoch = action->record.committed_epoch,
                                .mode = strcmp(mode, "always") == 0 ? ARCHIVE_ALWAYS
                                        : strcmp(mode, "on") == 0   ? ARCHIVE_ON
                                                                    : ARCHIVE_OFF,
                                .segment_bytes = read_number(action, SEGMENT_BYTES),
                                .keep_bytes = read_number(action, KEEP_BYTES),
                                .waiting = read_number(action, WAITING),
                                .waited_ms = read_number(action, WAITED),
                                .has_archived_history = action_true(action, 0, HISTORY),
                                .has_succeeded = action_true(action, 0, SUCCEEDED),
                                .is_failing = action_true(action, 0, FAILING)};
    if (archiver.segment_bytes == 0 || archiver.segment_bytes > UINT32_MAX) {
        return false;
    }
    uint32_t timeline;
    uint64_t oldest;
    archiver.next_segment = action_lsn(action, 0, FLUSHED) / archiver.segment_bytes;
    if (segment_parse(action_text(action, 0, OLDEST), archiver.segment_bytes, &timeline, &oldest) &&
        oldest < archiver.next_segment) {
        archiver.next_segment = oldest;
    }
    const char *failed = action_text(action, 0, FAILED);
    if (strlen(failed) < FAILED_SIZE && failed[strspn(failed, "0123456789ABCDEF.abchikloprstuy")] == '\0') {
        (void)snprintf(archiver.failed, sizeof archiver.failed, "%s", failed);
    }
    archiver.archived_ms = (int64_t)read_number(action, ARCHIVED);
    archiver.archived_ms = archiver.archived_ms != 0 ? archiver.archived_ms : ret_archiver->archived_ms;
    archiver.has_conflict = ret_archiver->has_conflict && archiver.is_failing &&
                            strcmp(archiver.failed, ret_archiver->failed) == 0;
    *ret_archiver = archiver;
    return true;
}

static void on_queued(struct agent_call *call)
{
    struct action *action = call->data;
    struct watch *watch = action->data;
    if (call->error == ERR_OK && call->code == AGENT_DONE) {
        watch->trouble[0] = '\0';
        progress_note_agent(&watch->progress, &action->record, call->result, clock_wall_ms());
        watch->archiver.has_conflict |= json_is_true(json_object_get(call->result, "conflict"));
        if (watch->archiver.is_failing && watch->progress.suspect[0] == '\0') {
            watch->examined_ms = uv_now(watch->host->loop);
            (void)memcpy(watch->examined, watch->archiver.failed, sizeof watch->examined);
        }
    } else {
        (void)snprintf(watch->trouble, sizeof watch->trouble, "%.200s",
                       call->output[0] != '\0' ? call->output : error_text(call->error));
        watch->trouble[strcspn(watch->trouble, "\n")] = '\0';
    }
    action_arrived(action, NULL);
}

/* Nothing is known about the files of earlier timelines until pgregent has promoted a node itself. */
static void queue_inherited(struct action *action, int next)
{
    struct watch *watch = action->data;
    const struct record *record = &action->record;
    const struct archiver *archiver = &watch->archiver;
    char stamp[STAMP_SIZE];
    const struct agent_order order = {
        .verb = "archive",
        .cluster = record->settings.cluster,
        .node = action->spec,
        .epoch = record->epoch,
        .stamp = stamp_format(action->executor->options.group, record, record->primary, record->epoch,
                              record->rule_number, stamp, sizeof stamp),
        .system_identifier = record->system_identifier,
        .arguments = json_pack(
            "{s:o, s:s?, s:b, s:I}", "ranges", progress_list_inherited(&watch->progress, record), "withdraw",
            archiver->is_failing ? archiver->failed : NULL, "retry", archiver->has_succeeded, "timeline",
            (json_int_t)(record->recovery.id != 0 ? record->timeline : 0)),
        .timeout_ms = AGENT_TIMEOUT_MS};
    watch->call.data = action;
    action_expect(action, next);
    agent_call_start(&watch->call, watch->host->loop, &order, on_queued);
}

static void give_up(struct action *action, const char *why)
{
    struct watch *watch = action->data;
    char reason[TEXT_SIZE];
    (void)snprintf(reason, sizeof reason, "the old primary was not seen to archive them, and %s %s",
                   action->spec->name, why);
    progress_give_up(&watch->progress, &action->record, reason, clock_wall_ms());
}

/* The old primary of a switchover normally leaves its last segment to the new one, which must not recycle it. */
static bool awaits_confirmation(const struct watch *watch, const struct record *record)
{
    const struct archiver *archiver = &watch->archiver;
    uint64_t kept = archiver->keep_bytes / archiver->segment_bytes;
    bool is_urgent = watch->has_agent && kept >= HOLD_KEEP_SEGMENTS &&
                     archiver->next_segment + archiver->waiting > watch->progress.segment + kept / 2;
    return record->recovery.kind == RECOVERY_SWITCHOVER && watch->former == NO_NODE && !is_urgent &&
           uv_now(watch->host->loop) - watch->epoch_since_ms < CONFIRMATION_WAIT_MS;
}

/* Is archiving perhaps stalled by a file that a kill or an earlier role has left? */
static bool has_question(const struct watch *watch)
{
    const struct archiver *archiver = &watch->archiver;
    return watch->progress.suspect[0] != '\0' ||
           (archiver->mode == ARCHIVE_ON && watch->has_agent && archiver->is_failing &&
            (strcmp(archiver->failed, watch->examined) != 0 ||
             (!archiver->has_conflict &&
              uv_now(watch->host->loop) - watch->examined_ms >= EXAMINE_EVERY_MS)));
}

static void run_look(struct action *action, int step)
{
    enum { START, ASK, READ, ASK_FORMER, READ_FORMER, DECIDE, FINISH };
    struct watch *watch = action->data;
    struct archive_progress *progress = &watch->progress;
    const struct archiver *archiver = &watch->archiver;
    const struct record *record = &action->record;
    switch (step) {
    case START: action_reach(action, record->primary, ASK); return;
    case ASK: action_ask(action, action_source(action), READ, "%s", archiver_sql); return;
    case READ:
        if (!read_archiver(action, &watch->archiver)) {
            action_fail(action, ERR_INVALID, "%s reports no valid wal_segment_size", action->spec->name);
        } else if (archiver->mode == ARCHIVE_ALWAYS) {
            progress->suspect[0] = '\0';
            action_go(action, FINISH);
        } else if (progress_count_inherited(progress, record) > 0 && watch->former != NO_NODE) {
            action_rescue(action, DECIDE);
            action_reach(action, watch->former, ASK_FORMER);
        } else {
            action_go(action, DECIDE);
        }
        return;
    case ASK_FORMER:
        action_rescue(action, DECIDE);
        action_ask(action, action_source(action), READ_FORMER, "%s", former_sql);
        return;
    case READ_FORMER:
        progress_note_former(progress, record, action_text(action, 0, 0));
        action_go(action, DECIDE);
        return;
    case DECIDE:
        action->error.code = ERR_OK; /* The old primary need not answer. */
        if (progress->segment_bytes == 0 && archiver->mode == ARCHIVE_ON) { /* The first look. */
            progress->segment_bytes = archiver->segment_bytes;
            progress_note_primary(progress, record, archiver->next_segment, archiver->has_archived_history);
        }
        if (progress_count_inherited(progress, record) > 0 ? awaits_confirmation(watch, record)
                                                           : !has_question(watch)) {
            action_go(action, FINISH);
        } else if (archiver->mode == ARCHIVE_ON && watch->has_agent) {
            queue_inherited(action, FINISH);
        } else {
            give_up(action,
                    archiver->mode == ARCHIVE_OFF ? "has archive_mode = off" : "has no agent to queue them");
            action_go(action, FINISH);
        }
        return;
    case FINISH:
        progress->is_failing = archiver->is_failing;
        if (archiver->mode == ARCHIVE_ALWAYS || progress_count_inherited(progress, record) == 0) {
            progress->segment_bytes = archiver->mode == ARCHIVE_OFF ? 0 : archiver->segment_bytes;
            watch->trouble[0] = '\0';
            if (archiver->mode != ARCHIVE_OFF) {
                progress_note_primary(progress, record, archiver->next_segment,
                                      archiver->has_archived_history);
            }
        }
        action_return(action);
        return;
    default: return;
    }
}

static uint32_t find_former(const struct core *core)
{
    const struct recovery *recovery = &core->record.recovery;
    if (recovery->attempts != 1 || recovery->old_primary >= NODES_MAX ||
        recovery->old_primary == core->record.primary) {
        return NO_NODE;
    }
    return node_status_of(core, recovery->old_primary).streaming ? recovery->old_primary : NO_NODE;
}

void archive_look(struct watch *watch, const struct core *core, void (*done)(struct action *action, int code))
{
    const struct reconciler_host *host = watch->host;
    const struct command command = {.node = core->record.primary,
                                    .epoch = core->record.epoch,
                                    .rule_number = core->record.rule_number,
                                    .deadline_ms = LOOK_DEADLINE_MS};
    progress_read(host->memo(host->data, core->cluster, ARCHIVE_MEMO), &watch->progress);
    watch->has_agent = config_has_agents(host->config, core->cluster);
    watch->former = find_former(core);
    struct action *action = action_new(host->executor, &core->record, &command, run_look);
    action->is_probing = true;
    action->data = watch;
    action->is_leading = true;
    action->conclude = done;
    executor_enter(action);
}
