/* The copy that `pgregent restore` makes, and its way into the data directory.
 *
 *     filled ─► replayed ─► ready ─► sealed ─► the node's data is kept ─► in new/ ─► installed
 *                    └─► prepared ─► the node is re-cloned (agent/repair/prepared.h)
 *
 * Files of those names beside the copy mark the first steps. After that, the place of the files tells how far it is, so a
 * repeated request continues where a killed worker stopped. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/backup/actions.h"
#include "agent/backup/other_release.h"
#include "agent/backup/scratch.h"
#include "agent/backup/seek.h"
#include "agent/backup/task.h"
#include "agent/data/aside.h"
#include "agent/deletion/deletion.h"
#include "agent/repair/clone.h"
#include "agent/server/journal.h"
#include "agent/server/node.h"
#include "agent/server/planned_stop.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "agent/wal/wal.h"
#include "base/json_stream.h"

static bool is_asked(const struct job *job, const char *flag)
{
    return json_is_true(json_object_get(job->arguments, flag));
}

static void remove_copy(struct job *job, enum scratch_use use)
{
    struct scratch scratch;
    scratch_locate(job, use, &scratch);
    scratch_remove(job, &scratch);
}

void install_remove_copy(struct job *job)
{
    remove_copy(job, SCRATCH_BESIDE);
    remove_copy(job, SCRATCH_RESTORE);
}

static void take_version(struct job *job, const struct scratch *scratch)
{
    char version[16];
    release_aim(job, (unsigned)strtoul(
                         file_head(TEXT("%s/PG_VERSION", scratch->data), version, sizeof version), NULL, 10));
}

static json_t *make_replayed(struct job *job, struct scratch *scratch)
{
    struct plan plan;
    json_t *replayed = scratch_read_mark(job, scratch, "replayed");
    if (replayed == NULL) {
        plan_restore(job, &plan);
        remove_copy(job, scratch->use == SCRATCH_BESIDE ? SCRATCH_RESTORE : SCRATCH_BESIDE);
        scratch_fill(job, scratch, &plan);
        replayed = replay_to_target(job, scratch, &plan);
        (void)json_object_set_new(replayed, "stop", json_string(scratch->stop));
        scratch_write_mark(job, scratch, "replayed", json_incref(replayed));
    }
    (void)text_format(scratch->stop, sizeof scratch->stop, "%s", json_text_at(replayed, "stop"));
    take_version(job, scratch);
    return replayed;
}

static json_t *make_ready(struct job *job, struct scratch *scratch)
{
    json_t *ready = make_replayed(job, scratch);
    task_progress(job, "starting", -1);
    json_t *server = scratch_start(job, scratch);
    databases_verify(job, scratch, server, ready);
    if (scratch->use == SCRATCH_RESTORE) {
        roles_renew(job, server);
        (void)json_object_set_new(
            ready, "fork", replay_describe_fork(job, scratch, (uint32_t)json_count_at(ready, "timeline")));
    }
    json_decref(server);
    scratch_write_mark(job, scratch, "ready", json_incref(ready));
    job_step(job, "restore.ready");
    return ready;
}

/* The leader starts the task again when it knows the fork. */
static _Noreturn void make_prepared(struct job *job, struct scratch *scratch)
{
    const json_t *fork = json_object_get(job->arguments, "fork");
    json_t *prepared = scratch_read_mark(job, scratch, "prepared");
    if (!is_asked(job, "in_place")) { /* This node may be the primary, and still serves. */
        task_yield();
    }
    if (prepared == NULL) {
        json_decref(make_replayed(job, scratch));
    }
    if (prepared == NULL && fork != NULL) {
        task_progress(job, "replaying", -1);
        replay_across_fork(job, scratch, fork);
        scratch_unconfigure(job, scratch);
        scratch_write_mark(job, scratch, "prepared", json_deep_copy(fork));
        job_step(job, "restore.prepared");
    }
    task_finish(job, json_pack("{s:b}", "is_prepared", prepared != NULL || fork != NULL));
}

void install_make_copy(struct job *job)
{
    struct scratch scratch;
    scratch_locate(job, is_asked(job, "beside") ? SCRATCH_BESIDE : SCRATCH_RESTORE, &scratch);
    if (is_asked(job, "follows")) {
        make_prepared(job, &scratch);
    }
    json_t *ready = scratch_read_mark(job, &scratch, "ready");
    ready = ready != NULL ? ready : make_ready(job, &scratch);
    if (!path_exists(SCRATCH_FILE(&scratch, "sealed"))) {
        take_version(job, &scratch);
        (void)json_object_update_new(ready, scratch_start(job, &scratch));
    }
    task_finish(job, ready);
}

/* --- A restore in place */

/* The node's data becomes the copy, of which pgBackRest keeps the files that are the same in the backup. */
static void surrender(struct job *job, const struct scratch *scratch)
{
    char kept[PATH_MAX];
    const uint32_t epoch = job->epoch + 1;
    if (scratch_read_mark(job, scratch, "filled") != NULL) { /* The request is late. */
        return;
    }
    task_reserve(job, SLOT_COPY);
    if (journal_has_server(job)) {
        aside_free_name(job, epoch);
        clone_remove_leftovers(job);
    }
    aside_keep_data(job, epoch);
    if (path_exists(aside_name_kept(job, epoch, kept))) {
        install_remove_copy(job);
        job_require(job,
                    mkdir(scratch->home, 0700) == 0 && rename(kept, scratch->data) == 0 &&
                        path_sync(scratch->home),
                    "move", kept);
    }
    aside_release(job, KEPT_BY_RESTORE, epoch);
}

/* --- Installing it */

/* With this cluster's identifier, pgBackRest refuses to archive it to the repository that it came from. To this cluster's
 * own archive it is a timeline that shares nothing with the others. */
static void make_own(struct job *job, const struct scratch *scratch, uint32_t timeline)
{
    const uint64_t identifier = strtoull(json_text_at(job->arguments, "cluster_identifier"), NULL, 10);
    const char *history = TEXT("%08" PRIX32 ".history", timeline);
    struct program reset = {.arguments = ARGUMENTS(TEXT("%s/pg_resetwal", job->bin), scratch->data),
                            .has_no_deadline = true};
    if (control_read_state(scratch->data) != CONTROL_SHUT_DOWN) {
        json_decref(scratch_start(job, scratch));
        scratch_stop(job, scratch);
    }
    control_set_identifier(job, scratch->data, identifier);
    job_step(job, "restore.detached");
    if (program_run(job, &reset) != 0) {
        job_refuse(job, PROBLEM(.code = "restore_failed",
                                .message = "pg_resetwal could not detach the copy from its cluster",
                                .detail = last_lines(reset.output, 2)));
    }
    job_require(job,
                file_replace(TEXT("%s/pg_wal/%s", scratch->data, history),
                             "1\t0/1\tfilled from another cluster\n", true) &&
                    file_replace(TEXT("%s/pg_wal/archive_status/%s.ready", scratch->data, history), "", true),
                "write", history);
}

/* It gets the node's configuration, and starts as a fenced primary. The core takes the fence away when it has settled. */
static void seal(struct job *job, const struct scratch *scratch, const struct repository *repository,
                 uint32_t timeline)
{
    char conninfo[SETTING_VALUE_SIZE], command[PHRASE_SIZE];
    struct program program;
    scratch_stop(job, scratch);
    job_require(job, file_replace(SCRATCH_FILE(scratch, "sealed"), "", true), "write to", scratch->home);
    if (is_asked(job, "staging")) {
        make_own(job, scratch, timeline);
    }
    scratch_unconfigure(job, scratch);
    journal_make_standby(job, scratch->data,
                         settings_find(TEXT("%s/" AUTO_CONF, job->data), "primary_conninfo", conninfo));
    /* On new hosts nothing archives yet, and the first checkpoint would recycle the start of the timeline. */
    (void)repository_archive_command(job->config->state_dir, repository->stanza, command);
    const char *present = server_show(job, "archive_command", &program);
    const bool has_command = present != NULL && strcmp(present, command) == 0;
    present = server_show(job, "archive_mode", &program);
    const struct setting_edit edits[] = {
        {.name = "synchronous_standby_names", .value = NAMES_FENCED},
        {.name = "default_transaction_read_only", .value = "on"},
        {.name = "wal_receiver_timeout"},
        {.name = is_asked(job, "staging") || (has_command && present != NULL && strcmp(present, "off") != 0)
                     ? NULL
                     : "archive_mode",
         .value = "on"},
        {.name = "archive_command", .value = command},
        {.name = NULL}};
    const char *settings = TEXT("%s/" AUTO_CONF, scratch->data);
    job_require(job,
                settings_edit(settings, settings, edits) &&
                    tree_remove(TEXT("%s/standby.signal", scratch->data)) && path_sync(scratch->data),
                "write", settings);
    job_step(job, "restore.sealed");
}

void verb_restore(struct job *job)
{
    struct scratch scratch;
    struct repository repository;
    struct wal wal;
    const char *new = TEXT("%s/new", job->work);
    store_open_repository(job, &repository);
    scratch_locate(job, SCRATCH_RESTORE, &scratch);
    if (is_asked(job, "surrenders")) {
        surrender(job, &scratch);
        return;
    }
    json_t *ready = scratch_read_mark(job, &scratch, "ready");
    if (ready != NULL && path_exists(scratch.data)) {
        take_version(job, &scratch);
        seal(job, &scratch, &repository, (uint32_t)json_count_at(ready, "timeline"));
        const uint32_t epoch = job->epoch + 1; /* The restore is about to begin it. */
        if (journal_has_server(job)) {
            aside_free_name(job, epoch);
            clone_remove_leftovers(job);
        }
        aside_keep_data(job, epoch);
        journal_make_directory(job);
        job_require(job, !journal_has_server(job), "clear", job->data);
        deletion_remove_directory(job, new);
        journal_write(job, JOURNAL_DAMAGED);
        job_require(job, rename(scratch.data, new) == 0 && path_sync(job->work) && path_sync(scratch.home),
                    "move", scratch.data);
        job_step(job, "restore.moved");
    }
    if (ready != NULL && !journal_has_server(job) && path_exists(TEXT("%s/PG_VERSION", new))) {
        journal_write(job, JOURNAL_INSTALLING);
        journal_recover(job);
        job_step(job, "restore.installed");
    }
    node_locate(job);
    if (ready == NULL || path_exists(TEXT("%s/standby.signal", job->data)) ||
        !wal_open(job, job->data, &wal) || wal_newest_timeline(&wal) != json_count_at(ready, "timeline")) {
        job_refuse(job, PROBLEM(.code = "restore_failed", .message = "the restored copy is gone",
                                .hint = "Run \"pgregent restore --to\" again."));
    }
    json_decref(ready);
    if (!is_asked(job, "staging")) {
        store_use_repository(job, &repository);
    }
    clone_remove_leftovers(job);
    planned_stop_forget(job->config);
    job->is_urgent = true;
    server_start(job);
}
