#include "agent/worker/rewind.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/activity.h"
#include "agent/worker/planned_stop.h"
#include "agent/postmaster.h"
#include "agent/settings.h"
#include "agent/worker/clone.h"
#include "agent/worker/discard.h"
#include "agent/worker/journal.h"
#include "agent/worker/node.h"
#include "agent/worker/places.h"
#include "agent/worker/primary.h"
#include "agent/worker/proof.h"
#include "agent/worker/rollback.h"
#include "agent/worker/server.h"
#include "agent/worker/source.h"
#include "agent/worker/target.h"
#include "agent/worker/unit.h"
#include "agent/worker/wal.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/pg_blocking.h"

#define NEEDS_CLONE ": it needs a clone"

enum {
    SHUTDOWN_BUDGET_MS = 40000,
    PAGE_ADDRESS_OFFSET = 8,
    CHECK_LASTS_MS = 5000,
    STARTUP_WATCH_MS = 2000,
    LOOK_EVERY_MS = 100,
};

struct rejoin {
    struct job *job;
    struct primary primary;
    struct wal wal;
    enum control_state state;
    uint32_t timeline; /* The node's. */
    bool has_plan;     /* pg_rewind has printed it. Until then it only reads. */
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
    char *history = primary_history(rejoin->job, &rejoin->primary);
    uint64_t limit = history_find_end(history, rejoin->timeline);
    free(history);
    return limit;
}

/* pg_rewind compares only the numbers of timelines (R10). */
static bool has_own_timeline(const struct rejoin *rejoin)
{
    return (rejoin->timeline == rejoin->primary.position.timeline && !was_in_recovery(rejoin)) ||
           primary_has_other_timeline(rejoin->job, rejoin->timeline,
                                      settings_read_stamp(rejoin->job->data).rule_number);
}

/* Does a record begin at @lsn that was never completed? It may be longer than a segment. The server would then ask
 * the primary for what follows its part, instead of what took the record's place. Recycled segments hold old
 * bytes, but each page tells its address: if the next one's is right, the WAL goes on. */
static bool has_partial_record(const struct rejoin *rejoin, uint64_t lsn)
{
    const struct wal *wal = &rejoin->wal;
    uint64_t next = (lsn / wal->page_bytes + 1) * wal->page_bytes, address = 0;
    if (rejoin->state == CONTROL_SHUT_DOWN || rejoin->timeline == rejoin->primary.position.timeline) {
        return false;
    }
    if (next % wal->segment_bytes == 0) {
        next -= wal->page_bytes; /* The next segment may be missing: rather one rewind too many. */
    }
    return wal_read(wal, (struct position){rejoin->timeline, next + PAGE_ADDRESS_OFFSET}, &address,
                    sizeof address) &&
           address == next;
}

/* Has the primary the same WAL before @lsn? A former primary has sent it all of that. But an old copy that was
 * started as a primary has written other records at the same positions. The last pages are enough, because each
 * record has a checksum. A primary that no longer has them cannot lead the node on from there. */
static bool shares_wal(struct rejoin *rejoin, uint64_t lsn)
{
    const struct wal *wal = &rejoin->wal;
    char name[SEGMENT_NAME_SIZE];
    uint64_t last = (lsn - 1) % wal->segment_bytes;
    uint64_t offset = last < wal->page_bytes ? 0 : (last / wal->page_bytes - 1) * wal->page_bytes;
    size_t length = last + 1 - offset;
    struct position start = {wal_newest_timeline_at(wal, lsn - 1), lsn - length};
    char *theirs = primary_ask(
        rejoin->job, &rejoin->primary,
        TEXT(
            "SELECT encode(pg_read_binary_file('pg_wal/' || name, %" PRIu64 ", %zu, false), 'hex')"
            " FROM pg_ls_dir('pg_wal', false, false) AS name WHERE name LIKE '________%s' ORDER BY name DESC LIMIT 1",
            offset, length, wal_segment_name(wal, start, name) + 8));
    if (theirs == NULL) {
        primary_fail(rejoin->job, &rejoin->primary, "cannot read the WAL of",
                     "Check the login and grants of rewind.user.");
    }
    unsigned char *ours = allocate(length);
    errno = 0;
    bool is_same = wal_read(wal, start, ours, length);
    job_require(rejoin->job, is_same || errno == 0 || errno == ENOENT, "read the WAL in", wal->directory);
    is_same &= strlen(theirs) == 2 * length;
    for (size_t i = 0; is_same && i < length; i++) {
        is_same = strtoul((char[]){theirs[2 * i], theirs[2 * i + 1], '\0'}, NULL, 16) == ours[i];
    }
    free(ours);
    free(theirs);
    return is_same;
}

/* --- pg_rewind */

static void await_source(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    struct primary *primary = &rejoin->primary;
    char *checkpoint =
        primary_ask(job, primary,
                    "SELECT timeline_id FROM pg_control_checkpoint() WHERE has_function_privilege("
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
    free(checkpoint);
}

/* What would make pg_rewind fail part-way, or delete data that the primary should have. */
static void check_files(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    struct primary *primary = &rejoin->primary;
    struct inventory own, theirs;
    if (!inventory_fetch(job, primary, INVENTORY_REWIND, &theirs)) {
        primary_fail(job, primary, "pg_rewind cannot read the files of", NULL);
    }
    inventory_read(job->data, &own);
    if (!source_verify(job, primary, &own, &theirs)) {
        source_fail_unverified(job, primary);
    }
    target_require_writable(job, primary, &own, &theirs);
    inventory_release(&own);
    inventory_release(&theirs);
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
    rejoin->has_plan |= starts_with(line, "pg_rewind: need to copy ");
    if (!progress_parse(line, &bytes, &total_bytes)) {
        return false;
    }
    job_progress(job, "rewinding", bytes, total_bytes);
    return true;
}

/* From then on, a dry run only fetches the files, which takes as long as the rewind itself. */
static bool has_plan(struct job *job, void *data)
{
    (void)job;
    return ((const struct rejoin *)data)->has_plan;
}

static int run_pg_rewind(struct rejoin *rejoin, const char *target, bool is_dry, struct program *ret_program)
{
    struct job *job = rejoin->job;
    char source[CONNINFO_TEXT_SIZE];
    rejoin->has_plan = false;
    *ret_program =
        (struct program){.password = login_format(primary_database(job, &rejoin->primary), NULL, source),
                         .arguments = ARGUMENTS(TEXT("%s/pg_rewind", job->bin), "--source-server", source,
                                                "--target-pgdata", target, "--no-ensure-shutdown",
                                                "--no-sync", "--progress", is_dry ? "--dry-run" : NULL),
                         .has_no_deadline = true,
                         .data = rejoin,
                         .on_line = on_progress,
                         .should_stop = is_dry ? has_plan : NULL};
    int status = program_run(job, ret_program);
    ret_program->arguments = NULL;
    return status;
}

/* The dry run stumbles over the node's own links and over lost+found, which the real one will not see. */
static bool is_about_own_files(const char *output)
{
    return strstr(output, "is of different type") != NULL ||
           strstr(output, "is not a regular file") != NULL || strstr(output, "is not a directory") != NULL ||
           strstr(output, "error: could not open directory") != NULL ||
           strstr(output, "fatal: could not open directory") != NULL; /* Before PostgreSQL 15. */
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

/* A dry run, while the files are still in place. */
static struct position find_divergence(struct rejoin *rejoin)
{
    static const char at[] = "diverged at WAL location ", on[] = " on timeline ";
    struct program dry;
    struct position parted = {0};
    int status = run_pg_rewind(rejoin, rejoin->job->data, true, &dry);
    if (status != 0 && status != PROGRAM_STOPPED && !is_about_own_files(dry.output)) {
        wait_or_ask_for_clone(rejoin->job, dry.output);
    }
    const char *lsn = strstr(dry.output, at), *timeline = lsn == NULL ? NULL : strstr(lsn, on);
    if (timeline == NULL ||
        !lsn_parse(TEXT("%.*s", (int)strcspn(lsn + strlen(at), " "), lsn + strlen(at)), &parted.lsn)) {
        job_ask_for_clone(rejoin->job,
                          "has diverged, but pg_rewind finds no point of divergence" NEEDS_CLONE);
    }
    parted.timeline = (uint32_t)strtoul(timeline + strlen(on), NULL, 10);
    return parted;
}

/* pg_rewind brings the WAL that the primary has. A primary that was just cloned has none from before, and a
 * checkpoint may have removed it: the server would start, and wait for it for ever. */
static bool lacks_wal(struct rejoin *rejoin, const struct wal *wal, struct position parted)
{
    struct backup_label label;
    char name[SEGMENT_NAME_SIZE];
    if (!backup_label_read(wal->directory, &label)) {
        return true;
    }
    for (uint64_t segment = label.start.lsn / wal->segment_bytes; segment < parted.lsn / wal->segment_bytes;
         segment++) {
        if (wal_newest_timeline_at(wal, segment * wal->segment_bytes) == 0) {
            return true;
        }
    }
    if (parted.timeline != rejoin->primary.position.timeline) {
        return wal_newest_timeline_at(wal, parted.lsn) <= parted.timeline; /* A later one has what follows. */
    }
    /* It was this node that left the timeline, and a file of that name may be its own. No answer proves nothing:
     * FOLLOW finds out if the primary cannot send that WAL. */
    char *found =
        primary_ask(rejoin->job, &rejoin->primary,
                    TEXT("SELECT name FROM pg_ls_dir('pg_wal', false, false) AS name WHERE name = '%s'",
                         wal_segment_name(wal, parted, name)));
    bool is_missing = found != NULL && *found == '\0';
    free(found);
    return is_missing;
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

static void rewind_files(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    struct program program;
    struct wal wal = rejoin->wal;
    char lsn[LSN_TEXT_SIZE];
    const char *old = wal.directory = TEXT("%s/old", job->work);
    places_require_movable(job);
    await_source(rejoin);
    job_progress(job, "rewinding", 0, 0);
    check_files(rejoin);
    if (rejoin->state != CONTROL_SHUT_DOWN) {
        uint64_t checked_ms = clock_now_ms();
        finish_recovery(job);
        if (clock_now_ms() - checked_ms > CHECK_LASTS_MS) {
            check_files(rejoin);
        }
    }
    struct position parted = find_divergence(rejoin);
    clone_remove_leftovers(job);
    journal_move_out(job);
    journal_write(job, JOURNAL_DAMAGED);
    job_step(job, "rewind.begun");
    if (run_pg_rewind(rejoin, old, false, &program) != 0) {
        if (!rejoin->has_plan) {
            journal_write(job, JOURNAL_MOVING);
            journal_recover(job);
            wait_or_ask_for_clone(job, program.output);
        }
        job_quote(job, last_lines(program.output, 5));
        job_ask_for_clone(job, "pg_rewind failed part-way" NEEDS_CLONE);
    }
    job_step(job, "rewind.copied");
    remove_later_timelines(rejoin, &wal);
    if (lacks_wal(rejoin, &wal, parted)) {
        job_ask_for_clone(job, "needs WAL that %s has already removed" NEEDS_CLONE, rejoin->primary.name);
    }
    if (!wal_remove_future_prepared(job, &wal)) {
        job_ask_for_clone(
            job, "could lose prepared transactions, because its checkpoint is unreadable" NEEDS_CLONE);
    }
    job_progress(job, "installing", 0, 0);
    journal_make_standby(job, old, rejoin->primary.conninfo);
    places_sync(job, old);
    journal_write(job, JOURNAL_MOVING);
    job_step(job, "rewind.finished");
    journal_recover(job);
    job_say(job, "rewound; it had diverged at %s on timeline %u", lsn_format(parted.lsn, lsn, sizeof lsn),
            parted.timeline);
}

/* The node may follow as it is if it wrote nothing beyond what it shares with the primary. A server that crashed
 * recovers from its own WAL before it streams. */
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

/* Without one, the controllers have no right to remove an empty restore_command, which would override a later one. */
static bool may_have_archive(struct job *job)
{
    struct program program;
    const char *command = server_show(job, "restore_command", &program);
    return command == NULL || *command != '\0';
}

static void prepare(struct rejoin *rejoin)
{
    struct job *job = rejoin->job;
    char lsn[LSN_TEXT_SIZE];
    primary_identify(job, &rejoin->primary);
    rejoin->state = control_read_state(job->data);
    if (!wal_open(job, job->data, &rejoin->wal) ||
        (rejoin->timeline = wal_newest_timeline(&rejoin->wal)) == 0) {
        job_try_later(job, PROBLEM(.code = "wal_unreadable",
                                   .message = TEXT("cannot read pg_control or the WAL in %s", job->data),
                                   .hint = "Check its disks, or run \"pgregent node reclone\"."));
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
    if (limit != 0 && !was_in_recovery(rejoin) && !shares_wal(rejoin, limit)) {
        job_ask_for_clone(
            job,
            "its WAL before %s differs from the primary's, or the primary has removed that WAL" NEEDS_CLONE,
            lsn_format(limit, lsn, sizeof lsn));
    }
    if (limit == 0 || wal_has_record(job, &rejoin->wal, (struct position){rejoin->timeline, limit}) ||
        has_partial_record(rejoin, limit)) {
        rewind_files(rejoin);
        return;
    }
    if (!was_in_recovery(rejoin)) {
        remove_slots_of_standbys(job);
    }
    journal_make_standby(job, job->data, rejoin->primary.conninfo);
    /* Its old primary may have archived what it wrote alone. The controllers give the archive back later (R9). */
    if (rejoin->timeline != rejoin->primary.position.timeline && may_have_archive(job)) {
        journal_set_restore_command(job, job->data, "");
    }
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

void verb_rejoin(struct job *job)
{
    struct rejoin rejoin = {.job = job};
    struct postmaster postmaster;
    char conninfo[SETTING_VALUE_SIZE];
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
        unit_await_start(job);
        /* Without a new primary, the old one may be needed for a rollback and has to stay up. */
        primary_identify(job, &rejoin.primary);
        if (is_standby) { /* Then it need not be stopped in vain. An old primary must let go of its clients. */
            target_require_tablespaces(job, &rejoin.primary);
        }
        discard_before_stop(job, &rejoin.primary);
        server_stop_patiently(job, SHUTDOWN_BUDGET_MS);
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
    }
    if (planned_stop_read(job->config, NULL) != STOP_NONE) {
        job_say(job, "will be a standby when it is started; its unit was stopped on purpose");
        return;
    }
    job_progress(job, "starting", 0, 0);
    enum start_outcome outcome = server_try_start(job, &reason);
    if (outcome == START_UNRECOVERABLE) {
        job_ask_for_clone(job, "cannot recover from its files" NEEDS_CLONE);
    }
    if (outcome != START_READY) {
        job_try_later(job, problem_borrow(&reason));
    }
    clone_remove_leftovers(job);
    discard_after_repair(job);
}
