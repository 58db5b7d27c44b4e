/* Runs initdb and pg_upgrade: for the check, on a copy of the schema, and for real. */
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/data/aside.h"
#include "agent/deletion/deletion.h"
#include "agent/postmaster.h"
#include "agent/settings.h"
#include "agent/upgrade/internal.h"
#include "agent/wal/wal.h"
#include "base/clock.h"
#include "base/json_each.h"

/* A temporary server has the node's configuration, because extensions and the number of locks matter. But it starts
 * quickly beside the real one, shares no file with it, and waits for no standby. WAL keeps its marks for the archiver.
 * No subscription, background worker or login trigger runs there: the standbys would lack what it writes. */
#define TEMPORARY_OPTIONS                                                                                    \
    "-c shared_buffers=256MB -c huge_pages=off -c external_pid_file= -c logging_collector=off"               \
    " -c log_destination=stderr -c log_statement=none -c synchronous_standby_names= -c archive_command="     \
    " -c default_transaction_read_only=off -c session_preload_libraries= -c lc_messages=C"                   \
    " -c max_worker_processes=0 -c max_logical_replication_workers=0"

/* The setting of a database or a role would override the server's. */
#define WRITABLE_OPTION "-c default_transaction_read_only=off"

static const char *find_superuser(void)
{
    return text_after(json_string_value(json_array_get(json_object_get(upgrade_state, "initdb"), 0)), "=");
}

void convert_initdb(struct job *job, const char *side, const char *directory, const char *wal)
{
    struct names arguments = {0};
    options_add(&arguments, ARGUMENTS(TEXT("%s/initdb", side_text(side, "bin_dir")), "--no-sync",
                                      "--auth=trust", "--pgdata", directory));
    options_add(&arguments, *wal != '\0' ? ARGUMENTS("--waldir", wal) : NULL);
    options_add(&arguments, side_version(side) >= 18 ? ARGUMENTS("--no-data-checksums") : NULL);
    JSON_EACH (option, json_object_get(upgrade_state, "initdb")) {
        names_add(&arguments, json_string_value(option));
    }
    upgrade_run(job, &(struct program){.arguments = (const char *const *)arguments.list}, "initdb failed");
    names_release(&arguments);
}

/* The options of a temporary server in @data. PostgreSQL 17.0 to 17.5 refuse a file that limits the WAL of slots. */
static char *configure(struct job *job, const char *side, const char *data, char ret_options[PATH_MAX])
{
    const char *file = TEXT("%s/%s.conf", WORKSHOP(job), side);
    const unsigned version = side_version(side);
    job_require(job,
                file_replace(file,
                             TEXT("include '%s'\ndata_directory = '%s'\nmax_slot_wal_keep_size = -1\n",
                                  side_text(side, "config_file"), data),
                             false),
                "write", file);
    return text_format(ret_options, PATH_MAX, "-c config_file=%s " TEMPORARY_OPTIONS "%s%s%s%s", file,
                       version >= 17 ? " -c event_triggers=off" : "",
                       version < 15 ? " -c stats_temp_directory=pg_stat_tmp" : " -c archive_library=",
                       strcmp(side, NEW) == 0 ? " -c archive_mode=off" : "",
                       strcmp(data, side_text(side, "data_dir")) != 0 ? " -c archive_mode=off -c ssl=off"
                                                                      : "");
}

/* pg_upgrade ends with a paragraph about the failure, and names a file that has the objects or the server's error. */
struct verdict {
    char text[PHRASE_SIZE], file[PATH_MAX];
    char warning[PHRASE_SIZE]; /* That is being read. */
};

static void end_warning(struct job *job, struct verdict *verdict)
{
    if (*verdict->warning != '\0') {
        upgrade_warn(job, verdict->warning);
    }
    *verdict->warning = '\0';
}

/* A check that ends in "warning" is followed by a paragraph, up to the next check or heading. */
static void read_warning(struct job *job, struct verdict *verdict, const char *line)
{
    const bool is_check = *line != ' ' && strstr(line, "   ") != NULL;
    const bool begins = ends_with(line, " warning") || starts_with(line, "WARNING:");
    if (begins || is_check ||
        matches_any(ARGUMENTS("[*]*", "Performing *", "Upgrade Complete", "If pg_upgrade fails*"), line)) {
        end_warning(job, verdict);
    }
    if (starts_with(line, "WARNING:")) {
        (void)text_format(verdict->warning, PHRASE_SIZE, "pg_upgrade: %s", line);
    } else if (begins) {
        (void)text_format(verdict->warning, PHRASE_SIZE, "pg_upgrade: warning:");
    } else if (*verdict->warning != '\0' && *line != '\0') {
        text_join(verdict->warning, PHRASE_SIZE, " ", line + strspn(line, " "));
    }
}

static bool on_line(struct job *job, void *data, const char *line)
{
    struct verdict *verdict = data;
    const char *name =
        starts_with(line, "    ") ? line + strspn(line, " ") : text_after(line, "few lines of \"");
    const size_t length = strcspn(name, "\"");
    read_warning(job, verdict, line);
    if (ends_with(line, " ok") || ends_with(line, " fatal") || starts_with(line, "*failure*")) {
        *verdict->text = '\0';
    } else if (length > 0 && *verdict->file == '\0' &&
               path_exists(text_format(verdict->file, PATH_MAX, "%s/%.*s", *name == '/' ? "" : WORKSHOP(job),
                                       (int)length, name))) {
        return true;
    } else if (!starts_with(line, "Failure, exiting") && *line != '-') {
        text_join(verdict->text, sizeof verdict->text, " ", line);
    }
    *verdict->file = path_exists(verdict->file) ? *verdict->file : '\0';
    return true;
}

static _Noreturn void explain(struct job *job, const struct verdict *verdict, const char *option)
{
    char log[4096];
    const bool is_list = ends_with(verdict->file, ".txt");
    const char *all =
        is_list ? file_head(verdict->file, log, sizeof log) : file_tail(verdict->file, log, sizeof log);
    const char *error = strstr(all, "ERROR: ") != NULL ? strstr(all, "ERROR: ") : strstr(all, "FATAL: ");
    const char *message = option != NULL ? "pg_upgrade --check objects" : "pg_upgrade failed";
    if (is_list) {
        upgrade_refuse(job, PHRASE("%s: %.300s", message, all), verdict->text, NULL);
    }
    upgrade_refuse(job, message,
                   error != NULL  ? error
                   : *all != '\0' ? last_lines(all, 4)
                                  : verdict->text,
                   strstr(all, "pg_attver") != NULL || strstr(all, "unrecognized") != NULL
                       ? "Install the latest minor release of the new PostgreSQL."
                       : NULL);
}

void convert_run(struct job *job, const char *old, const char *new, const char *option)
{
    struct names arguments = {0};
    struct verdict verdict = {0};
    struct postmaster running;
    char old_options[PATH_MAX], new_options[PATH_MAX];
    const long n_processors = sysconf(_SC_NPROCESSORS_ONLN);
    const bool is_live = postmaster_read(old, &running);
    options_add(&arguments,
                ARGUMENTS("env", TEXT("PGOPTIONS=%s", WRITABLE_OPTION),
                          TEXT("%s/pg_upgrade", side_text(NEW, "bin_dir")), "--link", "--username",
                          find_superuser(), "--old-bindir", side_text(OLD, "bin_dir"), "--new-bindir",
                          side_text(NEW, "bin_dir"), "--old-datadir", old, "--new-datadir", new, "--old-port",
                          is_live ? TEXT("%u", running.port) : TEMPORARY_PORT, "--new-port", TEMPORARY_PORT,
                          "--socketdir", WORKSHOP(job), "--old-options",
                          configure(job, OLD, old, old_options), "--new-options",
                          configure(job, NEW, new, new_options), "--jobs",
                          TEXT("%ld", n_processors < 8 ? n_processors : 8), option));
    options_add(&arguments,
                side_version(NEW) >= 15 ? ARGUMENTS("--no-sync") : NULL); /* The action `link` does that. */
    job_require(job, chdir(WORKSHOP(job)) == 0, "enter", WORKSHOP(job));
    struct program program = {.arguments = (const char *const *)arguments.list,
                              .is_apart = true,
                              .data = &verdict,
                              .on_line = on_line,
                              .should_stop = upgrade_is_abandoned};
    if (program_run(job, &program) != 0) {
        explain(job, &verdict, option);
    }
    end_warning(job, &verdict);
    names_release(&arguments);
}

/* --- The rehearsal */

static char *name_rehearsal(struct job *job, char ret_path[PATH_MAX])
{
    side_aim(job, OLD);
    text_append(aside_make_directory(job, ret_path), PATH_MAX, "/rehearsal");
    return ret_path;
}

/* A crash would empty the unlogged tables of the old server. */
static void stop_cleanly(struct job *job, const char *data)
{
    struct postmaster postmaster;
    while (postmaster_read(data, &postmaster) && postmaster_is_temporary(&postmaster)) {
        (void)kill(postmaster.pid, SIGINT);
        job_wait(job, 20, "a temporary server of pg_upgrade did not stop");
    }
}

void convert_clean(struct job *job)
{
    char home[PATH_MAX];
    stop_cleanly(job, side_text(OLD, "data_dir"));
    stop_cleanly(job, side_text(NEW, "data_dir"));
    aside_stop(job, TEXT("%s/" OLD, name_rehearsal(job, home)));
    aside_stop(job, TEXT("%s/" NEW, home));
    deletion_remove_directory(job, home);
    *strrchr(home, '/') = '\0';
    (void)rmdir(home);
}

/* The dump is of the kind that pg_upgrade uses, so no script of an extension runs. What fails to load only makes the copy
 * incomplete. No text is converted, since the script names each database while it is connected to the one before. */
uint64_t convert_rehearse(struct job *job)
{
    char home[PATH_MAX], host[PATH_MAX], options[PATH_MAX];
    struct postmaster postmaster = {0};
    const char *old = TEXT("%s/" OLD, name_rehearsal(job, home)), *new = TEXT("%s/" NEW, home),
               *dump = TEXT("%s/schema.sql", home), *log = TEXT("%s/log", home);
    job_require(job, mkdir(home, 0700) == 0 && postmaster_read(job->data, &postmaster), "create", home);
    upgrade_run(
        job,
        &(struct program){.arguments = ARGUMENTS(
                              TEXT("%s/pg_dumpall", job->bin), "--binary-upgrade", "--schema-only",
                              "--no-tablespaces", "--no-role-passwords", "--encoding=SQL_ASCII",
                              "--no-subscriptions", "--no-sync", "--quote-all-identifiers", "--host",
                              postmaster_host(&postmaster, job->data, host), "--port",
                              TEXT("%u", postmaster.port), "--username", find_superuser(), "--file", dump)},
        "could not copy the schema");
    convert_initdb(job, OLD, old, "");
    convert_initdb(job, NEW, new, "");
    for (const char *const *side = ARGUMENTS(OLD, NEW); *side != NULL; side++) {
        const char *path = TEXT("%s/%s/" AUTO_CONF, home, *side);
        job_require(job,
                    settings_edit(TEXT("%s/" AUTO_CONF, side_text(*side, "data_dir")), path,
                                  &(struct setting_edit){0}),
                    "write", path);
    }
    text_append(configure(job, OLD, old, options), PATH_MAX,
                " -b -p " TEMPORARY_PORT " -c listen_addresses= -c fsync=off -k %s", WORKSHOP(job));
    upgrade_run(job,
                &(struct program){.arguments = ARGUMENTS(TEXT("%s/pg_ctl", job->bin), "start", "-D", old,
                                                         "-l", log, "-o", options)},
                "the server for the rehearsal did not start");
    upgrade_run(job,
                &(struct program){
                    .arguments = ARGUMENTS(TEXT("%s/psql", job->bin), "-Xq", "-o", "/dev/null", "-h",
                                           WORKSHOP(job), "-p", TEMPORARY_PORT, "-U", find_superuser(), "-f",
                                           dump, TEXT("dbname=postgres options='%s'", WRITABLE_OPTION))},
                "could not load the copy of the schema");
    stop_cleanly(job, old);
    const uint64_t begun_ms = clock_now_ms();
    convert_run(job, old, new, NULL);
    const uint64_t took_ms = clock_now_ms() - begun_ms;
    convert_clean(job);
    return took_ms;
}

/* --- The timeline
 *
 * pg_upgrade begins at timeline 1, so the history files of the new release would take the names of older ones in a WAL
 * archive. An archive recovery ends on the first timeline that has no history file. */
uint32_t convert_begin_timeline(struct job *job)
{
    const uint32_t last = (uint32_t)json_count_at(job->arguments, "timeline");
    const char *side = job->version == side_version(NEW) ? NEW : OLD;
    struct names arguments = {0}, made = {0};
    struct wal wal;
    char options[PATH_MAX], *rest = NULL;
    for (uint32_t number = 2; number <= last; number++) {
        const char *path = TEXT("%s/pg_wal/%08" PRIX32 ".history", job->data, number);
        if (!path_exists(path)) {
            names_add(&made, path);
            job_require(job, file_replace(path, "", false), "write", path);
        }
    }
    job_require(job,
                file_replace(TEXT("%s/recovery.signal", job->data), "", false) &&
                    tree_remove(TEXT("%s/standby.signal", job->data)),
                "write to", job->data);
    options_add(&arguments, ARGUMENTS(TEXT("%s/postgres", job->bin), "--single", "-D", job->data));
    for (char *word = strtok_r(configure(job, side, job->config->data_dir, options), " ", &rest);
         word != NULL; word = strtok_r(NULL, " ", &rest)) {
        names_add(&arguments, word);
    }
    options_add(&arguments,
                ARGUMENTS("-c", "restore_command=false", "-c", "recovery_target_timeline=current", "-c",
                          "hot_standby=off", "-c", "archive_mode=off", "-c", "recovery_min_apply_delay=0",
                          "-c", strcmp(side, NEW) == 0 ? "fsync=off" : "fsync=on", "template1"));
    upgrade_run(job, &(struct program){.arguments = (const char *const *)arguments.list},
                "PostgreSQL could not begin a new timeline");
    for (size_t i = 0; i < made.n; i++) {
        (void)unlink(made.list[i]);
        (void)unlink(TEXT("%s/pg_wal/archive_status/%s.done", job->data, strrchr(made.list[i], '/') + 1));
    }
    names_release(&arguments);
    names_release(&made);
    job_require(job, wal_open(job, job->data, &wal), "read", CONTROL_FILE(job->data));
    const uint32_t timeline = wal_newest_timeline(&wal);
    const char *ready = TEXT("%s/pg_wal/archive_status/%08" PRIX32 ".history.ready", job->data, timeline);
    job_require(job, file_replace(ready, "", false), "write", ready);
    return timeline;
}
