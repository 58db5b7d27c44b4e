#include "cluster/live_data.h"

#include <glob.h>
#include <libgen.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/filesystem.h"
#include "base/setting.h"

static void add_real(struct names *paths, const char *path)
{
    char real[PATH_MAX];
    if (realpath(path, real) != NULL && !names_have(paths, real)) {
        names_add(paths, real);
    }
}

void live_data_add_tree(struct live_data *live, const char *path)
{
    add_real(&live->trees, path);
}

/* The first line, without its line break. "" if the file cannot be read. */
static char *read_line(const char *path, char ret_line[PHRASE_SIZE])
{
    FILE *file = fopen(path, "re");
    if (file == NULL || fgets(ret_line, PHRASE_SIZE, file) == NULL) {
        *ret_line = '\0';
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    ret_line[strcspn(ret_line, "\n")] = '\0';
    return ret_line;
}

/* Several releases can share the location of a tablespace, each with a directory of its own. */
static void add_tablespace(struct live_data *live, const char *link, const char *version)
{
    struct names entries;
    (void)directory_list(link, &entries);
    for (size_t i = 0; i < entries.n; i++) {
        if (starts_with(entries.list[i], TEXT("PG_%s_", version))) {
            add_real(&live->trees, TEXT("%s/%s", link, entries.list[i]));
        }
    }
    names_release(&entries);
}

static void add_files(struct live_data *live, const char *data)
{
    char version[PHRASE_SIZE];
    struct names links;
    if (*read_line(TEXT("%s/PG_VERSION", data), version) == '\0') {
        return;
    }
    for (const char *const *name = ARGUMENTS("PG_VERSION", "base", "global", "pg_xact"); *name != NULL;
         name++) {
        add_real(&live->trees, TEXT("%s/%s", data, *name));
    }
    add_real(&live->wal, TEXT("%s/pg_wal", data));
    (void)directory_list(TEXT("%s/pg_tblspc", data), &links);
    for (size_t i = 0; i < links.n; i++) {
        add_tablespace(live, TEXT("%s/pg_tblspc/%s", data, links.list[i]), version);
    }
    names_release(&links);
}

void live_data_add_server(struct live_data *live, const char *data)
{
    if (!path_is_same(data, live->owner)) {
        add_files(live, data);
    }
}

/* Every process of a server works in its data directory. One in a container may show a path that is another one here. */
static void add_running_servers(struct live_data *live)
{
    struct names processes, directories = {0};
    char name[PHRASE_SIZE], real[PATH_MAX];
    (void)directory_list("/proc", &processes);
    for (size_t i = 0; i < processes.n; i++) {
        const char *process = TEXT("/proc/%s", processes.list[i]), *place = TEXT("%s/cwd", process);
        (void)read_line(TEXT("%s/comm", process), name);
        if (words_find(ARGUMENTS("postgres", "postmaster"), name) >= 0 && realpath(place, real) != NULL &&
            path_is_same(place, real)) {
            add_real(&directories, real);
        }
    }
    for (size_t i = 0; i < directories.n; i++) {
        add_files(live, directories.list[i]);
    }
    names_release(&directories);
    names_release(&processes);
}

static void add_configured_server(struct live_data *live, const char *config_file)
{
    struct setting_line setting;
    char *line = NULL;
    size_t size = 0;
    FILE *file = fopen(config_file, "re");
    if (file == NULL) {
        return;
    }
    while (getline(&line, &size, file) > 0) {
        if (setting_parse(line, &setting) && strcmp(setting.name, "data_directory") == 0) {
            live_data_add_server(live, setting.value);
        }
    }
    free(line);
    (void)fclose(file);
}

void live_data_open(struct live_data *ret_live, const char *owner)
{
    glob_t files = {0};
    *ret_live = (struct live_data){0};
    (void)text_format(ret_live->owner, sizeof ret_live->owner, "%s", owner);
    add_running_servers(ret_live);
    (void)glob("/etc/postgresql/*/*/postgresql.conf", 0, NULL, &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        add_configured_server(ret_live, files.gl_pathv[i]);
    }
    globfree(&files);
}

void live_data_release(struct live_data *live)
{
    names_release(&live->trees);
    names_release(&live->wal);
}

/* --- Conflicts */

bool live_data_is_wal_name(const char *name)
{
    const bool is_segment = strspn(name, "0123456789ABCDEF") == 24;
    const bool is_history = strspn(name, "0123456789ABCDEF") == 8 && strcmp(name + 8, ".history") == 0;
    return is_segment || is_history ||
           matches_any(
               ARGUMENTS("RECOVERYXLOG", "RECOVERYHISTORY", "xlogtemp.*", "archive_status", "summaries"),
               name);
}

static bool is_within(const char *path, const char *directory)
{
    const size_t length = strlen(directory);
    return strncmp(path, directory, length) == 0 && (path[length] == '\0' || path[length] == '/');
}

static const char *find_mount_point(const char *directory, char ret_path[PATH_MAX])
{
    const char *found = NULL;
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    if (mounts == NULL) {
        return NULL;
    }
    for (const struct mntent *mount; found == NULL && (mount = getmntent(mounts)) != NULL;) {
        if (is_within(mount->mnt_dir, directory) && strcmp(mount->mnt_dir, directory) != 0) {
            found = text_format(ret_path, PATH_MAX, "%s", mount->mnt_dir);
        }
    }
    (void)endmntent(mounts);
    return found;
}

const char *live_data_find_conflict(const struct live_data *live, const char *target,
                                    char ret_why[PHRASE_SIZE])
{
    char parent[PATH_MAX], point[PATH_MAX];
    /* A deletion follows the links on the way to its target, but not the target itself. */
    if (realpath(dirname(TEXT("%s", target)), parent) == NULL) {
        return NULL;
    }
    const char *name = basename(TEXT("%s", target));
    const char *path = TEXT("%s/%s", strcmp(parent, "/") == 0 ? "" : parent, name);
    for (size_t i = 0; i < live->trees.n; i++) {
        const char *tree = live->trees.list[i];
        if (is_within(tree, path) || is_within(path, tree)) {
            return text_format(ret_why, PHRASE_SIZE, "%s is still in use", tree);
        }
    }
    for (size_t i = 0; i < live->wal.n; i++) {
        const char *wal = live->wal.list[i];
        if (is_within(wal, path) || (strcmp(parent, wal) == 0 && live_data_is_wal_name(name))) {
            return text_format(ret_why, PHRASE_SIZE, "%s has the WAL of another server", wal);
        }
    }
    if (find_mount_point(path, point) != NULL) {
        return text_format(ret_why, PHRASE_SIZE, "a disk is mounted at %s", point);
    }
    return NULL;
}
