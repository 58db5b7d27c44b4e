#include "agent/server/wal_archive.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/repository/embargo.h"
#include "agent/server/primary.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "agent/wal/wal.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/archive_reader.h"
#include "cluster/passwords.h"
#include "cluster/repository.h"

#define UNCOMPARED "the primary has yet to compare the backup repository with its WAL"

enum { STALL_MS = 60000, EMBARGO_MS = 5000, ASK_AGAIN_MS = 200 };

static char *ask(struct job *job, const char *sql, char ret_error[PHRASE_SIZE])
{
    struct primary primary;
    primary_choose_login(job, &primary);
    char *answer = primary_ask(job, &primary, sql);
    if (answer == NULL) {
        (void)text_format(ret_error, PHRASE_SIZE, "cannot ask %s which WAL it has: %s", primary.name,
                          primary.error);
    }
    return answer;
}

char *wal_archive_ask_oldest(struct job *job, char ret_error[PHRASE_SIZE])
{
    return ask(job,
               "SELECT name FROM pg_ls_dir('pg_wal', false, false) AS name WHERE name ~ '^[0-9A-F]{24}$'"
               " AND NOT pg_is_in_recovery() ORDER BY substr(name, 9) COLLATE \"C\" LIMIT 1",
               ret_error);
}

/* --- Which archive */

/* The definition of the repository in use, or NULL. */
static json_t *load_repository(const struct job *job)
{
    char id[REPOSITORY_ID_SIZE];
    (void)file_head(TEXT("%s/" BACKUP_ID_IN_USE, job->config->state_dir), id, sizeof id);
    return json_load_file(TEXT("%s/" BACKUP_DIRECTORY "/%s.json", job->config->state_dir, id), 0, NULL);
}

/* A controller that may not clear restore_command could not attach the node. The primary's agent grants that right. */
static json_t *find_backups(struct job *job)
{
    char error[PHRASE_SIZE];
    json_t *definition = load_repository(job);
    if (definition == NULL) {
        return NULL;
    }
    char *is_granted = job->version < 15
                           ? strdup("t")
                           : ask(job,
                                 "SELECT has_parameter_privilege(oid, 'restore_command', 'ALTER SYSTEM')"
                                 " FROM pg_roles WHERE rolname = '" INIT_CONTROLLER_ROLE "'",
                                 error);
    if (is_granted == NULL) {
        job_try_later(job, PROBLEM(.code = "primary_query_failed", .message = error));
    }
    json_t *source =
        *is_granted == 't' ? json_pack("{s:s}", "stanza", json_text_at(definition, "stanza")) : NULL;
    free(is_granted);
    json_decref(definition);
    return source;
}

/* With another data_directory, PostgreSQL does not find postgresql.auto.conf, where pgregent overrides the command. */
static json_t *find_own_command(struct job *job)
{
    struct program program;
    char error[PHRASE_SIZE];
    const char *command = server_show_with(
        job, "restore_command", ARGUMENTS("-c", TEXT("data_directory=%s", job->config->state_dir)), &program);
    char *oldest = command != NULL && *command != '\0' ? wal_archive_ask_oldest(job, error) : NULL;
    json_t *source = oldest != NULL ? json_pack("{s:s}", "command", command) : NULL;
    free(oldest);
    return source;
}

/* A worker serves one request, so an archive that was found stays. */
static const json_t *find_source(struct job *job)
{
    static json_t *source;
    if (source == NULL && job->version >= 14 && (source = find_backups(job)) == NULL) {
        source = find_own_command(job);
    }
    return source;
}

bool wal_archive_exists(struct job *job)
{
    return find_source(job) != NULL;
}

/* --- Which branch. This node may have been away when the cluster began one, so only the primary can tell. */

/* The note of agent/repository/embargo.h. NULL: see @ret_error. */
static json_t *ask_note(struct job *job, char ret_error[PHRASE_SIZE])
{
    char *text =
        ask(job, "SELECT convert_from(pg_read_binary_file('" EMBARGO_NOTE "', 0, 1024, true), 'SQL_ASCII')",
            ret_error);
    json_t *note = text != NULL ? json_loads(*text != '\0' ? text : "{}", 0, NULL) : NULL;
    if (text != NULL && note == NULL) {
        (void)text_format(ret_error, PHRASE_SIZE, "the primary's " EMBARGO_NOTE " is damaged");
    }
    free(text);
    return note;
}

bool wal_archive_ask_branch(struct job *job, char ret_name[BRANCH_NAME_SIZE], char ret_error[PHRASE_SIZE])
{
    for (const uint64_t end_ms = clock_now_ms() + EMBARGO_MS; clock_now_ms() < end_ms;) {
        json_t *note = ask_note(job, ret_error);
        if (note == NULL) {
            return false;
        }
        const bool is_known = *json_text_at(note, "from") == '\0';
        (void)branch_name(json_text_at(note, "branch"), ret_name);
        json_decref(note);
        if (is_known) {
            return true;
        }
        job_wait(job, ASK_AGAIN_MS, UNCOMPARED);
    }
    (void)text_format(ret_error, PHRASE_SIZE, UNCOMPARED);
    return false;
}

json_t *wal_archive_locate(struct job *job, const json_t *source, char ret_error[PHRASE_SIZE])
{
    json_t *located = json_deep_copy(source);
    if (*json_text_at(source, "stanza") != '\0' &&
        json_object_set_new(located, "note", ask_note(job, ret_error)) != 0) {
        json_decref(located);
        return NULL;
    }
    return located;
}

/* The repo1-path that has the file @name of the primary's history. */
static char *find_path(const struct job *job, const json_t *source, const char *name, char ret_path[PATH_MAX])
{
    struct origin origin;
    char branch[BRANCH_NAME_SIZE];
    const char *text = json_text_at(json_object_get(source, "note"), "branch");
    const bool is_earlier = origin_parse(text, &origin) && strcmp(name, origin.fork) < 0;
    json_t *definition = load_repository(job);
    (void)branch_path(definition, is_earlier ? origin.source : branch_name(text, branch), ret_path);
    json_decref(definition);
    return ret_path;
}

/* --- One file */

struct transfer {
    const char *path;
    off_t bytes;
    uint64_t moved_ms;
};

static bool has_stalled(struct job *job, void *data)
{
    struct transfer *transfer = data;
    struct stat status;
    (void)job;
    if (stat(transfer->path, &status) == 0 && status.st_size != transfer->bytes) {
        transfer->bytes = status.st_size;
        transfer->moved_ms = clock_now_ms();
    }
    return clock_now_ms() - transfer->moved_ms > STALL_MS;
}

/* As PostgreSQL runs it: in the data directory, with a relative path. No file is older than the %r given here. */
static char *compose_script(const struct job *job, const char *command, const char *name, const char *path,
                            char ret_script[PATH_MAX])
{
    path += starts_with(path, TEXT("%s/", job->data)) ? strlen(job->data) + 1 : 0;
    (void)text_format(ret_script, PATH_MAX, "cd \"$0\" || exit\n");
    for (; *command != '\0'; command++) {
        const char *value = starts_with(command, "%f")   ? name
                            : starts_with(command, "%p") ? path
                            : starts_with(command, "%r") ? "000000000000000000000000"
                            : starts_with(command, "%%") ? "%"
                                                         : NULL;
        text_append(ret_script, PATH_MAX, "%s", value != NULL ? value : (char[]){*command, '\0'});
        command += value != NULL;
    }
    return ret_script;
}

static int run_source(struct job *job, const json_t *source, const char *name, const char *path,
                      char ret_error[PHRASE_SIZE])
{
    char script[PATH_MAX], error[PHRASE_SIZE];
    const char *stanza = json_text_at(source, "stanza"), *draft = TEXT("%s.%d", path, getpid());
    /* pgBackRest finds the archive by pg_control, which a repair may have moved out. */
    const char *data = path_exists(TEXT("%s/global/pg_control", job->data))       ? job->data
                       : path_exists(TEXT("%s/old/global/pg_control", job->work)) ? TEXT("%s/old", job->work)
                                                                                  : TEXT("%s/new", job->work);
    struct transfer transfer = {.path = draft, .moved_ms = clock_now_ms()};
    struct program program = {
        .arguments =
            *stanza != '\0'
                ? ARGUMENTS("pgbackrest", TEXT("--config=%s/" PGBACKREST_CONFIG, job->config->state_dir),
                            TEXT("--stanza=%s", stanza), TEXT("--pg1-path=%s", data),
                            TEXT("--repo1-path=%s", find_path(job, source, name, script)),
                            "--no-archive-async", "--io-timeout=10", "archive-get", name, draft)
                : ARGUMENTS("sh", "-c",
                            compose_script(job, json_text_at(source, "command"), name, draft, script),
                            job->data),
        .is_apart = true,
        .has_no_deadline = true,
        .data = &transfer,
        .should_stop = has_stalled};
    const int status = program_run(job, &program);
    if (status == 0) {
        job_require(job, path_sync(draft) && rename(draft, path) == 0, "write", path);
        return 0;
    }
    json_t *definition = load_repository(job);
    const char *said = store_find_error(definition, program.output, error);
    json_decref(definition);
    (void)text_format(ret_error, PHRASE_SIZE, "%s: %s", name,
                      status == PROGRAM_STOPPED ? "nothing has arrived for a minute"
                      : *said == '\0'           ? "the command failed without a message"
                                                : said);
    (void)unlink(draft);
    return status;
}

/* pgBackRest exits with 1 only for a missing file. An operator's command fails alike whatever the cause, so a file counts
 * as missing if the command fetches what the primary has archived last, and then fails again. */
enum fetch_outcome wal_archive_get(struct job *job, const json_t *source, const char *name, const char *path,
                                   char ret_error[PHRASE_SIZE])
{
    char ignored[PHRASE_SIZE];
    const char *uncompared = json_text_at(json_object_get(source, "note"), "from");
    if (*uncompared != '\0' && strcmp(name, uncompared) >= 0) {
        (void)text_format(ret_error, PHRASE_SIZE, "%s: " UNCOMPARED, name);
        return FETCH_FAILED;
    }
    const int status = run_source(job, source, name, path, ret_error);
    if (status <= 0 || *json_text_at(source, "stanza") != '\0') {
        return status == 0 ? FETCH_DONE : status == 1 ? FETCH_MISSING : FETCH_FAILED;
    }
    const char *proof = TEXT("%s.proof", path);
    char *last = ask(job, "SELECT last_archived_wal FROM pg_stat_archiver", ignored);
    const bool works = last != NULL && *last != '\0' &&
                       last[strspn(last, "0123456789ABCDEF.abcdefghijklmnopqrstuvwxyz")] == '\0' &&
                       run_source(job, source, last, proof, ignored) == 0;
    (void)unlink(proof);
    free(last);
    return !works                                                ? FETCH_FAILED
           : run_source(job, source, name, path, ret_error) == 0 ? FETCH_DONE
                                                                 : FETCH_MISSING;
}

static _Noreturn void fail_to_read(struct job *job, const char *error)
{
    job_try_later(
        job, PROBLEM(.code = REASON_ARCHIVE_UNREADABLE,
                     .message = PHRASE("cannot read the WAL archive: %s", error),
                     .hint = "Check the archive. To do without it, run \"pgregent node reclone NODE\"."));
}

bool wal_archive_fetch(struct job *job, const char *segment_name, const char *path)
{
    char error[PHRASE_SIZE];
    if (find_source(job) == NULL) {
        return false;
    }
    json_t *source = wal_archive_locate(job, find_source(job), error);
    const enum fetch_outcome outcome =
        source != NULL ? wal_archive_get(job, source, segment_name, path, error) : FETCH_FAILED;
    json_decref(source);
    if (outcome == FETCH_FAILED && strcmp(job->verb, "reclone") != 0) { /* A clone can do without. */
        fail_to_read(job, error);
    }
    return outcome == FETCH_DONE;
}

/* --- The reader */

bool wal_archive_is_open(const char *directory, uint32_t timeline)
{
    char command[SETTING_VALUE_SIZE];
    return strstr(settings_find(TEXT("%s/" AUTO_CONF, directory), "restore_command", command),
                  TEXT(ARCHIVE_READER_OPTION "%" PRIu32 " ", timeline)) != NULL;
}

/* Writes the reader's order, and returns its restore_command. NULL: there is no archive. */
static char *prepare_reader(struct job *job, const char *directory, uint32_t timeline,
                            char ret_command[PATH_MAX])
{
    const char *state_dir = job->config->state_dir, *path = TEXT("%s/" READER_ORDER, state_dir);
    const json_t *source = find_source(job);
    char program[PATH_MAX] = "";
    struct wal wal;
    if (source == NULL || !wal_open(job, directory, &wal) ||
        readlink("/proc/self/exe", program, sizeof program - 1) <= 0 ||
        strpbrk(TEXT("%s%s", program, state_dir), "'%\\\n") != NULL) {
        return NULL;
    }
    if (ends_with(program, " (deleted)")) { /* An upgrade has replaced it. */
        program[strlen(program) - strlen(" (deleted)")] = '\0';
    }
    json_t *order = json_pack("{s:s, s:s, s:i, s:I, s:o, s:o}", "node", job->node, "data", job->data,
                              "version", (int)job->version, "segment_bytes", (json_int_t)wal.segment_bytes,
                              "source", json_deep_copy(source), "arguments", json_deep_copy(job->arguments));
    char *text = json_dumps(order, JSON_COMPACT);
    job_require(job, text != NULL && file_replace_through(path, TEXT("%s.%d", path, getpid()), text, true),
                "write", path);
    free(text);
    json_decref(order);
    if (!wal_archive_is_open(directory, timeline)) {
        (void)unlink(TEXT("%s/" READER_REPORT, state_dir));
    }
    return text_format(ret_command, PATH_MAX, "'%s'" ARCHIVE_READER_OPTION "%u '%s' %%f %%p", program,
                       timeline, state_dir);
}

void wal_archive_open(struct job *job, const char *directory, uint32_t primary_timeline)
{
    char command[PATH_MAX];
    const char *path = TEXT("%s/" AUTO_CONF, directory);
    if (prepare_reader(job, directory, primary_timeline, command) != NULL) {
        const struct setting_edit edits[] = {{.name = "restore_command", .value = command}, {.name = NULL}};
        (void)unlink(TEXT("%s/" READER_REPORT, job->config->state_dir));
        job_require(job, settings_edit(path, path, edits), "write", path);
    }
}

json_t *wal_archive_read_report(const struct job *job)
{
    json_t *report = json_load_file(TEXT("%s/" READER_REPORT, job->config->state_dir), 0, NULL);
    if (!wal_archive_is_open(job->data, (uint32_t)json_count_at(report, "timeline"))) {
        json_decref(report);
        return json_object();
    }
    return report;
}

bool wal_archive_lacks(const struct job *job)
{
    json_t *report = wal_archive_read_report(job);
    const bool lacks = *json_text_at(report, "lacks") != '\0';
    json_decref(report);
    return lacks;
}

void wal_archive_require_supply(struct job *job)
{
    json_t *report = job->phase != NULL ? wal_archive_read_report(job) : NULL;
    if (*json_text_at(report, "lacks") != '\0') {
        fail_to_read(job, PHRASE("it lacks %s", json_text_at(report, "lacks")));
    } else if (*json_text_at(report, "error") != '\0') {
        fail_to_read(job, json_text_at(report, "error"));
    }
    json_decref(report);
}

void verb_read_archive(struct job *job)
{
    char command[PATH_MAX];
    job->stamp_text = "-"; /* The login is chosen as in a repair, which needs one. */
    if (*job->place != '\0' &&
        prepare_reader(job, job->place, (uint32_t)json_count_at(job->arguments, "timeline"), command) !=
            NULL) {
        job->result = wal_archive_read_report(job);
        (void)json_object_set_new(job->result, "command", json_string(command));
    }
}
