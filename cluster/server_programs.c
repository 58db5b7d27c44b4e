#include "cluster/server_programs.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/filesystem.h"

#define DEBIAN_PREFIX "/usr/lib/postgresql/"
#define PGDG_PREFIX   "/usr/pgsql-"

const char *programs_find_missing(const char *bin_dir)
{
    static const char *const programs[] = {"postgres",  "pg_ctl",        "pg_controldata",
                                           "pg_rewind", "pg_basebackup", "pg_waldump"};
    for (size_t i = 0; i < sizeof programs / sizeof programs[0]; i++) {
        if (access(TEXT("%s/%s", bin_dir, programs[i]), X_OK) != 0) {
            return programs[i];
        }
    }
    return NULL;
}

const char *programs_advise(const char *bin_dir, const char *program, char ret_hint[PHRASE_SIZE])
{
    if (starts_with(bin_dir, DEBIAN_PREFIX)) {
        return text_format(ret_hint, PHRASE_SIZE, "Install the package postgresql-%s%ld.",
                           strcmp(program, "pg_basebackup") == 0 ? "client-" : "",
                           strtol(bin_dir + strlen(DEBIAN_PREFIX), NULL, 10));
    }
    if (starts_with(bin_dir, PGDG_PREFIX)) {
        const long version = strtol(bin_dir + strlen(PGDG_PREFIX), NULL, 10);
        return text_format(ret_hint, PHRASE_SIZE,
                           "Install the packages postgresql%ld and postgresql%ld-server.", version, version);
    }
    if (strcmp(bin_dir, "/usr/bin") == 0) {
        return text_format(ret_hint, PHRASE_SIZE, "Install the package postgresql-%s.",
                           strcmp(program, "pg_waldump") == 0 ? "contrib" : "server");
    }
    return NULL;
}

char *programs_find_libdir(const char *bin_dir, char ret_directory[PATH_MAX])
{
    static const char *const places[] = {"lib", "lib/postgresql", "lib64/pgsql"};
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        (void)text_format(ret_directory, PATH_MAX, "%s/../%s", bin_dir, places[i]);
        if (path_exists(TEXT("%s/plpgsql.so", ret_directory))) {
            return ret_directory;
        }
    }
    return text_format(ret_directory, PATH_MAX, "%s", "");
}

static bool is_library(const char *libdir, const char *path)
{
    path = starts_with(path, "$libdir") ? TEXT("%s%s", libdir, path + strlen("$libdir")) : path;
    return *path != '/' || path_exists(TEXT("%s.so", path)) ||
           (path_exists(path) && !path_exists(TEXT("%s/.", path)));
}

bool programs_have_library(const char *libdir, const char *search_path, const char *name)
{
    char *rest = NULL;
    if (strchr(name, '/') != NULL) {
        return is_library(libdir, name);
    }
    char *directories = TEXT("%s", search_path);
    for (const char *at = strtok_r(directories, ":", &rest); at != NULL; at = strtok_r(NULL, ":", &rest)) {
        if (is_library(libdir, TEXT("%s/%s", at, name))) {
            return true;
        }
    }
    return false;
}
