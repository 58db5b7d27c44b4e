#define _GNU_SOURCE /* memfd_create(), sched_getaffinity() */
#include "agent/repository/store.h"

#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "agent/repository/embargo.h"
#include "agent/wal/pusher.h"
#include "agent/worker/program.h"
#include "base/json_stream.h"
#include "base/log.h"
#include "cluster/repository_options.h"
#include "hooks/agent_call.h"

enum { FETCH_MS = 10000, FIRST_WITH_BUNDLES = 239, PROCESSES_MOST = 16 };
enum { MESSAGES_SIZE = 8192, QUOTED_MOST = 380, LOGGED_MOST = 1000 };

/* A host whose file begins otherwise gets a new one. */
#define HEADING                                                                                                \
    TEXT(                                                                                                      \
        "# Written by pgregent-agent for %u processors, with only the options that keep a restore complete.\n" \
        "# Change it with \"pgregent backup setup\".\n",                                                       \
        store_count_processes(NULL))

#define STORED(config, name, suffix)                                                                         \
    TEXT("%s/" BACKUP_DIRECTORY "/%s%s", (config)->state_dir, (name), (suffix))

static bool is_sound(const json_t *definition, const char *id)
{
    char its[REPOSITORY_ID_SIZE];
    return definition != NULL && strcmp(repository_id(definition, its), id) == 0 &&
           repository_check(definition, NULL) == ERR_OK;
}

json_t *store_read_definition(const struct agent_config *config, const char *id)
{
    json_t *definition = repository_is_id(id) ? json_load_file(STORED(config, id, ".json"), 0, NULL) : NULL;
    if (!is_sound(definition, id)) {
        json_decref(definition);
        return NULL;
    }
    return definition;
}

/* Several workers may write the same file at once. An unchanged one needs no room on the disk. */
static void put_secret(struct job *job, const char *path, const char *text)
{
    char *present = file_load(path);
    const bool is_same = present != NULL && strcmp(present, text) == 0;
    free(present);
    if (!is_same) {
        const mode_t before = umask(077);
        job_require(job, file_replace_through(path, TEXT("%s.%d", path, getpid()), text, true), "write",
                    path);
        (void)umask(before);
    }
}

/* --- pgBackRest's messages */

static char warnings[PHRASE_SIZE];

const char *store_read_level(const char *line, const char **ret_text)
{
    static const char *const levels[] = {"ERROR: [", "ASSERT: [", "WARN: ", "INFO", "DETAIL", NULL};
    const char *word = line + strspn(line, "0123456789-:. P"); /* After the time and the process. */
    for (const char *const *level = levels; *level != NULL; level++) {
        if (starts_with(word, *level)) {
            *ret_text = ends_with(*level, "[") ? text_after(word, "]: ") : word + strlen(*level);
            return *level;
        }
    }
    return NULL;
}

/* Adds each message of @level in @output, with the lines that continue it. The dump of an HTTP exchange may hold a
 * temporary key, and only the store's own message in it says anything. */
static void collect(const char *output, const char *level, const char *label, char text[MESSAGES_SIZE])
{
    bool is_wanted = false, is_dump = false;
    for (const char *line = output; *line != '\0'; line += strcspn(line, "\n"), line += strspn(line, "\n")) {
        const char *rest = line + strspn(line, " "), *found = store_read_level(line, &rest);
        is_wanted = found != NULL ? strcmp(found, level) == 0 : is_wanted;
        is_dump = found == NULL && *rest != '[' && (is_dump || starts_with(rest, "*** "));
        const char *part = TEXT("%.*s", (int)strcspn(rest, "\n"), rest);
        part = is_dump ? text_after(part, "<Message>") : part;
        if (is_wanted && *part != '\0' && !starts_with(part, "[RETRY DETAIL")) {
            text_append(text, MESSAGES_SIZE, "%s%s%.*s", *text != '\0' ? " " : "", found != NULL ? label : "",
                        (int)strcspn(part, is_dump ? "<" : ""), part);
        }
    }
}

static char *quote(const json_t *definition, const char *output, bool wants_error, char ret_text[PHRASE_SIZE])
{
    char text[MESSAGES_SIZE] = "", hidden[MESSAGES_SIZE];
    repository_hide_secrets(definition, text_format(hidden, sizeof hidden, "%s", output));
    if (wants_error) {
        collect(hidden, "ERROR: [", "", text);
        collect(hidden, "ASSERT: [", "", text);
    }
    if (wants_error && *text == '\0') { /* It has crashed, or another program has written. */
        const char *error = strstr(hidden, "ERROR: [");
        collect(TEXT("WARN: %s", error != NULL ? text_after(error, "]: ") : last_lines(hidden, 2)),
                "WARN: ", "", text);
    } else { /* An error often says only that no repository was usable, after a warning has said why. */
        collect(hidden, "WARN: ", wants_error ? "WARN: " : "", text);
    }
    const size_t length = strlen(text);
    for (size_t i = 0; i < length; i++) { /* With a wrong passphrase, it quotes what it has decrypted. */
        text[i] = (char)((unsigned char)text[i] < ' ' ? ' ' : text[i]);
    }
    for (size_t at = 0; (length > QUOTED_MOST || !wants_error) && at < length; at += LOGGED_MOST) {
        log_warning("pgbackrest.message", "msg=\"%.*s\"", LOGGED_MOST, text + at);
    }
    return text_format(ret_text, PHRASE_SIZE, "%.*s%s", QUOTED_MOST, text,
                       length > QUOTED_MOST ? "... (the agent's log has the rest)" : "");
}

char *store_find_error(const json_t *definition, const char *output, char ret_text[PHRASE_SIZE])
{
    return quote(definition, output, true, ret_text);
}

char *store_find_warnings(const json_t *definition, const char *output, char ret_text[PHRASE_SIZE])
{
    if (strstr(warnings, quote(definition, output, false, ret_text)) == NULL) {
        text_join(warnings, sizeof warnings, " ", ret_text);
    }
    return ret_text;
}

const char *store_recall_warnings(void)
{
    return warnings;
}

/* --- From another agent */

static void on_fetched(struct agent_call *call)
{
    *(json_t **)call->data = json_incref(call->result);
}

static json_t *fetch(struct job *job, const char *id)
{
    const struct agent_config *config = job->config;
    const json_t *source = json_object_get(job->arguments, "source");
    struct node_spec node = {.agent_port = (uint32_t)json_count_at(source, "agent_port")};
    json_t *definition = NULL;
    struct agent_call call = {.data = &definition, .output = "no other node has them"};
    (void)text_format(node.name, sizeof node.name, "%s", json_text_at(source, "name"));
    (void)text_format(node.host, sizeof node.host, "%s", json_text_at(source, "host"));
    if (source != NULL &&
        agent_call_load_certificates(config->tls_ca, config->tls_cert, config->tls_key, NULL) == ERR_OK) {
        const struct agent_order order = {.verb = AGENT_REPOSITORY,
                                          .cluster = config->cluster,
                                          .node = &node,
                                          .arguments = json_pack("{s:s}", "repository", id),
                                          .timeout_ms = FETCH_MS};
        agent_call_start(&call, uv_default_loop(), &order, on_fetched);
        (void)uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    }
    if (!is_sound(definition, id)) {
        job_try_later(job, PROBLEM(.code = "repository_missing",
                                   .message = "could not get the settings and keys of the backup repository",
                                   .detail = last_lines(call.output, 1),
                                   .hint = "Run \"pgregent backup setup\" again, with --repo."));
    }
    return definition;
}

/* --- pgBackRest's configuration */

unsigned long store_find_version(struct job *job)
{
    struct program program = {.arguments = ARGUMENTS("pgbackrest", "version"), .is_apart = true};
    char *minor;
    if (program_run(job, &program) != 0) {
        job_refuse(job, PROBLEM(.code = "program_missing", .message = "pgBackRest is not installed",
                                .hint = "Install the package pgbackrest on each database host."));
    }
    const unsigned long major = strtoul(text_after(program.output, "pgBackRest "), &minor, 10);
    return major * 100 + strtoul(minor + (*minor == '.'), NULL, 10);
}

unsigned store_count_processes(const json_t *definition)
{
    cpu_set_t processors;
    const char *for_restores = json_text_at(json_object_get(definition, "more"), "restore:process-max");
    const unsigned long own =
        strtoul(*for_restores != '\0' ? for_restores
                                      : json_text_at(json_object_get(definition, "options"), "process-max"),
                NULL, 10);
    const int n =
        sched_getaffinity(0, sizeof processors, &processors) == 0 ? CPU_COUNT(&processors) : PROCESSES_MOST;
    return own > 1 ? (unsigned)own : n < PROCESSES_MOST ? (unsigned)n : PROCESSES_MOST;
}

/* Unless the operator has set it for that command, or for all. */
static void suggest(json_t *options, const char *key, const char *value)
{
    if (json_object_get(options, key) == NULL && json_object_get(options, text_after(key, ":")) == NULL) {
        (void)json_object_set_new(options, key, json_string(value));
    }
}

static void add_defaults(struct job *job, json_t *options)
{
    const unsigned processors = store_count_processes(NULL), half = (processors + 1) / 2;
    /* Without bundles, each of thousands of small files costs a request. */
    if (store_find_version(job) >= FIRST_WITH_BUNDLES && json_object_get(options, "repo1-hardlink") == NULL &&
        json_object_get(options, "backup:repo1-hardlink") == NULL) {
        suggest(options, "repo1-bundle", "y");
    }
    /* Every host must be able to read block incremental backups, and before 2.52.1 those of a standby can fail. A
     * pgBackRest that knows PostgreSQL 17 is later than that. */
    if (job->version >= 17) {
        suggest(options, "backup:repo1-block", "y");
    }
    suggest(options, "io-timeout", "15"); /* It tries three times, and before 2.57 up to nine. */
    suggest(options, "archive-push:archive-async", "y");
    /* These mostly wait for the store, so a small host gains from more of them than it has processors. */
    suggest(options, "archive-push:process-max", "8");
    if (json_text_is(options, "compress-type", "zst")) { /* It takes the primary's processors. */
        suggest(options, "archive-push:compress-level", "1");
    }
    suggest(options, "archive-get:process-max", TEXT("%u", half > 4 ? half : 4));
    suggest(options, "restore:process-max", TEXT("%u", processors));
    suggest(options, "backup:process-max", TEXT("%u", half > 2 ? half : 2));
    /* A backup waits for a spread checkpoint, for its standby and for the archive, and the primary's side with it.
     * pgBackRest refuses a db-timeout above the protocol-timeout. */
    suggest(options, "backup:archive-timeout", "7200");
    if (json_object_get(options, "protocol-timeout") == NULL &&
        json_object_get(options, "backup:protocol-timeout") == NULL) {
        suggest(options, "backup:db-timeout", "14400");
    }
    suggest(options, "server:protocol-timeout", "14430");
    suggest(options, "backup:tcp-keep-alive-idle", "60"); /* So that a lost host does not take that long. */
    suggest(options, "backup:tcp-keep-alive-interval", "10");
}

static char *compose_config(struct job *job, const struct repository *repository)
{
    json_t *options = repository_list_options(repository->definition), *value;
    struct postmaster postmaster;
    const char *key, *own = TEXT("%s/" BACKUP_DIRECTORY, job->config->state_dir);
    char *text = NULL, section[PATH_MAX] = "", spool[PATH_MAX];
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    job_require(job, out != NULL, "configure", "pgbackrest");
    options_keep_safe(options, NULL);
    add_defaults(job, options);
    (void)json_object_set_new(options, "repo1-path",
                              json_string(branch_path(repository->definition, repository->branch, spool)));
    /* What it has pushed to one repository must not count for the next. Its lock would keep other commands out. */
    suggest(options, "archive-push:spool-path",
            TEXT("%s/%s", pusher_locate(job->config, spool), repository->id));
    suggest(options, "archive-push:lock-path", TEXT("%s/%s", spool, repository->id));
    (void)fprintf(
        out, "%1$s[global]\nlog-level-file=off\nlog-path=%2$s\nlock-path=%2$s/lock\nspool-path=%2$s/spool\n",
        HEADING, own);
    json_object_foreach(options, key, value) /* pgBackRest joins the sections of one name. */
    {
        const char *name = strchr(key, ':') != NULL ? text_after(key, ":") : key;
        const char *command =
            TEXT("%s%.*s", name != key ? ":" : "", name != key ? (int)(name - key) - 1 : 0, key);
        if (strcmp(command, section) != 0) {
            (void)fprintf(out, "\n[global%s]\n", text_format(section, sizeof section, "%s", command));
        }
        for (const char *at = json_string_value(value); *at != '\0';
             at += strcspn(at, "\n"), at += strspn(at, "\n")) {
            (void)fprintf(out, "%s=%.*s\n", name, (int)strcspn(at, "\n"), at);
        }
    }
    json_decref(options);
    (void)fprintf(out, "\n[%s]\npg1-path=%s\n", repository->stanza, job->config->data_dir);
    (void)postmaster_read(job->data, &postmaster);
    if (postmaster.port != 0 && *postmaster.socket_dir == '/') {
        (void)fprintf(out, "pg1-port=%u\npg1-socket-path=%s\n", postmaster.port, postmaster.socket_dir);
    }
    job_require(job, fclose(out) == 0, "configure", "pgbackrest");
    return text;
}

bool store_is_outdated(const struct agent_config *config)
{
    char *text = file_load(TEXT("%s/" PGBACKREST_CONFIG, config->state_dir));
    const bool is_outdated = text == NULL || !starts_with(text, HEADING) ||
                             strstr(text, TEXT("\npg1-path=%s\n", config->data_dir)) == NULL;
    free(text);
    return is_outdated;
}

json_t *store_list_left_out(const struct repository *repository)
{
    json_t *options = repository_list_options(repository->definition), *left_out = json_array();
    options_keep_safe(options, left_out);
    json_decref(options);
    return left_out;
}

bool store_uses_unsafe_options(const struct agent_config *config, const struct repository *repository)
{
    json_t *left_out = store_list_left_out(repository);
    const bool has_any = json_array_size(left_out) > 0;
    json_decref(left_out);
    return has_any && store_is_outdated(config);
}

static void write_config(struct job *job, const struct repository *repository, const char *path)
{
    char *text = compose_config(job, repository);
    put_secret(job, path, text);
    free(text);
}

/* Each program inherits the descriptor. */
static void lend_config(struct job *job, struct repository *repository)
{
    char *text = compose_config(job, repository);
    const int fd = memfd_create("pgbackrest.conf", 0);
    job_require(job, fd >= 0 && dprintf(fd, "%s", text) == (int)strlen(text), "configure", "pgbackrest");
    (void)text_format(repository->config, PATH_MAX, "/proc/self/fd/%d", fd);
    free(text);
}

static bool is_help(struct job *job, void *data, const char *line)
{
    (void)job;
    (void)data;
    return store_read_level(line, &line) == NULL;
}

/* pgBackRest only warns of an option that it does not know, and reads a value only for the commands that use it. Its help
 * for a command does both, and touches nothing. */
static void check_options(struct job *job, const struct repository *repository)
{
    json_t *commands = json_pack("{s:n, s:n, s:n, s:n}", "backup", "restore", "archive-push", "archive-get"),
           *value;
    const char *key;
    char error[PHRASE_SIZE];
    json_object_foreach(json_object_get(repository->definition, "more"), key, value)
    {
        (void)json_object_set(
            commands, strchr(key, ':') != NULL ? TEXT("%.*s", (int)strcspn(key, ":"), key) : "backup", value);
    }
    json_object_foreach(commands, key, value)
    {
        struct program program = {
            .arguments = ARGUMENTS("pgbackrest", TEXT("--config=%s", repository->config), "help", key),
            .is_apart = true,
            .on_line = is_help};
        const int status = program_run(job, &program);
        if (status != 0 || strstr(program.output, "configuration file contains") != NULL) {
            job_refuse(
                job, PROBLEM(.code = "repository_unusable",
                             .message = "pgBackRest does not accept the repository's options",
                             .detail = (status != 0 ? store_find_error : store_find_warnings)(
                                 repository->definition, program.output, error),
                             .hint = "Correct the file of --repo-config. To remove an option that an earlier "
                                     "set-up has stored, pass --repo too."));
        }
        (void)store_find_warnings(repository->definition, program.output, error);
    }
    json_decref(commands);
}

void store_open_repository(struct job *job, struct repository *ret_repository)
{
    const char *id = json_text_at(job->arguments, "repository"), *directory = STORED(job->config, "", "");
    if (!repository_is_id(id)) {
        job_refuse(job, PROBLEM(.code = "request_invalid", .message = "the request names no repository"));
    }
    job_require(job, mkdir(directory, 0700) == 0 || errno == EEXIST, "create", directory);
    json_t *definition = store_read_definition(job->config, id);
    const bool is_stored = definition != NULL;
    definition = is_stored ? definition : fetch(job, id);
    *ret_repository = (struct repository){.id = id,
                                          .location = json_text_at(definition, "location"),
                                          .stanza = json_text_at(definition, "stanza"),
                                          .definition = definition};
    embargo_choose_branch(job, ret_repository);
    /* A refusal or a dry run must not leave keys on this host. */
    if (json_text_is(job->arguments, "action", "test") || json_text_is(job->arguments, "action", "plan")) {
        char in_use[REPOSITORY_ID_SIZE];
        lend_config(job, ret_repository);
        if (json_text_is(job->arguments, "action", "test") ||
            strcmp(file_head(TEXT("%s/" BACKUP_ID_IN_USE, job->config->state_dir), in_use, sizeof in_use),
                   id) != 0) {
            check_options(job, ret_repository);
        }
        return;
    }
    if (!is_stored) {
        char *text = json_dumps(definition, JSON_COMPACT);
        put_secret(job, STORED(job->config, id, ".json"), text);
        free(text);
    }
    write_config(job, ret_repository,
                 text_format(ret_repository->config, PATH_MAX, "%s", STORED(job->config, id, ".conf")));
}

void store_use_repository(struct job *job, const struct repository *repository)
{
    struct names names;
    struct stat own, other;
    const char *path = TEXT("%s/" BACKUP_ID_IN_USE, job->config->state_dir);
    embargo_extend(job, repository);
    write_config(job, repository, TEXT("%s/" PGBACKREST_CONFIG, job->config->state_dir));
    pusher_end(job->config);
    job_require(job, file_replace(path, repository->id, true), "write", path);
    embargo_keep_branch(job, repository);
    (void)directory_list(STORED(job->config, "", ""), &names);
    for (size_t i = 0; i < names.n; i++) {
        const char *id = TEXT("%.*s", REPOSITORY_ID_SIZE - 1, names.list[i]);
        /* A later one may be in the middle of its test. */
        if (repository_is_id(id) && strcmp(id, repository->id) != 0 &&
            stat(STORED(job->config, repository->id, ".json"), &own) == 0 &&
            (stat(STORED(job->config, id, ".json"), &other) != 0 || other.st_mtime <= own.st_mtime)) {
            (void)unlink(STORED(job->config, names.list[i], ""));
        }
    }
    names_release(&names);
}
