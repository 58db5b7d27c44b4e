/* What status, the metrics and the switchover gate say about the WAL archive. */
#include <stdio.h>

#include "base/clock.h"
#include "controller/reconcilers/archive/watch.h"

enum {
    STALLED_AFTER_MS = 60000, /* An archive command that hangs never counts as failed. */
    ORDINARY_BACKLOG_SEGMENTS = 4,
    LINE_SIZE = 512,
};

static bool is_stalled(const struct archiver *archiver)
{
    return archiver->mode != ARCHIVE_OFF && (archiver->is_failing || archiver->waited_ms >= STALLED_AFTER_MS);
}

static json_t *show_gap(const struct archive_gap *gap)
{
    char time[CLOCK_TEXT_SIZE];
    return gap->files == 0 ? json_null()
                           : json_pack("{s:s, s:s, s:I, s:s, s:s}", "first", gap->first, "last", gap->last,
                                       "files", (json_int_t)gap->files, "reason", gap->reason, "time",
                                       clock_format(gap->time_ms, time, sizeof time));
}

static void report_gap(const struct core *core, const struct archive_gap *gap,
                       struct reconciler_report *report)
{
    char message[LINE_SIZE], detail[LINE_SIZE], hint[LINE_SIZE];
    if (gap->files == 1) {
        (void)snprintf(message, sizeof message, "the WAL archive may lack %s", gap->first);
    } else {
        (void)snprintf(message, sizeof message, "the WAL archive may lack %llu files from %s to %s",
                       (unsigned long long)gap->files, gap->first, gap->last);
    }
    (void)snprintf(detail, sizeof detail, "Recovery from an earlier backup would stop there. Cause: %s.",
                   gap->reason);
    (void)snprintf(
        hint, sizeof hint,
        "Take a new base backup, or archive these files. Then run \"pgregent archive acknowledge %s\".",
        core->cluster);
    problem_list_add(report->problems, REPORT_WARNING, NULL,
                     PROBLEM(.code = "archive_gap", .message = message, .detail = detail, .hint = hint));
}

static void report_inherited(const char *primary, uint64_t inherited, const char *trouble,
                             struct reconciler_report *report)
{
    char message[LINE_SIZE], hint[LINE_SIZE];
    (void)snprintf(message, sizeof message, "%llu WAL file%s of the old primary may not be archived yet",
                   (unsigned long long)inherited, inherited == 1 ? "" : "s");
    (void)snprintf(hint, sizeof hint, "Start pgregent-agent on %s before a checkpoint recycles them.",
                   primary);
    if (trouble[0] == '\0') {
        problem_list_add(report->problems, REPORT_NOTICE, primary,
                         PROBLEM(.code = "archive_inherited", .subject = primary, .message = message));
    } else {
        problem_list_add(report->problems, REPORT_WARNING, primary,
                         PROBLEM(.code = "archive_inherited", .subject = primary, .message = message,
                                 .detail = trouble, .hint = hint));
    }
}

static void report_stall(const char *primary, const struct archiver *archiver,
                         struct reconciler_report *report)
{
    char message[LINE_SIZE], detail[LINE_SIZE];
    const char *failed = archiver->is_failing ? archiver->failed : "";
    (void)snprintf(message, sizeof message, "WAL archiving is %s on %s",
                   archiver->is_failing ? "failing" : "behind", primary);
    (void)snprintf(detail, sizeof detail, "Segments waiting: %llu; the oldest file for %llu s.%s%s%s",
                   (unsigned long long)archiver->waiting, (unsigned long long)(archiver->waited_ms / 1000),
                   *failed != '\0' ? " The last attempt failed for " : "", failed,
                   *failed != '\0' ? "." : "");
    problem_list_add(
        report->problems, REPORT_WARNING, primary,
        PROBLEM(.code = "archive_stalled", .subject = primary, .message = message, .detail = detail,
                .hint =
                    archiver->has_conflict
                        ? "The repository has that file with other contents, as after a restore of the hosts from VM backups. Archiving goes on in a new branch of it, once backups are set up."
                        : "Check archive_command and the server log on that node."));
}

void archive_report(const struct core *core, const struct archive_progress *progress,
                    const struct archiver *archiver, const char *trouble, struct reconciler_report *report)
{
    if (progress->segment_bytes == 0 && progress->gap.files == 0) {
        report_member(report, "archive", json_null());
        return;
    }
    const char *primary = core->record.nodes[core->record.primary].spec.name;
    uint64_t inherited = progress_count_inherited(progress, &core->record);
    char lsn[LSN_TEXT_SIZE];
    report_member(
        report, "archive",
        json_pack("{s:s, s:o, s:o, s:I, s:o}", "archived_before",
                  lsn_format(progress_first_open(progress) * progress->segment_bytes, lsn, sizeof lsn),
                  "waiting", archiver == NULL ? json_null() : json_integer((json_int_t)archiver->waiting),
                  "failing", archiver == NULL ? json_null() : json_boolean(archiver->is_failing), "inherited",
                  (json_int_t)inherited, "gap", show_gap(&progress->gap)));
    char time[CLOCK_TEXT_SIZE];
    (void)json_object_set_new(json_object_get(report->members, "archive"), "archived_until",
                              archiver == NULL || archiver->archived_ms == 0
                                  ? json_null()
                                  : json_string(clock_format(archiver->archived_ms, time, sizeof time)));
    report_gauge(report, "pgregent_archive_gap_files",
                 "WAL files that the archive may lack after a promotion.", NULL, (double)progress->gap.files);
    report_gauge(report, "pgregent_archive_inherited_files",
                 "WAL files of former primaries that are not known to be archived yet.", NULL,
                 (double)inherited);
    if (progress->gap.files > 0) {
        report_gap(core, &progress->gap, report);
    }
    if (inherited > 0) {
        report_inherited(primary, inherited, trouble, report);
    }
    if (archiver != NULL) {
        report_gauge(report, "pgregent_archive_waiting_segments",
                     "Segments that the primary has yet to archive.", NULL, (double)archiver->waiting);
        report_gauge(report, "pgregent_archive_failing", "1: the primary's last attempt to archive failed.",
                     NULL, archiver->is_failing);
        if (is_stalled(archiver)) {
            report_stall(primary, archiver, report);
        }
    }
}

bool archive_bars_switchover(const struct core *core, const struct archiver *archiver, bool has_agent,
                             struct kept_problem *ret_why)
{
    /* A standby is only sure to have the segments within wal_keep_size. The shutdown completes one more. */
    bool can_catch_up =
        has_agent && (archiver->waiting + 2) * archiver->segment_bytes <= archiver->keep_bytes;
    bool is_behind = is_stalled(archiver) || archiver->waiting > ORDINARY_BACKLOG_SEGMENTS;
    if (archiver->mode != ARCHIVE_ON || !is_behind || can_catch_up) {
        return false;
    }
    const char *primary = core->record.nodes[core->record.primary].spec.name;
    problem_keep(ret_why,
                 PROBLEM(.code = "archive_stalled", .subject = primary,
                         .message = PHRASE(
                             "WAL archiving is %s on %s, and a switchover could leave a gap in the archive",
                             archiver->is_failing ? "failing" : "behind", primary),
                         .hint = PHRASE("%s, or accept the risk with --skip-hook archive.",
                                        archiver->is_failing ? "Fix archive_command"
                                                             : "Wait until it has caught up")));
    return true;
}
