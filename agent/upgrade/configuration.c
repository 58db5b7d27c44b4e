/* The configuration of the new server. Debian has it in a directory of its own, and other systems among the data. */
#include <libgen.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/server/journal.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "agent/upgrade/internal.h"
#include "base/memory.h"

#define DIRECTORY_OF(side) dirname(TEXT("%s", side_text((side), "config_file")))

enum { TEXT_FILE_MAX = 16 << 20 };

/* The caller frees the result. */
static char *with_new_paths(const char *text)
{
    const char *name = strrchr(DIRECTORY_OF(OLD), '/') + 1;
    const unsigned old = side_version(OLD), new = side_version(NEW);
    /* The last two are Debian's external_pid_file and cluster_name. */
    const char *const pairs[][2] = {{side_text(OLD, "data_dir"), side_text(NEW, "data_dir")},
                                    {DIRECTORY_OF(OLD), DIRECTORY_OF(NEW)},
                                    {TEXT("/%u-%s.", old, name), TEXT("/%u-%s.", new, name)},
                                    {TEXT("'%u/%s'", old, name), TEXT("'%u/%s'", new, name)}};
    char *copy;
    size_t length;
    FILE *out = string_open(&copy, &length);
    for (const char *at = text; at != NULL && *at != '\0';) {
        size_t i = 0;
        while (i < sizeof pairs / sizeof pairs[0] &&
               !(starts_with(at, pairs[i][0]) &&
                 (i > 1 || strchr("/' \t\n\"", at[strlen(pairs[i][0])]) != NULL))) {
            i++;
        }
        const bool is_found = i < sizeof pairs / sizeof pairs[0];
        (void)fputs(is_found ? pairs[i][1] : (char[]){*at, '\0'}, out);
        at += is_found ? strlen(pairs[i][0]) : 1;
    }
    (void)fclose(out);
    return copy;
}

static void copy_with_new_paths(struct job *job, const char *from, const char *to)
{
    char *text = file_load(from);
    job_require(job, text != NULL, "read", from);
    char *copy = with_new_paths(text);
    job_require(job, file_replace(to, copy, true), "write", to);
    free(copy);
    free(text);
}

/* The old directories are deleted in the end, so no file or link of the copy may lead into them. A link to a shared file that
 * does is replaced by a file. */
static void rewrite_paths(struct job *job, const char *path)
{
    struct stat status;
    char target[PATH_MAX] = "";
    if (readlink(path, target, sizeof target - 1) > 0) {
        char *new = with_new_paths(target);
        const bool is_inner = strcmp(new, target) != 0;
        job_require(job, !is_inner || (unlink(path) == 0 && symlink(new, path) == 0), "create", path);
        free(new);
        if (is_inner || *target != '/') {
            return;
        }
    }
    /* Listed first, since a file that is replaced may be read again, and the new path may contain the old one. */
    struct names entries = {0};
    DIR *stream = *target == '\0' ? opendir(path) : NULL;
    for (const char *name; (name = directory_next(stream)) != NULL;) {
        names_add(&entries, TEXT("%s/%s", path, name));
    }
    for (size_t i = 0; i < entries.n; i++) {
        rewrite_paths(job, entries.list[i]);
    }
    names_release(&entries);
    char *text = stat(path, &status) == 0 && S_ISREG(status.st_mode) && status.st_size < TEXT_FILE_MAX
                     ? file_load(path)
                     : NULL;
    char *copy = text != NULL ? with_new_paths(text) : NULL;
    job_require(job, copy == NULL || strcmp(copy, text) == 0 || file_replace(path, copy, true), "write",
                path);
    free(copy);
    free(text);
}

static void copy_entry(struct job *job, const char *from, const char *to)
{
    upgrade_run(job,
                &(struct program){
                    .arguments = ARGUMENTS("cp", "-RT", "--remove-destination", "--preserve=mode", from, to)},
                PHRASE("could not copy %s", from));
    rewrite_paths(job, to);
}

/* What pgregent or the packages have set for one release, and the other needs differently. */
static void adapt(struct job *job)
{
    const char *file = job->config->config_file;
    char value[SETTING_VALUE_SIZE];
    struct program program;
    if (job->version >= 15 && *settings_find(file, "stats_temp_directory", value) != '\0') {
        const struct setting_edit edits[] = {{.name = "stats_temp_directory"}, {0}};
        job_require(job, settings_edit(file, file, edits), "write", file);
    }
    /* As in setup/postgres/tuning.c */
    EVP_KEYEXCH *exchange = EVP_KEYEXCH_fetch(NULL, "X25519", NULL);
    const char *groups =
        exchange == NULL && job->version >= 18 ? server_show(job, "ssl_groups", &program) : NULL;
    if (groups != NULL && strstr(groups, "X25519") != NULL) {
        const struct setting_edit edits[] = {{.name = "ssl_groups", .value = "prime256v1"}, {0}};
        job_require(job, settings_edit(file, file, edits), "write", file);
    }
    EVP_KEYEXCH_free(exchange);
}

void configuration_copy(struct job *job)
{
    struct names own;
    side_aim(job, OLD);
    journal_list_own_files(job, &own);
    for (size_t i = 0; i < own.n; i++) {
        const char *name = own.list[i], *from = TEXT("%s/%s", job->data, name);
        const bool is_left = strcmp(name, WORK_DIRECTORY) == 0 || strcmp(name, "log") == 0 ||
                             ends_with(name, ".log") || strcmp(name, "lost+found") == 0 ||
                             strcmp(name, "postmaster.opts") == 0 || starts_with(name, NESTED_DATA_PREFIX);
        if (!is_left && path_exists(from)) {
            copy_entry(job, from, TEXT("%s/%s", side_text(NEW, "data_dir"), name));
        }
    }
    names_release(&own);
    if (strcmp(DIRECTORY_OF(OLD), side_text(OLD, "data_dir")) != 0) {
        const char *start = TEXT("%s/start.conf", DIRECTORY_OF(NEW));
        copy_entry(job, DIRECTORY_OF(OLD), DIRECTORY_OF(NEW));
        job_require(job, file_replace(start, "disabled\n", true), "write", start);
    }
    copy_with_new_paths(job, side_text(OLD, "config_file"), side_text(NEW, "config_file"));
    configuration_copy_altered(job);
    adapt(job);
}

/* The slots that these name are gone. */
void configuration_copy_altered(struct job *job)
{
    static const struct setting_edit edits[] = {
        {.name = "primary_slot_name", .value = ""}, {.name = "synchronized_standby_slots"}, {0}};
    const char *path = TEXT("%s/" AUTO_CONF, side_text(NEW, "data_dir"));
    copy_with_new_paths(job, TEXT("%s/" AUTO_CONF, side_text(OLD, "data_dir")), path);
    job_require(job, settings_edit(path, path, edits), "write", path);
    side_aim(job, NEW);
}

void configuration_fence(struct job *job)
{
    static const struct setting_edit edits[] = {{.name = "session_preload_libraries", .value = FENCE_LIBRARY},
                                                {0}};
    const char *path = TEXT("%s/" AUTO_CONF, job->data);
    server_write_fence(job);
    job_require(job, settings_edit(path, path, edits), "write", path);
}
