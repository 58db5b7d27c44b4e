#include "agent/backup/other_release.h"

#include <stdlib.h>
#include <string.h>

#include "agent/backup/pgbackrest.h"
#include "agent/server/node.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "cluster/server_programs.h"

#define DEBIAN_PREFIX "/usr/lib/postgresql/"
#define PGDG_PREFIX   "/usr/pgsql-"

char *release_find_bin(const struct job *job, unsigned version, char ret_bin[PATH_MAX])
{
    const char *debian = TEXT(DEBIAN_PREFIX "%u/bin", version), *pgdg = TEXT(PGDG_PREFIX "%u/bin", version);
    if (version == job->version) {
        return text_format(ret_bin, PATH_MAX, "%s", job->bin);
    }
    const bool is_debian = starts_with(job->bin, DEBIAN_PREFIX) || path_exists(debian);
    return text_format(ret_bin, PATH_MAX, "%s", is_debian ? debian : pgdg);
}

/* NULL if it has all. */
static const char *find_missing(const char *bin)
{
    const char *missing = programs_find_missing(bin);
    for (const char *const *name = ARGUMENTS("pg_resetwal", "pg_config", "psql");
         missing == NULL && *name != NULL; name++) {
        missing = path_exists(TEXT("%s/%s", bin, *name)) ? NULL : *name;
    }
    return missing;
}

bool release_is_installed(const struct job *job, unsigned version)
{
    return version == job->version ||
           find_missing(release_find_bin(job, version, (char[PATH_MAX]){0})) == NULL;
}

void release_aim(struct job *job, unsigned version)
{
    char bin[PATH_MAX];
    if (job->version == 0) { /* The node has no data, but agent.yaml may name the programs of one release. */
        const char *number = strpbrk(job->config->bin_dir, "0123456789");
        const bool is_named = starts_with(job->config->bin_dir, DEBIAN_PREFIX) ||
                              starts_with(job->config->bin_dir, PGDG_PREFIX);
        node_set_version(job, is_named && number != NULL ? (unsigned)strtoul(number, NULL, 10) : version);
    }
    if (version != job->version) {
        if (!release_is_other(job)) {
            (void)memcpy(job->own_bin, job->bin, PATH_MAX);
        }
        (void)memcpy(job->bin, release_find_bin(job, version, bin), PATH_MAX);
        job->version = version;
    }
}

/* --- Extensions */

static void list_lacking(struct job *job, const struct survey *survey, const char *shared,
                         char ret_list[PHRASE_SIZE])
{
    char libdir[PATH_MAX], *rest = NULL;
    *ret_list = '\0';
    if (json_object_get(survey->top, NEEDS_FILE) == NULL) {
        return;
    }
    char *needs =
        pgbackrest_read(job, &survey->repository,
                        ARGUMENTS("repo-get", TEXT("archive/%s/%s/" NEEDS_FILE, survey->repository.stanza,
                                                   survey->catalog.archive_id)));
    (void)programs_find_libdir(job->bin, libdir);
    for (const char *need = strtok_r(needs, "\n", &rest); need != NULL; need = strtok_r(NULL, "\n", &rest)) {
        const char *name = text_after(need, " "); /* That of a library begins with $libdir. */
        if (*name != '$' ? !path_exists(TEXT("%s/extension/%s.control", shared, name))
                         : !programs_have_library(libdir, "$libdir", name)) {
            text_join(ret_list, PHRASE_SIZE, ", ", need);
        }
    }
    free(needs);
}

void release_require(struct job *job, const struct survey *survey)
{
    char advice[PHRASE_SIZE], lacking[PHRASE_SIZE];
    const unsigned version = survey->catalog.version;
    release_aim(job, version);
    if (!release_is_other(job)) {
        return;
    }
    const char *missing = find_missing(job->bin);
    if (missing != NULL) {
        job_refuse(
            job, PROBLEM(.code = "program_missing",
                         .message = PHRASE("the backup is of PostgreSQL %u, which is not installed", version),
                         .detail = PHRASE("%s/%s does not exist.", job->bin, missing),
                         .hint = PHRASE("%s One database host needs it, and the extensions for that release.",
                                        programs_advise(job->bin, "postgres", advice))));
    }
    struct program shared = {.arguments = ARGUMENTS(TEXT("%s/pg_config", job->bin), "--sharedir"),
                             .is_apart = true};
    job_require(job, program_run(job, &shared) == 0, "run", shared.arguments[0]);
    list_lacking(job, survey, shared.output, lacking);
    if (*lacking != '\0') {
        const char *packages = starts_with(job->bin, DEBIAN_PREFIX)
                                   ? PHRASE("postgresql-%1$u or postgresql-%1$u-NAME", version)
                                   : PHRASE("postgresql%1$u-contrib or NAME_%1$u", version);
        job_refuse(
            job,
            PROBLEM(.code = "program_missing",
                    .message = PHRASE("the backup is of PostgreSQL %u, which lacks the %s", version, lacking),
                    .hint = PHRASE("Install that for PostgreSQL %u on one database host. Its package is %s.",
                                   version, packages)));
    }
}

/* --- Settings */

/* The node may preload a library that it has only had since the upgrade. */
char *release_adapt_settings(struct job *job, char ret_text[PATH_MAX])
{
    struct program program;
    char libdir[PATH_MAX], kept[PATH_MAX] = "", *rest = NULL;
    *ret_text = '\0';
    if (!release_is_other(job) || server_show(job, "shared_preload_libraries", &program) == NULL) {
        return ret_text;
    }
    (void)programs_find_libdir(job->bin, libdir);
    for (const char *name = strtok_r(program.output, ", \"", &rest); name != NULL;
         name = strtok_r(NULL, ", \"", &rest)) {
        if (*name != '/' &&
            programs_have_library(libdir, "$libdir", name)) { /* A path is of the node's release. */
            text_join(kept, sizeof kept, ",", name);
        }
    }
    FILE *out = fmemopen(ret_text, PATH_MAX, "w");
    job_require(job, out != NULL, "configure", "the copy");
    setting_write(out, "shared_preload_libraries", kept);
    job_require(job, fclose(out) == 0, "configure", "the copy");
    return ret_text;
}
