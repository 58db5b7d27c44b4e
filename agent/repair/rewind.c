#include "agent/repair/rewind.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/activity.h"
#include "agent/configure/rollback.h"
#include "agent/data/places.h"
#include "agent/discarded/discard.h"
#include "agent/postmaster.h"
#include "agent/repair/clone.h"
#include "agent/repair/copy.h"
#include "agent/repair/delta.h"
#include "agent/repair/rewind_filter.h"
#include "agent/repair/source.h"
#include "agent/repair/supply.h"
#include "agent/repair/target.h"
#include "agent/repair/unrecovered.h"
#include "agent/repair/verification.h"
#include "agent/server/journal.h"
#include "agent/server/node.h"
#include "agent/server/planned_stop.h"
#include "agent/server/primary.h"
#include "agent/server/proof.h"
#include "agent/server/server.h"
#include "agent/server/unit.h"
#include "agent/server/wal_archive.h"
#include "agent/settings.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/pg_blocking.h"

#define NEEDS_CLONE ": it needs a clone"
#define START_LINE  "rewinding from last common checkpoint at "

enum {
    SHUTDOWN_BUDGET_MS = 40000,
    SUPERSEDED_SILENCE_MS = 20000,
    CHECK_LASTS_MS = 5000,
    STARTUP_WATCH_MS = 2000,
    LOOK_EVERY_MS = 100,
};

struct rejoin {
    struct job *job;
    struct primary primary;
    struct supply supply;
    enum control_state state;
    uint32_t timeline; /* The node's. */
    struct position fork;
    char copies[TEXT_SIZE]; /* For FILTER_COPIES. */
    uint64_t wal_bytes;     /* Of those segments. */
    bool has_start;         /* pg_rewind has printed the last common checkpoint. */
    bool has_plan;          /* pg_rewind has printed it. Until then it only reads. */
    uint64_t heard_ms;
};

/* --- Has it diverged? */

static bool was_in_recovery(const struct rejoin *rejoin)
{
    return rejoin->state == CONTROL_SHUT_DOWN_IN_RECOVERY || rejoin->state == CONTROL_IN_CRASH_RECOVERY ||
           rejoin->state == CONTROL_IN_ARCHIVE_RECOVERY;
}

/* pg_waldump fails alike on a segment that it cannot open and on one without the record. */
static void require_readable_wal(struct job *job)
{
    struct names names;
    (void)directory_list(TEXT("%s/pg_wal", job->data), &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *path = TEXT("%s/pg_wal/%s", job->data, names.list[i]);
        job_require(job, strlen(names.list[i]) != SEGMENT_NAME_SIZE - 1 || access(path, R_OK) == 0, "read",
                    path);
    }
    names_release(&names);
}

/* The end of what the primary shares with the node's timeline; 0 if it was never on that. */
static uint64_t find_limit(struct rejoin *rejoin)
{
    if (rejoin->timeline == rejoin->primary.position.timeline) {
        return rejoin->primary.position.lsn;
    }
    return history_find_end(supply_lineage(&rejoin->supply).history, rejoin->timeline);
}

/* pg_rewind compares only the numbers of timelines (R10). */
static bool has_own_timeline(const struct rejoin *rejoin)
{
    return (rejoin->timeline == rejoin->primary.position.timeline && !was_in_recovery(rejoin)) ||
           primary_has_other_timeline(rejoin->job, rejoin->timeline,
                                      settings_read_stamp(rejoin->job->data).rule_number);
}

/* Does a record begin at @lsn that was never completed? It may be longer than a segment. The server would then ask
 * the primary for what follows its part, instead of what took the record's place. If the next page was
 * written, the WAL goes on. */
static bool has_partial_record(const struct rejoin *rejoin, uint64_t lsn)
{
    const struct wal *wal = &rejoin->supply.wal;
    uint64_t next = (lsn / wal->page_bytes + 1) * wal->page_bytes;
    if (rejoin->state == CONTROL_SHUT_DOWN || rejoin->timeline == rejoin->primary.position.timeline) {
        return false;
    }
    if (next % wal->segment_bytes == 0) {
        next -= wal->page_bytes; /* The next segment may be missing: rather one rewind too many. */
    }
    return wal_has_page(wal, (struct position){rejoin->timeline, next});
}

/* The node's checkpoints since the fork at @lsn may have removed WAL that pg_rewind reads, but only after it was archived.
 * pg_rewind notices segments of another server, because they do not lead on to the node's. */
static void fetch_own_wal(const struct rejoin *rejoin, uint64_t lsn)
{
    const struct wal *wal = &rejoin->supply.wal;
    char name[SEGMENT_NAME_SIZE];
    struct room room = {0};
    const uint64_t first = supply_segment_start(&rejoin->supply, lsn - 1);
    struct position at = {rejoin->timeline, supply_segment_start(&rejoin->supply, wal->redo_lsn)};
    while (at.lsn > first &&
           wal_has_segment(wal, (struct position){at.timeline, at.lsn - wal->segment_bytes})) {
        at.lsn -= wal->segment_bytes;
    }
    (void)room_add(&room, TEXT("%s/pg_wal", wal->directory), at.lsn > first ? at.lsn - first : 0);
    for (bool goes_on = !room_is_short(&room, 1, 1, 0); goes_on && at.lsn > first;) {
        at.lsn -= wal->segment_bytes;
        (void)wal_segment_name(wal, at, name);
        goes_on = wal_archive_fetch(rejoin->job, name, TEXT("%s/pg_wal/%s", wal->directory, name));
    }
    room_release(&room);
}

/* Has the primary the same WAL before @lsn? A former primary has sent it all of that. But an old copy that was
 * started as a primary has written other records at the same positions. The last pages are enough, because each
 * record has a checksum. Without them, in pg_wal or the archive, the primary cannot lead the node on from there. */
static bool shares_wal(struct rejoin *rejoin, uint64_t lsn)
{
    const struct wal *wal = &rejoin->supply.wal;
    uint64_t last = (lsn - 1) % wal->segment_bytes;
    uint64_t offset = last < wal->page_bytes ? 0 : (last / wal->page_bytes - 1) * wal->page_bytes;
    size_t length = last + 1 - offset;
    struct position start = {wal_newest_timeline_at(wal, lsn - 1), lsn - length};
    unsigned char *ours = allocate(length), *theirs = allocate(length);
    long n = primary_read_wal(rejoin->job, &rejoin->primary, wal, start.lsn, theirs, length);
    if (n < 0) {
        primary_fail(rejoin->job, &rejoin->primary, "cannot read the WAL of",
                     "Check the login and grants of rewind.user.");
    }
    errno = 0;
    bool is_same = wal_read(wal, start, ours, length);
    job_require(rejoin->job, is_same || errno == 0 || errno == ENOENT, "read the WAL in", wal->directory);
    if (is_same && n == 0 && supply_fetch_spare(&rejoin->supply, lsn - 1)) {
        n = file_read_at(TEXT("%s/" SPARE_SEGMENT, rejoin->job->work), offset, theirs, length);
    }
    is_same = is_same && n == (long)length && memcmp(ours, theirs, length) == 0;
    free(ours);
    free(theirs);
    return is_same;
}

/* After a rewind or a restore, the node's pages are ahead of its WAL until it has caught up. If a failover abandons that
 * WAL, nothing tells pg_rewind which pages those are. */
static bool is_ahead_of_its_wal(const struct rejoin *rejoin)
{
    const struct position needed = rejoin->supply.wal.consistent_at;
    const struct wal *wal = &rejoin->supply.wal;
    const uint64_t unit =
        needed.lsn % wal->segment_bytes == 0 ? wal->segment_bytes : wal->page_bytes; /* After a switch. */
    if (needed.lsn <= rejoin->fork.lsn) {
        return false;
    }
    const struct position last = {wal_newest_timeline_at(wal, needed.lsn - 1),
                                  (needed.lsn - 1) / unit * unit};
    if (needed.timeline > rejoin->timeline || !wal_has_page(wal, last)) {
        return true;
    }
    const uint64_t end = unit == wal->page_bytes ? wal_find_end(rejoin->job, wal, last) : 0;
    return end != 0 && end < needed.lsn;
}

/* --- pg_rewind */

/* Returns the redo point of the primary's last checkpoint. */
static uint64_t await_source(struct rejoin *rejoin)
{
    uint64_t redo_lsn = 0;
    struct job *job = rejoin->job;
    struct primary *primary = &rejoin->primary;
    char *checkpoint = primary_ask(
        job, primary,
        "SELECT timeline_id || ' ' || redo_lsn FROM pg_control_checkpoint() WHERE has_function_privilege("
        "'pg_read_binary_file(text, bigint, bigint, boolean)', 'EXECUTE')");
    if (checkpoint == NULL) {
        primary_fail(job, primary, "pg_rewind cannot log in to", "Check rewind.user and pg_hba.conf.");
    }
    if (*checkpoint == '\0') {
        job_try_later(job, PROBLEM(.code = "primary_query_failed",
                                   .message = "pg_rewind needs EXECUTE on pg_read_binary_file()",
                                   .hint = "Grant it to rewind.user."));
    }
    /* Until the checkpoint after its promotion, pg_rewind before 16 takes the new primary for the old one. */
    if (job->version < 16 && strtoul(checkpoint, NULL, 10) != primary->position.timeline) {
        job_try_later(
            job, PROBLEM(.code = "awaiting_checkpoint",
                         .message = TEXT("waiting for %s to complete its first checkpoint as the primary",
                                         primary->name)));
    }
    (void)lsn_parse(text_after(checkpoint, " "), &redo_lsn);
    free(checkpoint);
    return redo_lsn;
}

/* What would make pg_rewind fail part-way, or delete data that the primary should have. Returns the size of its
 * databases. */
static uint64_t check_files(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    struct primary *primary = &rejoin->primary;
    struct inventory own, theirs;
    target_require_writable(job, primary, rejoin->wal_bytes, &theirs);
    inventory_read(job->data, &own);
    if (!source_verify(job, primary, &own, &theirs)) {
        source_fail_unverified(job, primary);
    }
    const uint64_t bytes = inventory_measure(&theirs, "");
    inventory_release(&own);
    inventory_release(&theirs);
    return bytes;
}

/* After a long absence, replaying the WAL since the fork takes longer than a fresh copy. */
static void compare_costs(struct rejoin *rejoin, uint64_t data_bytes)
{
    struct job *job = rejoin->job;
    struct delta delta;
    struct room room = {0};
    const uint64_t fork_lsn = rejoin->fork.lsn, own_lsn = rejoin->supply.wal.checkpoint_lsn;
    const struct estimate estimate = {.data_bytes = data_bytes,
                                      .changed_bytes = own_lsn > fork_lsn ? own_lsn - fork_lsn : 0,
                                      .fork_wal_bytes = rejoin->primary.position.lsn - fork_lsn};
    if (choice_prefers_rewind(&estimate, 0)) {
        return;
    }
    (void)room_add(&room, job->data, data_bytes);
    const bool restores = job->config->n_command == 0 && delta_plan(job, &rejoin->primary, &delta) &&
                          !choice_prefers_rewind(&estimate, choice_cost_restore(&delta.estimate));
    if (restores || (!choice_prefers_rewind(&estimate, data_bytes) && !room_is_short(&room, 2, 1, 0))) {
        job_ask_for_clone(job, "is %" PRIu64 " GB of WAL behind, so %s is faster than a rewind",
                          estimate.fork_wal_bytes >> 30, restores ? "a restore" : "a clone");
    }
    room_release(&room);
}

/* pg_rewind wants a server that was shut down cleanly. It sees a standby's surplus only after a checkpoint of its
 * own. The checkpoints of this run must not remove the WAL that pg_rewind reads. */
static void finish_recovery(struct job *job)
{
    struct program program = {.has_no_deadline = true};
    job_require(job,
                tree_remove(TEXT("%s/standby.signal", job->data)) &&
                    tree_remove(TEXT("%s/recovery.signal", job->data)),
                "remove the signal files from", job->data);
    while (server_run_postgres(
               job, ARGUMENTS("--single"),
               ARGUMENTS("-c", "session_preload_libraries=", "-c", "wal_keep_size=1TB", "template1"),
               &program) != 0) {
        const char *fatal = strstr(program.output, "FATAL: ");
        if (fatal != NULL &&
            strstr(program.output, "database system was") == NULL && /* Recovery has not begun. */
            rollback_after_failure(job, START_FAILED, PHRASE("%.*s", (int)strcspn(fatal, "\n"), fatal))) {
            continue;
        }
        job_quote(job, last_lines(program.output, 5));
        job_try_later(job, PROBLEM(.code = "rewind_failed",
                                   .message = TEXT("crash recovery before the rewind failed: %s",
                                                   last_lines(program.output, 1))));
    }
    job_step(job, "rewind.recovered");
}

static bool on_progress(struct job *job, void *data, const char *line)
{
    uint64_t bytes, total_bytes;
    struct rejoin *rejoin = data;
    rejoin->heard_ms = clock_now_ms();
    rejoin->has_start |= starts_with(line, "pg_rewind: " START_LINE);
    rejoin->has_plan |= starts_with(line, "pg_rewind: need to copy ");
    if (!progress_parse(line, &bytes, &total_bytes)) {
        return false;
    }
    job_progress(job, "rewinding", bytes, total_bytes);
    return true;
}

/* From then on, a dry run would list all files. */
static bool has_start(struct job *job, void *data)
{
    (void)job;
    return ((const struct rejoin *)data)->has_start;
}

/* After a failover, the connection to a dead primary would last for minutes. */
static bool has_lost_source(struct job *job, void *data)
{
    (void)job;
    return copy_is_superseded() &&
           clock_now_ms() - ((const struct rejoin *)data)->heard_ms > SUPERSEDED_SILENCE_MS;
}

static int run_pg_rewind(struct rejoin *rejoin, const char *target, bool is_dry, struct program *ret_program)
{
    struct job *job = rejoin->job;
    char source[CONNINFO_TEXT_SIZE], library[PATH_MAX], name[SEGMENT_NAME_SIZE];
    rejoin->has_start = rejoin->has_plan = false;
    rejoin->heard_ms = clock_now_ms();
    *ret_program = (struct program){
        .password = login_format(primary_database(job, &rejoin->primary), NULL, source),
        .arguments =
            ARGUMENTS("env", TEXT("LD_PRELOAD=%s", path_of_private_file(FILTER_LIBRARY, library)),
                      TEXT(FILTER_COPIES "=%s", rejoin->copies),
                      TEXT(FILTER_KEEPS "=%s", supply_name(&rejoin->supply, rejoin->fork.lsn, name) + 8),
                      TEXT("%s/pg_rewind", job->bin), "--source-server", source, "--target-pgdata", target,
                      "--no-ensure-shutdown", "--no-sync", "--progress", is_dry ? "--dry-run" : NULL),
        .has_no_deadline = true,
        .data = rejoin,
        .on_line = on_progress,
        .should_stop = is_dry ? has_start : has_lost_source};
    int status = program_run(job, ret_program);
    ret_program->arguments = NULL;
    return status;
}

/* Reads "LABEL 0/3000028 on timeline 1". The LSN is 0 if that is missing. */
static struct position position_after(const char *output, const char *label)
{
    const char *rest = text_after(output, label);
    struct position position = {.timeline = (uint32_t)number_after(rest, " on timeline ")};
    (void)lsn_parse(TEXT("%.*s", (int)strcspn(rest, " "), rest), &position.lsn);
    return position;
}

/* pg_rewind has failed, and the node's files are as they were. */
static _Noreturn void wait_or_ask_for_clone(struct job *job, const char *output)
{
    const char *error = strstr(output, "error: ");
    error = error != NULL ? error : strstr(output, "fatal: "); /* Before PostgreSQL 15. */
    error = error != NULL ? error + strlen("error: ") : last_lines(output, 1);
    if (proves_rewind_impossible(output)) {
        job_ask_for_clone(job, "cannot be rewound, so it needs a clone: %s", last_lines(output, 2));
    }
    job_try_later(job, PROBLEM(.code = "rewind_failed",
                               .message = TEXT("pg_rewind cannot begin: %s", pg_skip_address(error))));
}

static _Noreturn void refuse_undiverged(struct job *job)
{
    job_ask_for_clone(job, "has diverged, but pg_rewind finds no point of divergence" NEEDS_CLONE);
}

/* --- The WAL of a rewind
 *
 * The rewound server replays the node's own WAL from the last common checkpoint, and then the primary's. It must find the
 * primary's version of the segment with the fork, or it would read on in its own. The rest it can stream. */

static _Noreturn void refuse_for_wal(const struct rejoin *rejoin)
{
    job_ask_for_clone(rejoin->job, "needs WAL that %s has already removed" NEEDS_CLONE, rejoin->primary.name);
}

/* The start of the segments that the node has without a gap up to the fork, but not before that of @least. */
static uint64_t find_own_start(const struct rejoin *rejoin, uint64_t least)
{
    uint64_t lsn = supply_segment_start(&rejoin->supply, rejoin->fork.lsn);
    while (lsn > least && supply_node_has(&rejoin->supply, lsn - 1)) {
        lsn -= rejoin->supply.wal.segment_bytes;
    }
    return lsn;
}

/* For a node that has had a checkpoint since the fork, which may have removed WAL. pg_rewind searches backwards, and begins
 * anew each time, so each round fetches twice as much. */
static uint64_t find_common_redo(struct rejoin *rejoin)
{
    const struct supply *supply = &rejoin->supply;
    struct program dry;
    for (uint64_t n = 1;; n *= 2) {
        const int status = run_pg_rewind(rejoin, rejoin->job->data, true, &dry);
        if (rejoin->has_start) {
            const struct position checkpoint = position_after(dry.output, START_LINE);
            const uint64_t redo_lsn = wal_find_redo(rejoin->job, &supply->wal, checkpoint);
            return redo_lsn != 0 ? redo_lsn : checkpoint.lsn;
        }
        if (status == 0) {
            refuse_undiverged(rejoin->job);
        }
        uint64_t lsn = find_own_start(rejoin, 0), fetched = 0;
        while (strstr(dry.output, "No such file") != NULL && fetched < n && lsn > 0 &&
               supply_fetch(supply, lsn - 1)) {
            lsn -= supply->wal.segment_bytes;
            fetched++;
        }
        if (fetched == 0) {
            wait_or_ask_for_clone(rejoin->job, dry.output);
        }
    }
}

/* pg_rewind brings the segments from @from on that the node lacks, up to @last. */
static void choose_segments(struct rejoin *rejoin, uint64_t from, uint64_t last)
{
    const struct supply *supply = &rejoin->supply;
    char names[4][SEGMENT_NAME_SIZE];
    const uint64_t own = find_own_start(rejoin, from);
    (void)text_format(rejoin->copies, sizeof rejoin->copies,
                      "segment >= '%s' AND segment < '%s' OR segment BETWEEN '%s' AND '%s'",
                      supply_name(supply, from, names[0]) + 8, supply_name(supply, own, names[1]) + 8,
                      supply_name(supply, rejoin->fork.lsn, names[2]) + 8,
                      supply_name(supply, last, names[3]) + 8);
}

/* pg_rewind keeps the segments that it has read. If the node alone was promoted, their timeline is beyond the primary's,
 * and the next failover would take the node for diverged (R10). */
static void remove_later_timelines(struct rejoin *rejoin, const struct wal *wal)
{
    char name[SEGMENT_NAME_SIZE];
    while (wal_newest_timeline(wal) > rejoin->primary.position.timeline) {
        const char *path = TEXT("%s/pg_wal/%s", wal->directory, wal_newest_segment(wal, name));
        job_require(rejoin->job, unlink(path) == 0, "remove", path);
    }
}

/* The primary may have removed segments meanwhile, and without the filter pg_rewind has removed the node's own. */
static bool complete_wal(const struct supply *rewound, const struct backup_label *label, uint64_t fork_lsn)
{
    char name[SEGMENT_NAME_SIZE];
    struct job *job = rewound->job;
    const char *path = TEXT("%s/pg_wal/%s", rewound->wal.directory, supply_name(rewound, fork_lsn, name));
    const char *spare = TEXT("%s/" SPARE_SEGMENT, job->work);
    for (uint64_t lsn = label->start.lsn; lsn < supply_segment_start(rewound, fork_lsn);
         lsn = supply_segment_start(rewound, lsn) + rewound->wal.segment_bytes) {
        if (!supply_node_has(rewound, lsn) && !supply_fetch(rewound, lsn)) {
            return false;
        }
    }
    if (path_exists(spare)) {
        return program_run(job, &(struct program){.arguments = ARGUMENTS("mv", "-T", spare, path),
                                                  .has_no_deadline = true}) == 0;
    }
    return path_exists(path) || supply_fetch(rewound, fork_lsn);
}

/* --- A rewind */

/* False: pg_rewind has failed with @ret_program, and the files are as they were. @control may be NULL. */
static bool try_rewind(struct rejoin *rejoin, const struct unrecovered *control, struct program *ret_program)
{
    struct job *job = rejoin->job;
    const char *old = TEXT("%s/old", job->work);
    journal_move_out(job);
    journal_write(job, JOURNAL_DAMAGED);
    if (control != NULL) {
        unrecovered_write(job, old, control->changed);
    }
    job_step(job, "rewind.begun");
    const int status = run_pg_rewind(rejoin, old, false, ret_program);
    if (rejoin->has_plan && status != 0) {
        job_quote(job, last_lines(ret_program->output, 5));
        job_ask_for_clone(job, "pg_rewind failed part-way" NEEDS_CLONE);
    }
    if (!rejoin->has_plan) {
        if (control != NULL) {
            unrecovered_write(job, old, control->original);
        }
        journal_write(job, JOURNAL_MOVING);
        journal_recover(job);
    }
    if (!rejoin->has_plan && status == 0 && control == NULL) {
        refuse_undiverged(job);
    }
    return rejoin->has_plan;
}

/* @control is NULL after a crash recovery. */
static void install_rewound(struct rejoin *rejoin, const char *output, const struct unrecovered *control)
{
    struct job *job = rejoin->job;
    struct supply rewound = rejoin->supply;
    struct backup_label label;
    char lsn[LSN_TEXT_SIZE];
    const char *old = rewound.wal.directory = TEXT("%s/old", job->work);
    const struct position parted = position_after(output, "diverged at WAL location ");
    job_step(job, "rewind.copied");
    remove_later_timelines(rejoin, &rewound.wal);
    if (parted.lsn != rejoin->fork.lsn || !backup_label_read(old, &label)) {
        refuse_undiverged(job);
    }
    /* Each side's files are complete only up to its own redo point, so replay begins at the earlier one. */
    if (control != NULL && rewound.wal.redo_lsn < label.start.lsn) {
        unrecovered_relabel(job, &rewound.wal, control);
        job_require(job, backup_label_read(old, &label), "read the backup_label in", old);
    }
    if (!complete_wal(&rewound, &label, parted.lsn)) {
        refuse_for_wal(rejoin);
    }
    if (!wal_remove_future_prepared(job, &rewound.wal)) {
        job_ask_for_clone(
            job, "could lose prepared transactions, because its checkpoint is unreadable" NEEDS_CLONE);
    }
    job_progress(job, "installing", 0, 0);
    journal_make_standby(job, old, rejoin->primary.conninfo);
    verification_require(job, old);
    wal_archive_open(job, old, rejoin->primary.position.timeline);
    places_sync(job, old);
    journal_write(job, JOURNAL_MOVING);
    job_step(job, "rewind.finished");
    journal_recover(job);
    job_say(job, "rewound; it had diverged at %s on timeline %u", lsn_format(parted.lsn, lsn, sizeof lsn),
            parted.timeline);
}

static struct position find_fork(const struct rejoin *rejoin)
{
    char *history = file_load(TEXT("%s/pg_wal/%08" PRIX32 ".history", rejoin->job->data, rejoin->timeline));
    const struct fork fork = fork_find((struct lineage){rejoin->timeline, history != NULL ? history : ""},
                                       supply_lineage(&rejoin->supply), false);
    free(history);
    return fork.at;
}

/* pg_rewind gives the node the primary's pg_control, and keeps its pages. The server would then refuse each of them. */
static void require_checksums(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    char *setting = primary_ask(job, &rejoin->primary, "SHOW data_checksums");
    if (setting == NULL) {
        primary_fail(job, &rejoin->primary, "could not read data_checksums on", NULL);
    }
    if (strcmp(setting, "on") == 0 && !rejoin->supply.wal.has_checksums) {
        job_ask_for_clone(job, "lacks the data checksums that %s has" NEEDS_CLONE, rejoin->primary.name);
    }
    free(setting);
}

static void rewind_files(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    const struct supply *supply = &rejoin->supply;
    struct program program;
    struct unrecovered control;
    const uint64_t fork_lsn = (rejoin->fork = find_fork(rejoin)).lsn;
    if (fork_lsn == 0) {
        refuse_undiverged(job);
    }
    if (is_ahead_of_its_wal(rejoin)) {
        job_ask_for_clone(job,
                          "had not caught up after its last repair when the primary changed" NEEDS_CLONE);
    }
    places_require_movable(job);
    require_checksums(rejoin);
    const uint64_t source_redo_lsn = await_source(rejoin);
    job->reason = "diverged";
    job_progress(job, "rewinding", 0, 0);
    /* What neither a slot nor the archive holds could be gone before the server asks for it. */
    const uint64_t held_lsn = wal_archive_exists(job) ? 0 : supply_find_held(supply);
    const uint64_t last_lsn = held_lsn > fork_lsn ? held_lsn : fork_lsn;
    rejoin->wal_bytes = last_lsn - fork_lsn + supply->wal.segment_bytes;
    compare_costs(rejoin, check_files(rejoin));
    clone_remove_leftovers(job);
    if (!supply_primary_has(supply, fork_lsn) && !supply_fetch_spare(supply, fork_lsn)) {
        refuse_for_wal(rejoin);
    }
    uint64_t redo_lsn = supply->wal.redo_lsn;
    choose_segments(rejoin, source_redo_lsn < redo_lsn ? source_redo_lsn : redo_lsn, last_lsn);
    if (unrecovered_prepare(job, &supply->wal, rejoin->fork, &control) &&
        try_rewind(rejoin, &control, &program)) {
        install_rewound(rejoin, program.output, &control);
        return;
    }
    if (rejoin->state != CONTROL_SHUT_DOWN) {
        uint64_t checked_ms = clock_now_ms();
        finish_recovery(job);
        if (clock_now_ms() - checked_ms > CHECK_LASTS_MS) {
            (void)check_files(rejoin);
        }
    }
    redo_lsn = supply->wal.checkpoint_lsn < fork_lsn ? redo_lsn : find_common_redo(rejoin);
    for (uint64_t lsn = find_own_start(rejoin, redo_lsn); lsn > redo_lsn; lsn -= supply->wal.segment_bytes) {
        if (!supply_node_has(supply, lsn - 1) && !supply_primary_has(supply, lsn - 1) &&
            !supply_fetch(supply, lsn - 1)) {
            refuse_for_wal(rejoin);
        }
    }
    choose_segments(rejoin, source_redo_lsn < redo_lsn ? source_redo_lsn : redo_lsn, last_lsn);
    if (!try_rewind(rejoin, NULL, &program)) {
        wait_or_ask_for_clone(job, program.output);
    }
    install_rewound(rejoin, program.output, NULL);
}

/* As a rewind does. A standby that missed the failover still asks this server, and without its slot it cannot get onto
 * the new timeline before the controllers have verified it (R10). PostgreSQL removes what ends in .tmp. */
static void remove_slots_of_standbys(struct job *job)
{
    struct names slots;
    (void)directory_list(TEXT("%s/pg_replslot", job->data), &slots);
    for (size_t i = 0; i < slots.n; i++) {
        const char *path = TEXT("%s/pg_replslot/%s", job->data, slots.list[i]);
        if (starts_with(slots.list[i], "pgregent_") && !ends_with(path, ".tmp")) {
            (void)rename(path, TEXT("%s.tmp", path));
        }
    }
    names_release(&slots);
}

/* The node may follow as it is if it wrote nothing beyond what it shares with the primary. A server that crashed
 * recovers from its own WAL before it streams. */
static void prepare(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    char lsn[LSN_TEXT_SIZE];
    primary_identify(job, &rejoin->primary);
    rejoin->state = control_read_state(job->data);
    if (!wal_open(job, job->data, &rejoin->supply.wal) ||
        (rejoin->timeline = wal_newest_timeline(&rejoin->supply.wal)) == 0) {
        job_try_later(job, PROBLEM(.code = "wal_unreadable",
                                   .message = TEXT("cannot read pg_control or the WAL in %s", job->data),
                                   .hint = "Check its disks, or run \"pgregent node reclone NODE\"."));
    }
    /* A standby would wait for ever for the end of that backup. Without the label, a restored copy would be corrupt. */
    if (backup_label_is_of_primary(job->data)) {
        job_ask_for_clone(job, "has the backup_label of an exclusive backup" NEEDS_CLONE);
    }
    require_readable_wal(job);
    uint64_t limit = find_limit(rejoin);
    if (has_own_timeline(rejoin)) {
        job_ask_for_clone(job, "was promoted to a timeline %u of its own" NEEDS_CLONE, rejoin->timeline);
    }
    const bool has_later_checkpoint = limit != 0 && rejoin->timeline != rejoin->primary.position.timeline &&
                                      rejoin->supply.wal.checkpoint_lsn >= limit;
    if (has_later_checkpoint) {
        fetch_own_wal(rejoin, limit);
    }
    /* No stamp vouches for the history of a timeline that the primary never had. */
    const uint64_t shared = limit == 0 ? find_fork(rejoin).lsn : was_in_recovery(rejoin) ? 0 : limit;
    if (shared != 0 && !shares_wal(rejoin, shared)) {
        job_ask_for_clone(
            job,
            "its WAL before %s differs from the primary's, or the primary has removed that WAL" NEEDS_CLONE,
            lsn_format(shared, lsn, sizeof lsn));
    }
    if (limit == 0 || has_later_checkpoint ||
        wal_has_record(job, &rejoin->supply.wal, (struct position){rejoin->timeline, limit}) ||
        has_partial_record(rejoin, limit)) {
        rewind_files(rejoin);
        return;
    }
    if (!was_in_recovery(rejoin)) {
        remove_slots_of_standbys(job);
    }
    journal_make_standby(job, job->data, rejoin->primary.conninfo);
    /* Its old primary may have archived what it wrote alone. The controllers give the archive back later (R9).
     * Without one, they have no right to remove an empty restore_command, which would override a later one. */
    if (rejoin->timeline != rejoin->primary.position.timeline && supply_may_have_archive(job)) {
        journal_set_restore_command(job, job->data, "");
    }
    wal_archive_open(job, job->data, rejoin->primary.position.timeline);
}

/* --- The verb */

/* The leader that asked may be deposed, and no other knows that the standby was stopped. After finish_recovery()
 * it has a record of its own and no standby.signal, and must stay down. */
static void restart_standby(struct job *job)
{
    if (journal_has_server(job) && path_exists(TEXT("%s/standby.signal", job->data))) {
        server_start_without_waiting(job);
    }
}

/* A restart would only make it replay the same WAL again. */
static void spare_recovering_standby(struct job *job)
{
    struct activity startup = {0};
    struct postmaster postmaster;
    uint64_t end_ms = clock_now_ms() + STARTUP_WATCH_MS;
    while (clock_now_ms() < end_ms && postmaster_read(job->data, &postmaster) &&
           strcmp(postmaster.status, "starting") == 0) {
        activity_look(&startup, job->data, "startup", clock_now_ms());
        if (startup.moved_ms != 0) {
            job_try_later(job, PROBLEM(.code = "awaiting_recovery",
                                       .message = "its recovery is making progress, and is left to finish"));
        }
        job_wait(job, LOOK_EVERY_MS, "PostgreSQL did not accept connections");
    }
}

/* A former primary's shutdown checkpoint can take minutes, and removes WAL that its rewind needs. Without a checkpoint
 * since the fork it is rewound as after a crash (unrecovered.h). */
static bool spares_checkpoint(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    struct wal *wal = &rejoin->supply.wal;
    if (!unrecovered_knows(job) || control_read_state(job->data) != CONTROL_IN_PRODUCTION ||
        !wal_open(job, job->data, wal)) {
        return false;
    }
    rejoin->timeline = wal_newest_timeline(wal);
    return rejoin->timeline != 0 && rejoin->timeline < rejoin->primary.position.timeline &&
           wal->checkpoint_lsn < find_fork(rejoin).lsn;
}

void verb_rejoin(struct job *job)
{
    struct rejoin rejoin = {.job = job, .supply = {.job = job, .primary = &rejoin.primary}};
    struct postmaster postmaster;
    char conninfo[SETTING_VALUE_SIZE], why[PHRASE_SIZE];
    struct kept_problem reason;
    primary_choose_login(job, &rejoin.primary);
    if (!journal_has_server(job)) {
        job_ask_for_clone(job, "a rewind or clone was interrupted" NEEDS_CLONE);
    }
    node_verify_programs(job);
    bool is_running = postmaster_read(job->data, &postmaster);
    bool is_standby = path_exists(TEXT("%s/standby.signal", job->data));
    /* An earlier request may have done the work, and the server is still recovering. */
    if (strcmp(postmaster.status, "starting") != 0 || !is_standby ||
        strcmp(settings_find(TEXT("%s/" AUTO_CONF, job->data), "primary_conninfo", conninfo),
               rejoin.primary.conninfo) != 0) {
        if (is_standby) {
            spare_recovering_standby(job);
        }
        /* After a boot, that would wait for a crash recovery which a rewind does not need. */
        if (is_standby || (is_running && strcmp(postmaster.status, "ready") == 0) ||
            control_read_state(job->data) == CONTROL_SHUT_DOWN) {
            unit_await_start(job);
        }
        /* Without a new primary, the old one may be needed for a rollback and has to stay up. */
        primary_identify(job, &rejoin.primary);
        if (is_standby) { /* Then it need not be stopped in vain. An old primary must let go of its clients. */
            target_require_tablespaces(job, &rejoin.primary);
        }
        discard_before_stop(job, &rejoin.primary);
        server_stop_patiently(job, is_running && spares_checkpoint(&rejoin) ? 0 : SHUTDOWN_BUDGET_MS);
        if (node_has_newer_orders(job)) {
            server_start(job);
            job_refuse(
                job,
                PROBLEM(.code = "request_outdated",
                        .message = "was reconfigured while it was being stopped, and was started again"));
        }
        job->on_failure = is_running && is_standby ? restart_standby : NULL;
        target_require_tablespaces(job, &rejoin.primary);
        discard_after_stop(job);
        prepare(&rejoin);
        job->on_failure = NULL;
        server_disown_wal(job);
    } else {
        primary_identify(job, &rejoin.primary);
        /* It accepts no connections yet, so no controller can see that it waits in vain. */
        if (wal_archive_lacks(job) || !supply_continues(job, &rejoin.primary, job->data)) {
            refuse_for_wal(&rejoin);
        }
    }
    if (planned_stop_read(job->config, NULL) != STOP_NONE) {
        job_say(job, "will be a standby when it is started; its unit was stopped on purpose");
        return;
    }
    job_progress(job, "starting", 0, 0);
    /* A rewound server replays up to the primary's insert position. At the start of a page that is beyond the last record,
     * and an idle primary would write no other. This commit waits for no standby. */
    free(primary_ask(job, &rejoin.primary, "SELECT pg_current_xact_id()"));
    supply_watch_start(job, &rejoin.primary);
    enum start_outcome outcome = server_try_start(job, &reason);
    if (outcome == START_UNRECOVERABLE) {
        job_ask_for_clone(job, "cannot recover from its files" NEEDS_CLONE);
    }
    if (outcome != START_READY) {
        job_try_later(job, problem_borrow(&reason));
    }
    if (verification_run(job, &rejoin.primary, why) == INTEGRITY_DAMAGED) {
        job_ask_for_clone(job, "%s" NEEDS_CLONE, why);
    }
    clone_remove_leftovers(job);
    discard_after_repair(job);
}
