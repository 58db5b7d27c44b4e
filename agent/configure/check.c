/* The verb `check`: would the agent be able to stop, start and repair this server? */
#include "agent/configure/check.h"

#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/data/forecast.h"
#include "agent/server/journal.h"
#include "agent/server/node.h"
#include "agent/server/server.h"
#include "agent/server/unit.h"
#include "agent/settings.h"
#include "base/validity.h"
#include "cluster/reasons.h"
#include "cluster/server_programs.h"

/* A controller of release 0.2.0 looks for these words instead of the code. */
#define WOULD_NOT_START "the server would not start: "

/* False: the files cannot be parsed. */
static bool check_libraries(struct job *job, const char *const *options, const char *parameter,
                            struct names *faults)
{
    struct program program;
    struct names libraries = {0};
    char libdir[PATH_MAX];
    const char *list = server_show_with(job, parameter, options, &program);
    if (list == NULL) {
        return false;
    }
    setting_split_list(list, &libraries);
    const char *search_path = libraries.n == 0 || *programs_find_libdir(job->bin, libdir) == '\0' ? NULL
                              : starts_with(parameter, "local")
                                  ? "$libdir/plugins"
                                  : server_show_with(job, "dynamic_library_path", options, &program);
    for (size_t i = 0; search_path != NULL && i < libraries.n; i++) {
        const char *name = libraries.list[i];
        if (strcmp(name, FENCE_LIBRARY) != 0 && !programs_have_library(libdir, search_path, name)) {
            names_add(faults, TEXT("%slibrary %s of %s is missing",
                                   starts_with(parameter, "shared") ? WOULD_NOT_START
                                                                    : "the server would refuse every login: ",
                                   name, parameter));
        }
    }
    names_release(&libraries);
    return true;
}

static void check_tls_files(struct job *job, const char *const *options, struct names *faults)
{
    static const char *const settings[] = {"ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file"};
    struct program program;
    const char *value = server_show_with(job, "ssl", options, &program);
    bool has_tls = value != NULL && strcmp(value, "on") == 0, is_readable = has_tls;
    char paths[sizeof settings / sizeof settings[0]][PATH_MAX], flaw[PHRASE_SIZE];
    for (size_t i = 0; has_tls && i < sizeof settings / sizeof settings[0]; i++) {
        value = server_show_with(job, settings[i], options, &program);
        (void)text_format(paths[i], PATH_MAX, "%s", value != NULL ? value : "");
        if (value != NULL && access(TEXT("%s/%s", *value == '/' ? "" : job->data, value), R_OK) != 0) {
            names_add(faults, TEXT(WOULD_NOT_START "it cannot read its %s, %s", settings[i], value));
            is_readable = false;
        }
    }
    value = is_readable ? server_show_with(job, "ssl_passphrase_command", options, &program) : NULL;
    if (value != NULL && *value == '\0' &&
        validity_find_pair_flaw(job->data, paths[0], paths[1], flaw, sizeof flaw)) {
        names_add(faults, TEXT(WOULD_NOT_START "%s", flaw));
    }
}

bool check_find_faults(struct job *job, const char *const *options, struct names *faults)
{
    struct program program = {0};
    if (!check_libraries(job, options, "shared_preload_libraries", faults)) {
        /* With the details, and without a prefix that would leave no room for them. */
        (void)server_run_postgres(job, ARGUMENTS("-C", "port", "--log_line_prefix="), options, &program);
        names_add(faults, TEXT(WOULD_NOT_START "%s", last_lines(program.output, options != NULL ? 3 : 2)));
        return false;
    }
    (void)check_libraries(job, options, "session_preload_libraries", faults);
    (void)check_libraries(job, options, "local_preload_libraries", faults);
    check_tls_files(job, options, faults);
    return true;
}

/* The data grows, so limits that fitted once may no longer. `postgres -C` prints megabytes. */
static void check_wal_room(struct job *job)
{
    static const char *const limits[] = {"wal_keep_size", "max_slot_wal_keep_size"};
    struct program program;
    struct statvfs disk;
    const char *directory = TEXT("%s/pg_wal/.", job->data); /* It may be a link. */
    if (statvfs(directory, &disk) != 0) {
        return;
    }
    long room_mb = (long)((disk.f_bavail * disk.f_frsize + tree_measure(directory).apparent_bytes) >> 20);
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        const char *value = server_show(job, limits[i], &program);
        if (value != NULL && strtol(value, NULL, 10) > room_mb) {
            job_warn(job, PROBLEM(.code = "wal_limit_exceeds_disk",
                                  .message = TEXT("%s is %s MB, but pg_wal has room for only "
                                                  "%ld MB, so retained WAL could fill the disk",
                                                  limits[i], value, room_mb),
                                  .hint = "Lower it, or enlarge the disk."));
        }
    }
}

static void check_configuration(struct job *job)
{
    struct names faults = {0};
    bool is_parsed = check_find_faults(job, NULL, &faults);
    for (size_t i = 0; i < faults.n; i++) {
        job_warn(job, PROBLEM(.code = REASON_SERVER_WOULD_NOT_START, .message = faults.list[i]));
    }
    names_release(&faults);
    if (is_parsed) {
        check_wal_room(job);
    }
}

static void check_pgbackrest(struct job *job)
{
    struct program shown, program = {.arguments = ARGUMENTS("pgbackrest", "version"), .is_apart = true};
    const char *command = server_show(job, "archive_command", &shown);
    if (command != NULL && starts_with(command, "pgbackrest ") && program_run(job, &program) != 0) {
        job_warn(job, PROBLEM(.code = "program_missing",
                              .message = "pgBackRest is not installed, but archive_command needs it",
                              .hint = "Install the package pgbackrest on each database host."));
    }
}

void verb_check(struct job *job)
{
    const struct agent_config *config = job->config;
    if (job->epoch != 0) { /* It is 0 before adoption. */
        node_check_epoch(job);
    }
    job_require(job, access(config->state_dir, W_OK) == 0, "write to", config->state_dir);
    unit_check_permission(job);
    unit_check_drop_in(job);
    if (config->n_command > 0 && *config->command[0] == '/' && access(config->command[0], X_OK) != 0) {
        job_warn(job, PROBLEM(.code = "program_missing",
                              .message =
                                  TEXT("%s of clone.command cannot be executed, so clones use pg_basebackup",
                                       config->command[0])));
    }
    if (!journal_has_server(job)) {
        job_warn(job, PROBLEM(.code = "needs_clone", .message = TEXT("%s contains no server", job->data),
                              .hint = "It is being repaired, or needs \"pgregent node reclone\"."));
        return;
    }
    node_verify_programs(job);
    forecast_repairs(job);
    check_configuration(job);
    check_pgbackrest(job);
}
