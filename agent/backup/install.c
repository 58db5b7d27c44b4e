/* The copy that `pgregent restore` makes, and its way into the data directory.
 *
 *     restoring ─► ready ─► sealed ─► the node's data is kept ─► in new/ ─► installed
 *
 * The files `ready` and `sealed` beside the copy mark the first steps. After that, the place of the files tells how far it
 * is, so a repeated request continues where a killed worker stopped. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/backup/actions.h"
#include "agent/backup/scratch.h"
#include "agent/backup/task.h"
#include "agent/settings.h"
#include "agent/worker/aside.h"
#include "agent/worker/clone.h"
#include "agent/worker/journal.h"
#include "agent/worker/node.h"
#include "agent/worker/places.h"
#include "agent/worker/planned_stop.h"
#include "agent/worker/server.h"
#include "agent/worker/wal.h"
#include "base/json_stream.h"

#define MARK(scratch, name) TEXT("%s/" name, (scratch)->home)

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

/* NULL unless the copy is complete, and that of this request. */
static json_t *read_ready(const struct job *job, const struct scratch *scratch)
{
    json_t *ready = json_load_file(MARK(scratch, "ready"), 0, NULL);
    if (json_count_at(ready, "id") != json_count_at(job->arguments, "id")) {
        json_decref(ready);
        return NULL;
    }
    return ready;
}

static void move_wal_to_its_disk(struct job *job, const struct scratch *scratch)
{
    char place[PATH_MAX];
    const char *wal = TEXT("%s/pg_wal", scratch->data);
    if (*job->place != '\0' && path_is_link(TEXT("%s/pg_wal", job->place))) {
        struct program move = {.arguments = ARGUMENTS("mv", "-T", wal, places_name(job, "pg_wal", "", place)),
                               .is_apart = true};
        job_require(job, program_run(job, &move) == 0 && symlink(place, wal) == 0, "move the restored WAL to",
                    place);
    }
}

static json_t *make_ready(struct job *job, struct scratch *scratch)
{
    struct plan plan;
    plan_restore(job, &plan);
    install_remove_copy(job);
    scratch_fill(job, scratch, &plan);
    if (scratch->use == SCRATCH_RESTORE) {
        move_wal_to_its_disk(job, scratch);
    }
    json_t *ready = replay_to_target(job, scratch, &plan);
    task_progress(job, "starting", -1);
    places_sync(job, scratch->data);
    json_t *server = scratch_start(job, scratch);
    if (scratch->use == SCRATCH_RESTORE) {
        roles_renew(job, server);
    }
    json_decref(server);
    (void)json_object_set(ready, "id", json_object_get(job->arguments, "id"));
    char *text = json_dumps(ready, JSON_COMPACT);
    job_require(job, file_replace(MARK(scratch, "ready"), text, true), "write to", scratch->home);
    free(text);
    job_step(job, "restore.ready");
    return ready;
}

void install_make_copy(struct job *job)
{
    struct scratch scratch;
    char version[16];
    scratch_locate(job,
                   json_is_true(json_object_get(job->arguments, "beside")) ? SCRATCH_BESIDE : SCRATCH_RESTORE,
                   &scratch);
    json_t *ready = read_ready(job, &scratch);
    ready = ready != NULL ? ready : make_ready(job, &scratch);
    if (!path_exists(MARK(&scratch, "sealed"))) {
        node_set_version(
            job, (unsigned)strtoul(file_head(TEXT("%s/PG_VERSION", scratch.data), version, sizeof version),
                                   NULL, 10));
        (void)json_object_update_new(ready, scratch_start(job, &scratch));
    }
    task_finish(job, ready);
}

/* --- Installing it */

/* It gets the node's configuration, and starts as a fenced primary. The core takes the fence away when it has settled. */
static void seal(struct job *job, const struct scratch *scratch, const struct repository *repository)
{
    char conninfo[SETTING_VALUE_SIZE], command[PHRASE_SIZE];
    struct program program;
    scratch_stop(job, scratch);
    job_require(job, file_replace(MARK(scratch, "sealed"), "", true), "write to", scratch->home);
    for (const char *const *name = ARGUMENTS("postgresql.conf", "pg_hba.conf", "pg_ident.conf");
         *name != NULL; name++) {
        const char *path = TEXT("%s/%s", scratch->data, *name);
        job_require(job,
                    tree_remove(path) &&
                        (link(TEXT("%s/%s", scratch->home, *name), path) == 0 || errno == ENOENT),
                    "replace", path);
    }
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
        {.name = has_command && present != NULL && strcmp(present, "off") != 0 ? NULL : "archive_mode",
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
    char version[16];
    const char *new = TEXT("%s/new", job->work);
    store_open_repository(job, &repository);
    scratch_locate(job, SCRATCH_RESTORE, &scratch);
    json_t *ready = read_ready(job, &scratch);
    if (ready != NULL && path_exists(scratch.data)) {
        node_set_version(
            job, (unsigned)strtoul(file_head(TEXT("%s/PG_VERSION", scratch.data), version, sizeof version),
                                   NULL, 10));
        seal(job, &scratch, &repository);
        const uint32_t epoch = job->epoch + 1; /* The restore is about to begin it. */
        if (journal_has_server(job)) {
            aside_free_name(job, epoch);
            clone_remove_leftovers(job);
        }
        aside_keep_data(job, epoch);
        journal_make_directory(job);
        job_require(job, !journal_has_server(job) && tree_remove(new), "clear", job->data);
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
    store_use_repository(job, &repository);
    clone_remove_leftovers(job);
    planned_stop_forget(job->config);
    server_start(job);
}
