#include "agent/data/aside.h"

#include <errno.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/data/places.h"
#include "agent/deletion/deletion.h"
#include "agent/postmaster.h"
#include "agent/server/journal.h"
#include "agent/server/node.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "base/json_each.h"

enum { FIRST_PORT = 15432, KEPT_PORT = 15442, LOOK_EVERY_MS = 20, QUIT_LOOKS = 250 };

char *aside_make_directory(struct job *job, char ret_path[PATH_MAX])
{
    struct stat data, parent;
    const char *above = dirname(TEXT("%s", job->data));
    /* Two mounts of one file system have the same device, but no rename between them. */
    char *mounts = file_load("/proc/self/mounts");
    const bool is_mount_point = mounts != NULL && strstr(mounts, TEXT(" %s ", job->data)) != NULL;
    free(mounts);
    if (!is_mount_point && stat(job->data, &data) == 0 && stat(above, &parent) == 0 &&
        data.st_dev == parent.st_dev && access(above, W_OK) == 0) {
        (void)text_format(ret_path, PATH_MAX, "%s.pgregent", job->data);
    } else { /* pg_rewind skips this name at any depth but the top. */
        journal_make_directory(job);
        (void)text_format(ret_path, PATH_MAX, "%s/pgsql_tmp.aside", job->work);
    }
    job_require(job, mkdir(ret_path, 0700) == 0 || errno == EEXIST, "create", ret_path);
    return ret_path;
}

/* --- Configuration */

static void inherit(struct job *job, FILE *out, const char *name)
{
    struct program program;
    const char *value = server_show(job, name, &program);
    if (value != NULL && *value != '\0') {
        setting_write(out, name, value);
    }
}

/* Recovery needs the first of these, and the others are in the WAL that a standby will read. */
static void copy_limits(struct job *job, FILE *out, const char *directory)
{
    struct program shown, control = {.arguments = ARGUMENTS(TEXT("%s/pg_controldata", job->bin), directory),
                                     .has_no_deadline = true,
                                     .is_apart = true};
    (void)program_run(job, &control);
    const char *own = server_show(job, "max_prepared_transactions", &shown);
    const unsigned long long now = own != NULL ? strtoull(own, NULL, 10) : 0,
                             then = number_after(control.output, "max_prepared_xacts setting:");
    (void)fprintf(out, "max_prepared_transactions = %llu\n", now > then ? now : then);
    static const char *const names[][2] = {
        {"max_connections", "max_connections"}, {"max_locks_per_transaction", "max_locks_per_xact"},
        {"max_wal_senders", "max_wal_senders"}, {"wal_level", "wal_level"},
        {"wal_log_hints", "wal_log_hints"},     {"track_commit_timestamp", "track_commit_timestamp"}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *value = text_after(control.output, TEXT("%s setting:", names[i][1]));
        value += strspn(value, " ");
        if (*value != '\0') {
            setting_write(out, names[i][0], TEXT("%.*s", (int)strcspn(value, "\n"), value));
        }
    }
}

/* Where psql looks by default, with the first port that no other server has there. */
static void choose_socket(struct job *job, FILE *out, unsigned first_port)
{
    struct program program;
    const char *list = server_show(job, "unix_socket_directories", &program);
    const char *directory =
        list != NULL && *list == '/' ? TEXT("%.*s", (int)strcspn(list, ", "), list) : "/tmp";
    unsigned port = first_port;
    while (path_exists(TEXT("%s/.s.PGSQL.%u.lock", directory, port))) {
        port++;
    }
    setting_write(out, "unix_socket_directories", directory);
    (void)fprintf(out, "port = %u\n", port);
}

static void put(struct job *job, const char *directory, const char *name, const char *text)
{
    const char *path = TEXT("%s/%s", directory, name);
    job_require(job, file_replace(path, text, true), "write", path);
}

/* Only what is listed here comes from the node: its other settings may name its own files and commands. */
void aside_configure(struct job *job, const char *directory, const char *more)
{
    char *text = NULL;
    size_t length = 0;
    const bool is_kept = contains_any(directory, ARGUMENTS(KEPT_BY_RESTORE, KEPT_BY_FAILOVER));
    FILE *out = open_memstream(&text, &length);
    job_require(job, out != NULL, "configure", directory);
    (void)fputs(
        "listen_addresses = ''\nunix_socket_permissions = 0700\ndefault_transaction_read_only = on\n"
        "hot_standby = off\nautovacuum = off\nmax_worker_processes = 0\n"
        "max_logical_replication_workers = 0\nmax_replication_slots = 256\nhuge_pages = off\n"
        "lc_messages = 'C'\nlog_line_prefix = ''\nlog_timezone = 'UTC'\ncluster_name = 'pgregent-aside'\n",
        out);
    (void)fputs(job->version >= 18 ? "max_active_replication_origins = 256\n" : "", out);
    copy_limits(job, out, directory);
    inherit(job, out, "shared_preload_libraries");
    inherit(job, out, "timezone");
    choose_socket(job, out, is_kept ? KEPT_PORT : FIRST_PORT);
    (void)fputs(more, out);
    job_require(job, fclose(out) == 0, "configure", directory);
    put(job, directory, AUTO_CONF, "");
    put(job, directory, "pg_hba.conf", "local all all trust\n"); /* The socket is its owner's alone. */
    put(job, directory, "pg_ident.conf", "");
    put(job, directory, "postgresql.conf", text);
    free(text);
}

/* --- Removing */

void aside_stop(struct job *job, const char *directory)
{
    struct postmaster postmaster;
    struct processes left;
    if (postmaster_read(directory, &postmaster)) { /* It removes its socket and its shared memory. */
        (void)kill(postmaster.pid, SIGQUIT);
    }
    for (unsigned looks = 0; path_exists(directory) && processes_of_server(directory, &left) > 0; looks++) {
        for (size_t i = 0; looks > QUIT_LOOKS && i < left.n; i++) {
            (void)kill(left.pids[i], SIGKILL);
        }
        job_wait(job, LOOK_EVERY_MS, TEXT("the server in %s did not stop", directory));
    }
    (void)chmod(TEXT("%s/pg_tblspc", directory), 0700);
}

void aside_remove(struct job *job, const char *directory)
{
    aside_stop(job, directory);
    places_clear(job, directory);
    deletion_remove_directory(job, directory);
}

/* --- Kept data */

json_t *aside_list_kept(const struct agent_config *config)
{
    return kept_list_read(config->state_dir, KEPT_BY_RESTORE);
}

static void note_kept(struct job *job, const char *kept)
{
    job_require(job, kept_list_add(job->config->state_dir, kept), "list", kept);
}

/* A clone learns from old/ on which disks the node has its WAL and tablespaces. It clears the places that those links
 * name, so they must not lead to the kept files. */
static void leave_links(struct job *job, const char *kept, const char *old)
{
    struct names links;
    char place[PATH_MAX], version[16];
    const char *spaces = TEXT("%s/pg_tblspc", old);
    deletion_remove_directory(job, old);
    job_require(job, mkdir(old, 0700) == 0 && mkdir(spaces, 0700) == 0, "create", old);
    places_list_links(kept, &links);
    for (size_t i = 0; i < links.n; i++) {
        const char *link = TEXT("%s/%s", old, links.list[i]);
        job_require(job,
                    link_read(kept, links.list[i], place) &&
                        symlink(TEXT("%s" PLACE_NONE, places_find_disk(place)), link) == 0,
                    "create", link);
    }
    names_release(&links);
    put(job, old, "PG_VERSION", file_head(TEXT("%s/PG_VERSION", kept), version, sizeof version));
}

char *aside_number_name(const char *path, char ret_path[PATH_MAX])
{
    (void)text_format(ret_path, PATH_MAX, "%s", path);
    for (unsigned number = 1; path_exists(ret_path); number++) {
        (void)text_format(ret_path, PATH_MAX, "%s.%u", path, number);
    }
    return ret_path;
}

/* A restore that was given up has begun no epoch, so the next one asks for the same name. */
void aside_free_name(struct job *job, uint32_t epoch)
{
    char kept[PATH_MAX], other[PATH_MAX];
    if (path_exists(aside_name_kept(job, epoch, kept))) {
        note_kept(job, aside_number_name(kept, other));
        job_require(job, rename(kept, other) == 0 && path_sync(dirname(other)), "move", kept);
    }
}

char *aside_name_kept(struct job *job, uint32_t epoch, char ret_path[PATH_MAX])
{
    text_append(aside_make_directory(job, ret_path), PATH_MAX, KEPT_BY_RESTORE "%u", epoch);
    return ret_path;
}

bool aside_has_kept(struct job *job, uint32_t epoch)
{
    return path_exists(aside_name_kept(job, epoch, (char[PATH_MAX]){0}));
}

void aside_keep_as(struct job *job, const char *kept)
{
    char version[16];
    const char *old = TEXT("%s/old", job->work);
    if (journal_has_server(job) && !path_exists(kept)) {
        places_require_movable(job);
        server_stop_immediately(job);
        journal_move_out(job);
        journal_write(job, JOURNAL_DAMAGED);
        job_step(job, "aside.moved_out");
    }
    if (!journal_has_server(job) && !path_exists(kept) && path_exists(TEXT("%s/base", old))) {
        note_kept(job, kept);
        job_require(job,
                    rename(old, kept) == 0 && path_sync(dirname(TEXT("%s", kept))) && path_sync(job->work),
                    "move", old);
        job_say(job, "the former data is kept in %s", kept);
        job_step(job, "aside.kept");
    }
    if (!journal_has_server(job) && path_exists(kept) && !path_exists(TEXT("%s/PG_VERSION", old))) {
        (void)file_head(TEXT("%s/PG_VERSION", kept), version, sizeof version);
        node_set_version(job, (unsigned)strtoul(version, NULL, 10));
        job_require(job, tree_remove(TEXT("%s/standby.signal", kept)), "change", kept);
        aside_configure(job, kept, "");
        leave_links(job, kept, old);
    }
    if (*job->place != '\0') {
        node_locate(job);
    }
}

void aside_keep_data(struct job *job, uint32_t epoch)
{
    char kept[PATH_MAX];
    aside_keep_as(job, aside_name_kept(job, epoch, kept));
}

void aside_release(struct job *job, const char *kind, uint32_t epoch)
{
    json_t *paths = kept_list_read(job->config->state_dir, kind);
    JSON_EACH (item, paths) {
        const char *path = json_string_value(item);
        if (epoch != 0 && !ends_with(path, TEXT("%s%u", kind, epoch))) {
            continue;
        }
        if (path_exists(path)) {
            aside_remove(job, path);
            job_say(job, "deleted %s", path);
        }
        job_require(job, kept_list_remove(job->config->state_dir, path), "unlist", path);
    }
    json_decref(paths);
}
