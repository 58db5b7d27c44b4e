#include "agent/repair/clone.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "agent/data/aside.h"
#include "agent/data/places.h"
#include "agent/deletion/deletion.h"
#include "agent/discarded/discard.h"
#include "agent/discarded/set_aside.h"
#include "agent/lock.h"
#include "agent/repair/backoff.h"
#include "agent/repair/copy.h"
#include "agent/repair/delta.h"
#include "agent/repair/prepared.h"
#include "agent/repair/source.h"
#include "agent/repair/standby_copy.h"
#include "agent/repair/supply.h"
#include "agent/repair/verification.h"
#include "agent/repository/store.h"
#include "agent/server/journal.h"
#include "agent/server/node.h"
#include "agent/server/server.h"
#include "agent/server/wal_archive.h"
#include "agent/settings.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "cluster/reasons.h"

/* In state_dir: the stamp with which a backup of the repository was last installed. */
#define RESTORED_STAMP "restored-stamp"
/* In WORK_DIRECTORY of a host that joins: the settings that came with a backup. */
#define BACKUP_CONF "backup.conf"

enum { COPY_REVIEW_MS = 60000, FOLLOW_EVERY_MS = 200 };

/* --- The file `copy`: "copying e7 pg2", then "copied e7 pg2" or "restored e7 pg2" */

static char *format_mark(const struct job *job, const char *word, char ret_text[TEXT_SIZE])
{
    return text_format(ret_text, TEXT_SIZE, "%s e%u %s\n", word, job->epoch,
                       json_text_at(json_object_get(job->arguments, "primary"), "name"));
}

static bool is_marked(const struct job *job, const char *word)
{
    char mark[TEXT_SIZE], expected[TEXT_SIZE];
    return strcmp(file_head(TEXT("%s/copy", job->work), mark, sizeof mark),
                  format_mark(job, word, expected)) == 0;
}

static void set_mark(struct job *job, const char *word)
{
    char mark[TEXT_SIZE];
    const char *path = TEXT("%s/copy", job->work);
    job_require(job, file_replace(path, format_mark(job, word, mark), true), "write", path);
}

enum running_copy clone_find_running(const struct job *job)
{
    char mark[TEXT_SIZE];
    if (strcmp(job->verb, "rejoin") == 0 && node_begins_epoch(job)) {
        return RUNNING_COPY_UNWANTED; /* That of a rewind, too. */
    }
    if (!starts_with(file_head(TEXT("%s/copy", job->work), mark, sizeof mark), "copying ")) {
        return RUNNING_COPY_NONE;
    }
    return strcmp(job->verb, "reclone") == 0 && is_marked(job, "copying") ? RUNNING_COPY_WANTED
                                                                          : RUNNING_COPY_UNWANTED;
}

static bool has_finished_copy(const struct job *job)
{
    return (is_marked(job, "copied") || is_marked(job, "restored")) &&
           path_exists(TEXT("%s/new/PG_VERSION", job->work));
}

/* However old it is. A backup of clone.command has its own way to the archive. */
static bool has_usable_copy(struct job *job, struct primary *primary)
{
    return has_finished_copy(job) &&
           (is_marked(job, "restored") || supply_continues(job, primary, TEXT("%s/new", job->work)));
}

/* --- Removing */

static void remove_file(struct job *job, const char *name)
{
    const char *path = TEXT("%s/%s", job->work, name);
    job_require(job, unlink(path) == 0 || errno == ENOENT, "remove", path);
}

/* The mark goes first: a half-removed copy must not pass for a complete one. */
static void remove_copy(struct job *job)
{
    if (path_exists(job->work)) {
        remove_file(job, "copy");
        job_require(job, path_sync(job->work), "sync", job->work);
        places_forget(job, path_exists(TEXT("%s/new", job->work))); /* Otherwise they are the server's now. */
        deletion_remove_directory(job, TEXT("%s/new", job->work));
        remove_file(job, "copy.new");
        remove_file(job, SOURCE_CONF);
        remove_file(job, BACKUP_CONF);
        remove_file(job, SPARE_SEGMENT);
        (void)rmdir(job->work);
    }
}

void clone_remove_leftovers(struct job *job)
{
    remove_copy(job);
    places_clear(job, TEXT("%s/old", job->work));
    deletion_remove_directory(job, TEXT("%s/old", job->work));
    journal_write(job, JOURNAL_NONE);
}

/* Stops the server, unless it has become something that this request knows nothing of. */
static void retire_server(struct job *job)
{
    if (node_was_placed_since(job)) {
        job_refuse(job,
                   PROBLEM(.code = "request_outdated",
                           .message = "keeps its files: it was reconfigured while the clone was running"));
    }
    node_verify(job); /* Hours may have passed. */
    places_require_movable(job);
    server_stop_immediately(job);
    if (node_was_placed_since(job)) {
        server_start(job);
        job_refuse(job,
                   PROBLEM(.code = "request_outdated",
                           .message = "keeps its files: it was reconfigured while it was being stopped"));
    }
    discard_after_stop(job);
}

static void give_up_old_data(struct job *job)
{
    if (journal_has_server(job)) {
        retire_server(job);
    }
    if (journal_has_server(job)) { /* Its data may have been set aside. */
        journal_move_out(job);
        journal_write(job, JOURNAL_DAMAGED);
        node_locate(job);
    }
}

/* The links and PG_VERSION stay, because they tell a later attempt where the node has its disks. */
static void discard_old_data(struct job *job)
{
    struct names names;
    struct live_data live;
    give_up_old_data(job);
    job_say(job, "deleting the old data to make room for the clone");
    job_step(job, "clone.discarding");
    places_clear(job, TEXT("%s/old", job->work));
    deletion_begin(job, job->place, &live);
    (void)directory_list(job->place, &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.list[i];
        if (strcmp(name, "PG_VERSION") != 0 && strcmp(name, "pg_tblspc") != 0 &&
            !path_is_link(TEXT("%s/%s", job->place, name))) {
            deletion_remove(job, &live, TEXT("%s/old/%s", job->work, name));
        }
    }
    live_data_release(&live);
    names_release(&names);
}

/* --- Copying */

static void begin_copy(struct job *job)
{
    struct stat status;
    const char *new = TEXT("%s/new", job->work);
    remove_copy(job);
    journal_make_directory(job);
    set_mark(job, "copying");
    job_require(job, stat(job->data, &status) == 0 && mkdir(new, status.st_mode & 0750) == 0, "create", new);
    job_step(job, "clone.begun");
}

static bool has_old_data(const struct job *job)
{
    return *job->place != '\0' && path_exists(TEXT("%s/base", job->place));
}

/* The primary may write less WAL later. */
static _Noreturn void refuse_for_space(struct job *job, const struct copy *copy)
{
    const struct room *room = &copy->room;
    job->backs_off = copy->is_forecast;
    (copy->is_forecast ? job_try_later : job_refuse)(
        job,
        PROBLEM(.code = "no_disk_space",
                .message =
                    PHRASE("not enough disk space for the clone%s%s", copy->is_forecast ? " and its WAL" : "",
                           room->path == NULL ? ""
                                              : TEXT(" in %.120s (%s%" PRIu64 " MB free)", room->path,
                                                     room->needed_bytes == 0 ? ""
                                                                             : TEXT("%" PRIu64 " MB needed, ",
                                                                                    room->needed_bytes >> 20),
                                                     room->free_bytes >> 20)),
                .hint =
                    has_old_data(job) && journal_has_server(job)
                        ? "Free some, or set clone.on_low_space: discard in agent.yaml. The old data was kept."
                        : "Free some."));
    abort();
}

/* A failover would take the backup's position for all that the node has acknowledged (R11). */
static bool may_use_backup(struct job *job, const char *instead)
{
    const bool is_listed = json_is_true(json_object_get(job->arguments, "listed"));
    if (is_listed) {
        job_say(
            job,
            "using pg_basebackup instead of %s: no other standby is known to have the commits that this one has acknowledged",
            instead);
    }
    return !is_listed;
}

/* A backup that did not lead to a working standby would be restored again and again. */
static bool may_restore(struct job *job)
{
    char text[TEXT_SIZE], mark[TEXT_SIZE];
    (void)file_head(TEXT("%s/restored", job->config->state_dir), text, sizeof text);
    if (job->config->n_command > 0 && strcmp(text, format_mark(job, "restored", mark)) == 0) {
        job_say(job,
                "using pg_basebackup instead of clone.command: the node was already restored in this epoch");
        return false;
    }
    return job->config->n_command > 0 && may_use_backup(job, "clone.command");
}

/* False: rewind.user cannot list the primary's files. Then only the copy can tell. */
static bool verify_primary(struct job *job, struct primary *primary, const struct inventory *own,
                           struct inventory *theirs)
{
    inventory_release(theirs);
    bool is_listed = inventory_fetch(job, primary, NULL, NULL, theirs);
    if (is_listed && !source_verify(job, primary, own, theirs)) {
        source_fail_unverified(job, primary);
    }
    return is_listed;
}

/* pg_basebackup reports no error for a tablespace that was unmounted meanwhile. @own is from before the copy,
 * because a standby goes on to create files. */
static void verify_copy(struct job *job, struct primary *primary, const struct inventory *own,
                        bool was_primary_verified)
{
    struct inventory copied;
    inventory_read(TEXT("%s/new", job->work), &copied);
    if (!source_verify(job, primary, own, &copied) && !was_primary_verified) {
        source_fail_unverified(job, primary);
    }
    inventory_release(&copied);
}

/* False: see primary->error. */
static bool fetch_file(struct job *job, struct primary *primary, const char *name, const char *path)
{
    char *escaped = primary_ask(job, primary, TEXT("SELECT pg_catalog.pg_read_binary_file('%s')", name));
    size_t length = 0;
    unsigned char *bytes = escaped == NULL ? NULL : PQunescapeBytea((unsigned char *)escaped, &length);
    const bool is_read = bytes != NULL;
    if (is_read) {
        char *text = memcpy(allocate(length + 1), bytes, length);
        job_require(job, file_replace(path, text, true), "write", path);
        free(text);
    }
    PQfreemem(bytes);
    free(escaped);
    return is_read;
}

/* A node that has lost its rules must not get those of a backup, which may admit clients who were shut out since. */
static enum copy_outcome renew_rules(struct job *job, struct primary *primary, const char *directory,
                                     enum copy_outcome outcome)
{
    static const char *const names[] = {"pg_hba.conf", "pg_ident.conf"};
    for (size_t i = 0; outcome == COPY_COMPLETE && i < sizeof names / sizeof names[0]; i++) {
        const char *path = TEXT("%s/%s", directory, names[i]);
        struct program program;
        const char *used = server_show(job, i == 0 ? "hba_file" : "ident_file", &program);
        if (!path_exists(path) || path_exists(TEXT("%s/%s", job->data, names[i])) ||
            (used != NULL && path_exists(used))) {
            continue;
        }
        if (!fetch_file(job, primary, names[i], path)) {
            job_say(job, "using pg_basebackup instead of the backup: could not read %s on %s: %s", names[i],
                    primary->name, primary->error);
            outcome = COPY_UNUSABLE;
        }
    }
    return outcome;
}

static void remove_failed_copy(struct job *job)
{
    backoff_note_failure(job);
    remove_copy(job);
}

/* --- Choosing the way */

enum way { WAY_COMMAND, WAY_REPOSITORY, WAY_STANDBY, WAY_PRIMARY };

struct attempt {
    struct copy copy;
    struct inventory own, theirs;
    struct delta delta;
    bool has_backup, has_standby; /* That were not tried yet. */
};

/* A node that still has that stamp has not been attached since. Unless the primary has changed, the backup may be the cause. */
static bool was_restored_in_vain(const struct job *job)
{
    char restored[STAMP_SIZE], stamp[SETTING_VALUE_SIZE];
    return *file_head(TEXT("%s/" RESTORED_STAMP, job->config->state_dir), restored, sizeof restored) !=
               '\0' &&
           strcmp(restored, settings_find(TEXT("%s/" AUTO_CONF, job->data), "pgregent.stamp", stamp)) == 0 &&
           settings_read_stamp(job->data).epoch == job->stamp.epoch;
}

static enum way choose_way(struct job *job, struct attempt *attempt, bool is_verified)
{
    const struct delta *delta = &attempt->delta;
    const enum way copies = attempt->has_standby ? WAY_STANDBY : WAY_PRIMARY;
    if (job->config->n_command > 0) {
        return may_restore(job) ? WAY_COMMAND : copies;
    }
    attempt->has_backup = is_verified && delta_plan(job, attempt->copy.primary, &attempt->delta) &&
                          may_use_backup(job, "the backups");
    if (!attempt->has_backup) {
        job->reason = *delta->stanza != '\0' ? "backup_unusable" : "no_backup";
        if (*delta->obstacle != '\0') {
            job_say(job, "using pg_basebackup instead of the backups: %s", delta->obstacle);
        }
        return copies;
    }
    if (journal_has_server(job) && was_restored_in_vain(job)) {
        job->reason = "backup_unusable";
        job_say(
            job,
            "using pg_basebackup instead of the backups: the node has not streamed since its last restore");
        return copies;
    }
    /* pgBackRest removes that file when it has finished. */
    const bool restores =
        choice_prefers_restore(&delta->estimate) || path_exists(TEXT("%s/backup.manifest", job->place));
    job->reason = restores ? "backup_is_faster" : "clone_is_faster";
    job_say(job, "%s the backup %s: it has %" PRIu64 " MB, and %" PRIu64 " MB of WAL follow it",
            restores ? "restoring" : "using pg_basebackup, which is faster than", delta->label,
            delta->estimate.data_bytes >> 20, delta->estimate.backup_wal_bytes >> 20);
    return restores ? WAY_REPOSITORY : copies;
}

/* Hours may have passed since the primary was verified, and the old data is about to go. */
static void require_expendable(struct job *job, struct attempt *attempt, bool is_late)
{
    if (journal_has_server(job) && job_is_abandoned()) {
        job_try_later(job, PROBLEM(.code = "request_abandoned",
                                   .message = "keeps its data, because no controller waits for the clone"));
    }
    if (journal_has_server(job) && is_late &&
        !verify_primary(job, attempt->copy.primary, &attempt->own, &attempt->theirs)) {
        primary_fail(job, attempt->copy.primary, "keeps its data until rewind.user can list the files of",
                     NULL);
    }
}

static enum copy_outcome restore_in_place(struct job *job, struct attempt *attempt, bool is_late)
{
    attempt->has_backup = false;
    attempt->copy.is_forecast = false;
    remove_copy(job);
    if (!delta_fits(job, &attempt->copy, &attempt->own)) {
        refuse_for_space(job, &attempt->copy);
    }
    require_expendable(job, attempt, is_late);
    give_up_old_data(job);
    journal_begin_empty(job);
    set_mark(job, "copying");
    job_step(job, "clone.restoring");
    const enum copy_outcome outcome = delta_restore(job, &attempt->copy, &attempt->delta);
    if (outcome == COPY_NO_SPACE) {
        refuse_for_space(job, &attempt->copy);
    }
    return renew_rules(job, attempt->copy.primary, job->place, outcome);
}

static enum copy_outcome try_way(struct job *job, struct attempt *attempt, enum way way, bool is_late)
{
    struct copy *copy = &attempt->copy;
    if (way == WAY_REPOSITORY) {
        return restore_in_place(job, attempt, is_late);
    }
    begin_copy(job);
    return way == WAY_COMMAND
               ? renew_rules(job, copy->primary, TEXT("%s/new", job->work), copy_restore(job, copy))
           : way == WAY_STANDBY ? standby_copy_make(job, copy)
                                : copy_base_backup(job, copy);
}

/* Returns the way to go on with, after @outcome. */
static enum way change_way(struct job *job, struct attempt *attempt, enum way way, enum copy_outcome outcome)
{
    if (outcome == COPY_UNUSABLE) {
        attempt->has_standby &= way != WAY_STANDBY;
        job->reason = way == WAY_REPOSITORY ? "backup_unusable" : job->reason;
        return attempt->has_standby ? WAY_STANDBY : WAY_PRIMARY;
    }
    if (attempt->has_backup) {
        job->reason = "no_room";
        job_say(job, "restoring the backup %s, because a second copy does not fit", attempt->delta.label);
        return WAY_REPOSITORY;
    }
    /* Half-rewound files are of no use to anyone. */
    if (!has_old_data(job) ||
        (journal_has_server(job) && job->config->on_low_space != ON_LOW_SPACE_DISCARD)) {
        refuse_for_space(job, &attempt->copy);
    }
    remove_copy(job);
    require_expendable(job, attempt, true);
    discard_old_data(job);
    return way;
}

/* The copy is in new/, or in old/ after WAY_REPOSITORY. */
static enum way make_copy(struct job *job, struct primary *primary, bool uses_standby)
{
    struct attempt attempt = {.copy = {.primary = primary, .sizes = &attempt.theirs},
                              .has_standby = uses_standby};
    inventory_read(job->place, &attempt.own);
    const bool is_verified = verify_primary(job, primary, &attempt.own, &attempt.theirs);
    enum way way = choose_way(job, &attempt, is_verified);
    job->on_failure = remove_failed_copy;
    bool is_late = false;
    for (enum copy_outcome outcome; (outcome = try_way(job, &attempt, way, is_late)) != COPY_COMPLETE;
         is_late = true) {
        way = change_way(job, &attempt, way, outcome);
    }
    inventory_release(&attempt.theirs);
    if (way == WAY_STANDBY || way == WAY_PRIMARY) { /* A backup lacks what is newer. */
        verify_copy(job, primary, &attempt.own, is_verified);
    }
    inventory_release(&attempt.own);
    room_release(&attempt.copy.room);
    job_step(job, "clone.received");
    const char *directory = TEXT("%s/%s", job->work, way == WAY_REPOSITORY ? "old" : "new");
    const char *settings = TEXT("%s/" AUTO_CONF, directory);
    job_require(job, rename(settings, TEXT("%s/" SOURCE_CONF, job->work)) == 0 || errno == ENOENT, "move",
                settings);
    places_sync(job, directory);
    if (way != WAY_REPOSITORY) {
        set_mark(job, way == WAY_COMMAND ? "restored" : "copied");
    }
    job_step(job, "clone.copied");
    return way;
}

/* The copy that the node has made for a restore of the cluster is as good as a clone. */
static void adopt_prepared(struct job *job, struct primary *primary)
{
    char directory[PATH_MAX];
    const char *new = TEXT("%s/new", job->work);
    if (!prepared_is_usable(job, primary, directory)) {
        return;
    }
    begin_copy(job);
    prepared_move(job, directory, new);
    if (renew_rules(job, primary, new, COPY_COMPLETE) == COPY_COMPLETE) {
        set_mark(job, "copied");
    }
    job->is_urgent = true; /* The commits of the restored primary wait for this node. */
    job_step(job, "clone.adopted");
}

/* Lets the next request have the copy. It is removed once the node has been repaired otherwise, or the primary lacks the WAL
 * that follows it and there is no archive. */
static _Noreturn void offer_copy(struct job *job, struct primary *primary)
{
    bool is_useless = false;
    char last[SEGMENT_NAME_SIZE] = "";
    struct wal wal;
    const char *new = TEXT("%s/new", job->work);
    const bool may_expire =
        !wal_archive_exists(job) && wal_open(job, new, &wal) && *wal_newest_segment(&wal, last) != '\0';
    bool was_broken;
    job_say(job, "the copy is complete, and waits for a controller");
    (void)unlink(TEXT("%s/" PROGRESS_FILE, job->config->state_dir));
    job->phase = NULL;
    job->on_failure = NULL;
    lock_release();
    for (uint64_t asked_ms = clock_now_ms(); has_finished_copy(job) && !is_useless; uv_sleep(1000)) {
        const bool is_due = may_expire && clock_now_ms() - asked_ms >= COPY_REVIEW_MS;
        char *is_kept = is_due ? primary_ask(job, primary, TEXT(CLONE_WAL_IS_KEPT_SQL, last)) : NULL;
        is_useless = node_has_newer_orders(job) || (is_kept != NULL && *is_kept == 'f');
        asked_ms = is_due ? clock_now_ms() : asked_ms;
        free(is_kept);
    }
    if (lock_try(job->config->state_dir, &was_broken)) {
        if (was_broken) {
            program_end_leftovers(job);
        }
        if (is_useless && has_finished_copy(job) && journal_read(job) != JOURNAL_INSTALLING) {
            job_say(job, "deleting a copy that no controller has asked for");
            remove_copy(job);
        }
    }
    job_finish(job);
}

/* --- Installing */

/* A tool that was told to restore into new/ may pass that directory to its restore_command. */
static char *relocate(const struct job *job, const char *command, char ret_text[SETTING_VALUE_SIZE])
{
    const char *new = TEXT("%s/new", job->work), *found = strstr(command, new);
    return found == NULL ? text_format(ret_text, SETTING_VALUE_SIZE, "%s", command)
                         : text_format(ret_text, SETTING_VALUE_SIZE, "%.*s%s%s", (int)(found - command),
                                       command, job->data, found + strlen(new));
}

static void choose_restore_command(struct job *job, const char *new)
{
    char source[SETTING_VALUE_SIZE], text[SETTING_VALUE_SIZE];
    struct program program;
    (void)settings_find(TEXT("%s/" SOURCE_CONF, job->work), "restore_command", source);
    if (is_marked(job, "restored")) {
        const char *own = server_show(job, "restore_command", &program),
                   *path = TEXT("%s/restored", job->config->state_dir);
        if ((own == NULL || *own == '\0') && *source != '\0') {
            journal_set_restore_command(job, new, relocate(job, source, text));
        }
        job_require(job, file_replace(path, format_mark(job, "restored", text), true), "write", path);
    } else if (*source == '\0') {
        /* Backup tools leave one behind, which the controllers may have no right to clear. */
        journal_set_restore_command(job, new, NULL);
    }
}

/* A promotion by hand leaves a foreign timeline in the archive, with which no standby starts. A base backup has
 * the WAL that it needs, and the controllers give the archive back once the node is on their timeline (R9). */
static void close_archive(struct job *job)
{
    struct program program;
    const char *command = server_show(job, "restore_command", &program);
    if (command != NULL && *command != '\0') {
        journal_set_restore_command(job, job->data, "");
    }
}

/* After a failure that may pass, the next request can still use it. */
static void remove_refused_copy(struct job *job)
{
    if (job->code == AGENT_REFUSED) {
        remove_copy(job);
    }
}

static void install(struct job *job, const struct primary *primary)
{
    const char *new = TEXT("%s/new", job->work);
    bool needs_archive = is_marked(job, "restored");
    job_progress(job, "installing", 0, 0);
    job->on_failure = remove_refused_copy;
    retire_server(job);
    job->on_failure = NULL;
    journal_make_standby(job, new, primary->conninfo);
    verification_require(job, new);
    choose_restore_command(job, new);
    job_step(job, "clone.prepared");
    if (journal_has_server(job)) {
        journal_move_out(job);
    }
    journal_write(job, JOURNAL_INSTALLING);
    job_step(job, "clone.installing");
    journal_recover(job);
    if (!needs_archive) {
        close_archive(job);
        wal_archive_open(job, job->data, primary->position.timeline);
    }
}

/* The old data is gone already, so this needs no controller, like the end of a rewind. */
static void install_restored(struct job *job, const struct primary *primary)
{
    const char *path = TEXT("%s/" RESTORED_STAMP, job->config->state_dir);
    job_progress(job, "installing", 0, 0);
    job->on_failure = NULL;
    remove_copy(job);
    journal_make_standby(job, job->place, primary->conninfo);
    verification_require(job, job->place);
    wal_archive_open(job, job->place, primary->position.timeline);
    job_require(job, file_replace(path, job->stamp_text, true), "write", path);
    journal_write(job, JOURNAL_INSTALLING);
    job_step(job, "clone.installing");
    journal_recover(job);
}

/* Did an earlier request install a clone that starts by now? Its answer may have been lost, or an operator may
 * have corrected a setting. Each finished repair uses up a rule number, so the next one has another stamp. */
static bool resumes_earlier_clone(struct job *job, struct primary *primary)
{
    char cloned[STAMP_SIZE], stamp[SETTING_VALUE_SIZE];
    struct kept_problem reason;
    (void)file_head(TEXT("%s/cloned", job->config->state_dir), cloned, sizeof cloned);
    (void)settings_find(TEXT("%s/" AUTO_CONF, job->data), "pgregent.stamp", stamp);
    bool is_finished =
        strcmp(cloned, stamp) == 0 && (strcmp(cloned, job->stamp_text) == 0 || job->has_awaited_clone);
    if ((!is_finished && journal_read(job) != JOURNAL_INSTALLED) ||
        settings_read_stamp(job->data).epoch != job->epoch ||
        !path_exists(TEXT("%s/standby.signal", job->data)) || !journal_has_server(job) ||
        verification_has_failed(job)) {
        return false;
    }
    if (!is_finished && job->config->n_command == 0) {
        primary_identify(job, primary);
        if (wal_archive_lacks(job) || !supply_continues(job, primary, job->data)) {
            return false; /* It would wait for that WAL for ever. */
        }
        supply_watch_start(job, primary);
    }
    job_progress(job, "starting", 0, 0);
    enum start_outcome outcome = server_try_start(job, &reason);
    if (outcome == START_SET_TOO_LOW || outcome == START_FAILED) { /* Another copy would fail alike. */
        job_try_later(job, problem_borrow(&reason));
    }
    return outcome == START_READY;
}

/* The next attempt finds the journal as it is now, and copies the primary itself. */
static void require_sound(struct job *job, struct primary *primary)
{
    char why[PHRASE_SIZE];
    job_progress(job, "verifying", 0, 0);
    if (verification_run(job, primary, why) == INTEGRITY_DAMAGED) {
        job->on_failure = backoff_note_failure;
        job_try_later(
            job, PROBLEM(.code = "clone_failed", .message = PHRASE("the copy is not used, because %s", why)));
    }
}

void verb_reclone(struct job *job)
{
    struct primary primary;
    char stamp[SETTING_VALUE_SIZE];
    primary_choose_login(job, &primary);
    set_aside_resume(job);
    if (!resumes_earlier_clone(job, &primary)) {
        job->while_starting = NULL;
        places_require_movable(job);
        primary_identify(job, &primary);
        node_verify_programs(job);
        const uint32_t restored_epoch = (uint32_t)json_count_at(job->arguments, "restored_epoch");
        if (restored_epoch != 0) {
            if (journal_has_server(job) && !aside_has_kept(job, restored_epoch)) {
                clone_remove_leftovers(job);
            }
            aside_keep_data(job, restored_epoch);
            adopt_prepared(job, &primary);
        }
        discard_before_stop(job, &primary);
        enum way way = WAY_PRIMARY;
        if (!has_usable_copy(job, &primary)) {
            /* A copy that was installed and does not start may have its flaw from that standby. */
            bool uses_standby = standby_copy_is_proposed(job) && journal_read(job) != JOURNAL_INSTALLED;
            backoff_require_due(job);
            if (journal_has_server(job)) {
                clone_remove_leftovers(job); /* There is no room for three. */
            }
            places_recall(job);
            way = make_copy(job, &primary, uses_standby);
        }
        if (way == WAY_REPOSITORY) {
            install_restored(job, &primary);
        } else if (job_is_abandoned()) {
            offer_copy(job, &primary);
        } else {
            install(job, &primary);
        }
        server_disown_wal(job);
        job_step(job, "clone.installed");
        job_progress(job, "starting", 0, 0);
        job->on_failure = backoff_note_failure;
        if (job->config->n_command == 0) {
            supply_watch_start(job, &primary);
        }
        server_start(job);
        job->on_failure = NULL;
    }
    if (json_count_at(job->arguments, "restored_epoch") == 0) { /* Otherwise commits wait for this answer. */
        require_sound(job, &primary);
    }
    backoff_forget(job->config);
    const char *path = TEXT("%s/cloned", job->config->state_dir);
    job_require(
        job,
        file_replace(path, settings_find(TEXT("%s/" AUTO_CONF, job->data), "pgregent.stamp", stamp), false),
        "write", path);
    clone_remove_leftovers(job);
    discard_after_repair(job);
}

void clone_follow_for_joiner(struct job *job)
{
    const char *state_dir = job->config->state_dir;
    const uint64_t timeout_ms = job_remaining_ms(job);
    const pid_t holder = clone_find_running(job) == RUNNING_COPY_WANTED ? lock_holder(state_dir) : 0;
    (void)prctl(PR_SET_PDEATHSIG, 0);
    (void)signal(SIGHUP, SIG_IGN);
    if (holder != 0) {
        job_say(job, "following the copy of an earlier run; to end it, kill process %d", holder);
    }
    for (; holder != 0 && lock_holder(state_dir) == holder; uv_sleep(FOLLOW_EVERY_MS)) {
        json_t *progress = lock_read_progress(state_dir);
        if (progress != NULL && isatty(STDERR_FILENO)) {
            (void)dprintf(STDERR_FILENO, "\r\033[K%s %" PRIu64 "/%" PRIu64 " kB",
                          json_text_at(progress, "phase"), json_count_at(progress, "bytes") >> 10,
                          json_count_at(progress, "total_bytes") >> 10);
        }
        json_decref(progress);
    }
    job->deadline_ms = clock_now_ms() + timeout_ms;
    node_locate(job);
}

void clone_for_joiner(struct job *job)
{
    struct primary primary;
    struct repository repository;
    char stamp[SETTING_VALUE_SIZE], command[SETTING_VALUE_SIZE];
    const char *settings = TEXT("%s/" SOURCE_CONF, job->work), *own = TEXT("%s/" BACKUP_CONF, job->work),
               *new = TEXT("%s/new", job->work);
    primary_choose_login(job, &primary);
    primary_identify(job, &primary);
    const json_t *backups = json_object_get(job->arguments, "backups"), *arguments = job->arguments;
    if (backups != NULL) {
        job->arguments = backups;
        store_open_repository(job, &repository);
        store_use_repository(job, &repository);
        job->arguments = arguments;
    }
    if (!json_is_true(json_object_get(arguments, "anew")) && has_usable_copy(job, &primary)) {
        job_say(job, "using the finished copy of an earlier run");
    } else if (make_copy(job, &primary, standby_copy_is_proposed(job)) == WAY_REPOSITORY) {
        job_require(job, rename(job->place, new) == 0, "move", job->place);
        set_mark(job, "restored");
    }
    job->on_failure = NULL;
    places_clear(job, TEXT("%s/old", job->work)); /* Of a restore that was given up. */
    const bool is_restored = is_marked(job, "restored");
    /* A backup has outdated settings, and those of its tool. */
    job_require(job, !is_restored || link(settings, own) == 0 || errno == EEXIST || errno == ENOENT, "keep",
                settings);
    (void)settings_find(is_restored ? own : settings, "pgregent.stamp", stamp);
    if (is_restored && !fetch_file(job, &primary, AUTO_CONF, settings)) {
        primary_fail(job, &primary, "could not read " AUTO_CONF " on", NULL);
    }
    if (backups != NULL && job->config->n_command == 0) {
        wal_archive_open(job, new, primary.position.timeline);
        const struct setting_edit edits[] = {
            {.name = "restore_command",
             .value = settings_find(TEXT("%s/" AUTO_CONF, new), "restore_command", command)},
            {.name = NULL}};
        job_require(job, *command == '\0' || settings_edit(settings, settings, edits), "write", settings);
    }
    job_require(job, tree_remove(TEXT("%s/recovery.signal", new)), "remove recovery.signal from", job->work);
    verification_remember_login(job); /* `join` writes the settings, and the mark with them. */
    backoff_forget(job->config);
    job->result = json_pack("{s:b, s:s*}", "restored", is_restored, "stamp", stamp);
}
