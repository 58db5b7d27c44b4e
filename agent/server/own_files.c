#include "agent/server/own_files.h"

#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/settings.h"
#include "agent/worker/job.h"
#include "cluster/upgrade.h"

enum { INCLUDE_DEPTH_MAX = 10 }; /* As in PostgreSQL. */

/* What the server needs for recovery comes from the primary, whatever the settings say. */
static const char *const reserved[] = {
    "PG_VERSION",   "backup_label", "base",        "global",    "pg_commit_ts", "pg_dynshmem", "pg_logical",
    "pg_multixact", "pg_notify",    "pg_replslot", "pg_serial", "pg_snapshots", "pg_stat",     "pg_stat_tmp",
    "pg_subtrans",  "pg_tblspc",    "pg_twophase", "pg_wal",    "pg_xact",      NULL,
};

struct search {
    const char *data;
    struct names *own;
    struct names visited; /* Files may include each other. */
    bool skips_rules;
};

static void keep_name(struct search *search, const char *name)
{
    if (words_find(reserved, name) < 0 && !names_have(search->own, name)) {
        names_add(search->own, name);
    }
}

/* Keeps the entry of the data directory through which @path leads, under whichever name of that directory. */
static void keep_prefix(struct search *search, char *path)
{
    for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        if (slash[1] != '\0' && path_is_same(TEXT("%.*s", (int)(slash - path), path), search->data)) {
            keep_name(search, TEXT("%.*s", (int)strcspn(slash + 1, "/"), slash + 1));
        }
    }
}

/* Both a link and its target may be in the data directory. */
static void keep_path(struct search *search, const char *path)
{
    char real[PATH_MAX];
    keep_prefix(search, path_normalize(TEXT("%s", path)));
    if (realpath(path, real) != NULL) {
        keep_prefix(search, real);
    }
}

/* "host all @admins …" in pg_hba.conf names a file. */
static void keep_name_lists(struct search *search, const char *directory, char *line)
{
    char *rest = NULL;
    line[strcspn(line, "#")] = '\0';
    for (const char *word = strtok_r(line, " \t\r\n,", &rest); word != NULL;
         word = strtok_r(NULL, " \t\r\n,", &rest)) {
        if (word[0] == '@' && word[1] != '\0') {
            keep_path(search, TEXT("%s/%s", word[1] == '/' ? "" : directory, word + 1));
        }
    }
}

static void keep_configuration(struct search *search, const char *file, unsigned depth);

static void keep_directory(struct search *search, const char *directory, unsigned depth)
{
    struct names names;
    (void)directory_list(directory, &names);
    for (size_t i = 0; i < names.n; i++) {
        if (ends_with(names.list[i], ".conf")) {
            keep_configuration(search, TEXT("%s/%s", directory, names.list[i]), depth);
        }
    }
    names_release(&names);
}

static void keep_named(struct search *search, const char *directory, const struct setting_line *setting,
                       unsigned depth)
{
    const char *name = setting->name, *value = setting->value;
    const char *path = TEXT("%s/%s",
                            *value == '/'                  ? ""
                            : starts_with(name, "include") ? directory
                                                           : search->data,
                            value);
    bool names_rules = strcmp(name, "hba_file") == 0 || strcmp(name, "ident_file") == 0;
    if (strcmp(name, "include") == 0 || strcmp(name, "include_if_exists") == 0 ||
        (names_rules && !search->skips_rules)) {
        keep_configuration(search, path, depth + 1);
    } else if (strcmp(name, "include_dir") == 0) {
        keep_path(search, path);
        keep_directory(search, path, depth + 1);
    } else if ((starts_with(name, "ssl_") && ends_with(name, "_file")) || strcmp(name, "ssl_crl_dir") == 0 ||
               strcmp(name, "krb_server_keyfile") == 0 || strcmp(name, "log_directory") == 0) {
        keep_path(search, path);
    }
}

/* Keeps @file and what it names. It may be postgresql.conf, pg_hba.conf, pg_ident.conf or a part of one. */
static void keep_configuration(struct search *search, const char *file, unsigned depth)
{
    struct stat status;
    struct setting_line setting;
    char *line = NULL;
    size_t size = 0;
    keep_path(search, file);
    if (depth > INCLUDE_DEPTH_MAX || names_have(&search->visited, file) || stat(file, &status) != 0 ||
        !S_ISREG(status.st_mode)) {
        return;
    }
    names_add(&search->visited, file);
    const char *directory = dirname(TEXT("%s", file));
    FILE *in = fopen(file, "re");
    while (in != NULL && getline(&line, &size, in) > 0) {
        if (!setting_parse(line, &setting) || *setting.value == '\0') {
            continue;
        }
        if (strcmp(setting.name, "local") == 0 || starts_with(setting.name, "host")) {
            keep_name_lists(search, directory, line);
        } else {
            keep_named(search, directory, &setting, depth);
        }
    }
    free(line);
    if (in != NULL) {
        (void)fclose(in);
    }
}

static bool has_own_suffix(const char *name)
{
    return ends_with(name, ".crt") || ends_with(name, ".key") || ends_with(name, ".crl") ||
           ends_with(name, ".pem") || ends_with(name, ".log");
}

/* Moving a directory to another parent writes to it. */
static bool is_immovable(const char *path)
{
    struct stat status;
    return lstat(path, &status) == 0 && S_ISDIR(status.st_mode) && access(path, W_OK) != 0;
}

void own_files_list(const char *data, const char *config_file, struct names *ret_own)
{
    static const char *const always[] = {WORK_DIRECTORY, AUTO_CONF, "log", "lost+found", "postmaster.opts"};
    struct search search = {.data = data, .own = ret_own};
    struct names entries;
    *ret_own = (struct names){0};
    for (size_t i = 0; i < sizeof always / sizeof always[0]; i++) {
        keep_name(&search, always[i]);
    }
    (void)directory_list(data, &entries);
    for (size_t i = 0; i < entries.n; i++) {
        const char *path = TEXT("%s/%s", data, entries.list[i]);
        if (has_own_suffix(path) || is_immovable(path) || starts_with(entries.list[i], NESTED_DATA_PREFIX)) {
            keep_path(&search, path);
        }
    }
    keep_directory(&search, data, 0);
    if (config_file != NULL && *config_file == '/') {
        keep_configuration(&search, config_file, 0);
    }
    names_release(&entries);
    names_release(&search.visited);
}

void own_files_add(const char *data, const struct names *paths, struct names *own)
{
    struct search search = {.data = data, .own = own};
    for (size_t i = 0; i < paths->n; i++) {
        keep_path(&search, paths->list[i]);
    }
}

bool own_files_is_reserved(const char *name)
{
    return words_find(reserved, name) >= 0;
}

void own_files_list_configuration(const char *data, const char *config_file, bool has_rules,
                                  struct names *ret_paths)
{
    struct names own = {0};
    struct search search = {.data = data, .own = &own, .skips_rules = !has_rules};
    keep_configuration(&search, config_file, 0);
    if (has_rules) {
        keep_configuration(&search, TEXT("%s/pg_hba.conf", data), 0);
        keep_configuration(&search, TEXT("%s/pg_ident.conf", data), 0);
    }
    names_release(&own);
    *ret_paths = search.visited;
}
