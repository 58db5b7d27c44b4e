#include "agent/server/journal.h"

#include <errno.h>
#include <mntent.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/deletion/deletion.h"
#include "agent/postmaster.h"
#include "agent/server/own_files.h"
#include "agent/server/server.h"
#include "agent/settings.h"

static const char *const state_names[] = {"none\n", "moving\n", "damaged\n", "installing\n", "installed\n"};

enum journal_state journal_read(struct job *job)
{
    char text[32] = "";
    const char *path = TEXT("%s/journal", job->work);
    if (file_read_at(path, 0, text, sizeof text - 1) < 0) {
        job_require(job, errno == ENOENT, "read", path);
        return JOURNAL_NONE;
    }
    for (unsigned state = JOURNAL_MOVING; state <= JOURNAL_INSTALLED; state++) {
        if (strcmp(text, state_names[state]) == 0) {
            return (enum journal_state)state;
        }
    }
    return JOURNAL_DAMAGED;
}

void journal_make_directory(struct job *job)
{
    if (!path_exists(job->work)) {
        job_require(job, mkdir(job->work, 0700) == 0 && path_sync(job->data), "create", job->work);
    }
}

void journal_write(struct job *job, enum journal_state state)
{
    const char *path = TEXT("%s/journal", job->work);
    if (state != JOURNAL_NONE) {
        journal_make_directory(job);
        job_require(job, file_replace(path, state_names[state], true), "write", path);
    } else if (path_exists(job->work)) {
        job_require(job, tree_remove(path) && tree_remove(TEXT("%s.new", path)) && path_sync(job->work),
                    "remove", path);
        (void)rmdir(job->work);
    }
}

bool journal_has_server(const struct job *job)
{
    return path_exists(TEXT("%s/PG_VERSION", job->data));
}

void journal_list_own_files(const struct job *job, struct names *ret_own)
{
    struct names options = {0};
    struct live_data live;
    options_add_last(job->config, job->data, &options);
    own_files_list(job->data, options_config_file(&options), ret_own);
    /* A tablespace or the WAL may be inside the data directory, and its link would not follow a move. */
    deletion_begin(job, "", &live);
    if (!journal_has_server(job)) {
        live_data_add_server(&live, TEXT("%s/old", job->work));
    }
    own_files_add(job->data, &live.trees, ret_own);
    own_files_add(job->data, &live.wal, ret_own);
    live_data_release(&live);
    names_release(&options);
}

const char *journal_find_mount_point(const struct job *job, char ret_path[PATH_MAX])
{
    struct names own;
    const char *found = NULL, *prefix = TEXT("%s/", job->data);
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    journal_list_own_files(job, &own);
    for (const struct mntent *mount;
         mounts != NULL && found == NULL && (mount = getmntent(mounts)) != NULL;) {
        const char *rest = starts_with(mount->mnt_dir, prefix) ? mount->mnt_dir + strlen(prefix) : NULL;
        if (rest != NULL && !names_have(&own, TEXT("%.*s", (int)strcspn(rest, "/"), rest))) {
            found = text_format(ret_path, PATH_MAX, "%s", mount->mnt_dir);
        }
    }
    if (mounts != NULL) {
        (void)endmntent(mounts);
    }
    names_release(&own);
    return found;
}

/* --- Moving */

static void move(struct job *job, const char *from, const char *to, const char *name)
{
    const char *source = TEXT("%s/%s", from, name);
    job_require(job, rename(source, TEXT("%s/%s", to, name)) == 0, "move", source);
}

static void sync_both(struct job *job, const char *from, const char *to)
{
    job_require(job, path_sync(to) && path_sync(from), "sync", to);
}

/* PG_VERSION in the data directory proves that nothing is left to move, or that an operator has put other files
 * there. */
static void move_in(struct job *job, const char *from)
{
    struct names names;
    if (journal_has_server(job)) {
        return;
    }
    job_require(job, directory_list(from, &names), "read", from);
    for (size_t i = 0; i < names.n; i++) {
        if (strcmp(names.list[i], "PG_VERSION") != 0) {
            move(job, from, job->data, names.list[i]);
        }
        if (i == names.n / 2) {
            job_step(job, "journal.half_in");
        }
    }
    names_release(&names);
    sync_both(job, from, job->data);
    move(job, from, job->data, "PG_VERSION");
    sync_both(job, from, job->data);
    job_step(job, "journal.moved_in");
}

void journal_recover(struct job *job)
{
    enum journal_state state = journal_read(job);
    if (state == JOURNAL_MOVING || state == JOURNAL_INSTALLING) {
        const char *from = TEXT("%s/new", job->work);
        from = state == JOURNAL_INSTALLING && path_exists(from) ? from : TEXT("%s/old", job->work);
        move_in(job, from);
        (void)rmdir(from);
        journal_write(job, state == JOURNAL_MOVING ? JOURNAL_NONE : JOURNAL_INSTALLED);
    } else if (state == JOURNAL_DAMAGED && journal_has_server(job)) {
        journal_write(job, JOURNAL_NONE); /* It was repaired by hand. */
    }
}

/* A relative link would lead elsewhere from old/. */
static void make_link_absolute(struct job *job, const char *name)
{
    char target[PATH_MAX], first = '/';
    const char *link = TEXT("%s/%s", job->data, name), *temporary = TEXT("%s/link", job->work);
    if (readlink(link, &first, 1) == 1 && first != '/') {
        job_require(job,
                    link_read(job->data, name, target) && tree_remove(temporary) &&
                        symlink(target, temporary) == 0 && rename(temporary, link) == 0,
                    "replace", link);
    }
}

static void make_links_absolute(struct job *job)
{
    struct names spaces;
    make_link_absolute(job, "pg_wal");
    (void)directory_list(TEXT("%s/pg_tblspc", job->data), &spaces);
    for (size_t i = 0; i < spaces.n; i++) {
        make_link_absolute(job, TEXT("pg_tblspc/%s", spaces.list[i]));
    }
    names_release(&spaces);
}

void journal_move_out(struct job *job)
{
    struct names own, names;
    struct processes started;
    const char *old = TEXT("%s/old", job->work);
    journal_list_own_files(job, &own);
    journal_write(job, JOURNAL_MOVING);
    job_require(job, mkdir(old, 0700) == 0, "create", old);
    make_links_absolute(job);
    job_step(job, "journal.leaving");
    move(job, job->data, old, "PG_VERSION");
    if (path_exists(
            TEXT("%s/global", job->data))) { /* This also stops a postmaster that has read PG_VERSION. */
        move(job, job->data, old, "global");
    }
    sync_both(job, job->data, old);
    if (processes_of_server(job->data, &started) > 0) {
        server_end_processes(job);
        journal_recover(job);
        job_try_later(job, PROBLEM(.code = "repair_disturbed",
                                   .message = "another program started the server during its repair"));
    }
    job_step(job, "journal.half_out");
    job_require(job, directory_list(job->data, &names), "read", job->data);
    for (size_t i = 0; i < names.n; i++) {
        if (!names_have(&own, names.list[i])) {
            move(job, job->data, old, names.list[i]);
        }
    }
    sync_both(job, job->data, old);
    names_release(&names);
    names_release(&own);
    job_step(job, "journal.moved_out");
}

void journal_begin_empty(struct job *job)
{
    journal_make_directory(job);
    (void)text_format(job->place, sizeof job->place, "%s/old", job->work);
    job_require(job, mkdir(job->place, 0700) == 0 || errno == EEXIST, "create", job->place);
    journal_write(job, JOURNAL_DAMAGED);
    const char *version = TEXT("%s/PG_VERSION", job->place);
    job_require(job, file_replace(version, TEXT("%u\n", job->version), true), "write", version);
}

/* --- Settings */

static void remove_own_files(struct job *job, const char *directory)
{
    struct names own;
    struct live_data live;
    journal_list_own_files(job, &own);
    deletion_begin(job, directory, &live);
    for (size_t i = 0; i < own.n; i++) {
        deletion_remove(job, &live, TEXT("%s/%s", directory, own.list[i]));
    }
    live_data_release(&live);
    names_release(&own);
}

/* The settings that pgregent changes are its own in this file: a fence or a freeze ends here. Where it writes only
 * one value, any other value is the operator's and stays. */
void journal_make_standby(struct job *job, const char *directory, const char *conninfo)
{
    const struct setting_edit edits[] = {
        {.name = "pgregent.stamp", .value = job->stamp_text},
        {.name = "primary_conninfo", .value = conninfo},
        {.name = "primary_slot_name", .value = ""}, /* postgresql.conf may name a slot that is gone. */
        {.name = "synchronous_standby_names", .value = NAMES_NOBODY},
        {.name = "wal_receiver_timeout", .value = "2s"},
        {.name = "wal_receiver_status_interval"},
        {.name = "default_transaction_read_only"},
        {.name = "synchronized_standby_slots"},
        /* Of an earlier restore: the server would stop there. */
        {.name = "recovery_target"},
        {.name = "recovery_target_lsn"},
        {.name = "recovery_target_name"},
        {.name = "recovery_target_time"},
        {.name = "recovery_target_xid"},
        {.name = "recovery_min_apply_delay", .only_if = "0"},
        {.name = "max_standby_streaming_delay", .only_if = "0"},
        {.name = "restore_command", .only_if = ""},
        {.name = "session_preload_libraries", .only_if = "pgregent_fenced"},
        {.name = "session_preload_libraries", .only_if = "\"pgregent_fenced\""},
        {.name = NULL},
    };
    const char *signal = TEXT("%s/standby.signal", directory), *settings = TEXT("%s/" AUTO_CONF, directory);
    if (strcmp(directory, job->data) != 0) {
        remove_own_files(job, directory);
    }
    /* The signal comes first: a primary must not lose its fence. */
    job_require(job, path_exists(signal) || file_replace(signal, "", true), "create", signal);
    job_require(job, tree_remove(TEXT("%s/recovery.signal", directory)), "remove recovery.signal from",
                directory);
    job_require(job, settings_edit(TEXT("%s/" AUTO_CONF, job->data), settings, edits), "write", settings);
}

void journal_set_restore_command(struct job *job, const char *directory, const char *command)
{
    const struct setting_edit edits[] = {{.name = "restore_command", .value = command}, {.name = NULL}};
    const char *settings = TEXT("%s/" AUTO_CONF, directory);
    job_require(job, settings_edit(settings, settings, edits), "write", settings);
}
