#include "agent/configure/staging.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/configure/check.h"
#include "agent/server/server.h"
#include "agent/settings.h"
#include "base/block.h"
#include "cluster/declaration.h"
#include "cluster/nocancel.h"

enum { CONTROL_FILE_SIZE = 8192, LOOK_EVERY_MS = 20 };

static void put(struct job *job, const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    job_require(job, close_keeping_errno(fd, fd >= 0 && write_all(fd, text)), "write", path);
}

static void copy_file(struct job *job, struct staging *staging, const json_t *settings,
                      enum declared_file file)
{
    const char *path = staging->paths->of[file];
    char *old = file_load(path), *content = declared_format(settings, file, ON_ANY);
    job_require(job, old != NULL || (errno == ENOENT && file == DECLARED_IDENT), "read", path);
    /* That block would hide the new session_preload_libraries. The agent brings it up to date after the reload. */
    const struct block own = block_find(old != NULL ? old : "", NOCANCEL_BLOCK);
    if (old != NULL && own.end != NULL) {
        (void)memmove(old + (own.begin - old), own.after, strlen(own.after) + 1);
    }
    char *text = declared_block_put(old != NULL ? old : "", content, file == DECLARED_CONFIG);
    put(job,
        path_beside(path, TEXT(DECLARED_TEMPORARY "%s", declared_sections[file]), staging->copies.of[file]),
        text);
    free(old);
    free(content);
    free(text);
}

static void copy_altered(struct job *job, const struct staging *staging, json_t *altered)
{
    const char *path = TEXT("%s/" AUTO_CONF, staging->directory), *name;
    json_t *value;
    job_require(job, settings_edit(TEXT("%s/" AUTO_CONF, job->data), path, &(struct setting_edit){0}),
                "write", path);
    json_object_foreach(altered, name, value)
    {
        const struct setting_edit edits[] = {{.name = name, .value = json_string_value(value)}, {0}};
        job_require(job, settings_edit(path, path, edits), "write", path);
    }
}

void staging_open(struct job *job, const struct declared_paths *paths, const json_t *settings,
                  json_t *altered, struct staging *ret_staging)
{
    struct staging *staging = ret_staging;
    const char *lock =
        TEXT("%s/staging.lock", job->config->state_dir); /* `check` does not have the other one. */
    *staging = (struct staging){.paths = paths,
                                .options = {"-c", staging->config_option, "-c", staging->data_option, NULL},
                                .lock = open(lock, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)};
    job_require(job, staging->lock >= 0, "lock", lock);
    while (flock(staging->lock, LOCK_EX | LOCK_NB) != 0) {
        job_wait(job, LOOK_EVERY_MS, "another check of settings did not finish");
    }
    const char *directory = text_format(staging->directory, PATH_MAX, "%s/staging", job->config->state_dir);
    job_require(job, tree_remove(directory) && mkdir(directory, 0700) == 0, "create", directory);
    for (enum declared_file file = 0; file < DECLARED_NR; file++) {
        copy_file(job, staging, settings, file);
    }
    copy_altered(job, staging, altered);
    (void)text_format(staging->config_option, PATH_MAX, "config_file=%s",
                      staging->copies.of[DECLARED_CONFIG]);
    (void)text_format(staging->data_option, PATH_MAX, "data_directory=%s", directory);
    job_step(job, "settings.staged");
}

void staging_close(struct staging *staging)
{
    for (enum declared_file file = 0; file < DECLARED_NR; file++) {
        (void)unlink(staging->copies.of[file]);
    }
    (void)tree_remove(staging->directory);
    (void)close(staging->lock);
}

/* --- The rules and TLS
 *
 * Only a postmaster parses those, and pg_hba_file_rules shows only the file in force. So this starts one in a directory
 * that has pg_control and no data. It sets up TLS, reads both files, and ends when its startup process finds no WAL. It
 * has no TCP port, and loads no library. */

static void make_empty_server(struct job *job, const struct staging *staging)
{
    static const char *const directories[] = {"global", "pg_notify"};
    char control[CONTROL_FILE_SIZE];
    for (size_t i = 0; i < sizeof directories / sizeof directories[0]; i++) {
        const char *path = TEXT("%s/%s", staging->directory, directories[i]);
        job_require(job, mkdir(path, 0700) == 0, "create", path);
    }
    const char *path = TEXT("%s/global/pg_control", staging->directory);
    long length = file_read_at(TEXT("%s/global/pg_control", job->data), 0, control, sizeof control);
    int fd = length < 0 ? -1 : open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    job_require(job, close_keeping_errno(fd, fd >= 0 && write(fd, control, (size_t)length) == length),
                "write", path);
    put(job, TEXT("%s/PG_VERSION", staging->directory), TEXT("%u\n", job->version));
    put(job, TEXT("%s/postgresql.conf", staging->directory),
        "listen_addresses = ''\nunix_socket_directories = '.'\nshared_buffers = 1MB\nhuge_pages = off\n"
        "max_connections = 10\nmax_wal_senders = 0\nlog_line_prefix = ''\nlc_messages = 'C'\n");
}

static void add_tls_option(struct job *job, const struct staging *staging, const char *name,
                           struct names *arguments)
{
    struct program program;
    const char *value = server_show_with(job, name, staging->options, &program);
    bool is_path = ends_with(name, "_file") || ends_with(name, "_dir");
    if (value != NULL && *value != '\0') {
        names_add(arguments, is_path && *value != '/' ? TEXT("--%s=%s/%s", name, job->data, value)
                                                      : TEXT("--%s=%s", name, value));
    }
}

/* Not with a key that has a passphrase: its command may ask a person. */
static void add_tls_options(struct job *job, const struct staging *staging, const json_t *settings,
                            struct names *arguments)
{
    struct program program;
    const char *name, *command = server_show_with(job, "ssl_passphrase_command", staging->options, &program);
    json_t *value;
    if (command == NULL || *command != '\0') {
        return;
    }
    add_tls_option(job, staging, "ssl", arguments);
    add_tls_option(job, staging, "ssl_cert_file", arguments);
    add_tls_option(job, staging, "ssl_key_file", arguments);
    if (job->version >= 18) { /* Its default may not work in FIPS mode. */
        add_tls_option(job, staging, "ssl_groups", arguments);
    }
    json_object_foreach(json_object_get(settings, "parameters"), name, value)
    {
        if (starts_with(name, "ssl_")) {
            add_tls_option(job, staging, name, arguments);
        }
    }
}

struct rehearsal {
    const struct staging *staging;
    bool needs_ident;
    bool is_listening; /* TLS comes before that, and the rules after it. */
    bool has_failed;
    char last[PHRASE_SIZE], fault[PHRASE_SIZE];
};

static bool is_about_tls(const char *line)
{
    return strstr(line, "SSL") != NULL || strstr(line, "cipher") != NULL || strstr(line, "ECDH") != NULL ||
           strstr(line, "group names") != NULL;
}

static bool on_line(struct job *job, void *data, const char *line)
{
    struct rehearsal *run = data;
    bool is_fatal = starts_with(line, "FATAL:");
    bool names_ident = strstr(line, run->staging->copies.of[DECLARED_IDENT]) != NULL;
    bool is_context =
        starts_with(line, "CONTEXT:") && strstr(run->last, "hostssl record cannot match") == NULL;
    (void)job;
    line = declaration_is_secret(NULL, line) ? "LOG:  a rule with a password is invalid" : line;
    if (*run->fault == '\0' && run->is_listening && is_context && (!names_ident || run->needs_ident)) {
        (void)text_format(run->fault, PHRASE_SIZE, "%s %s", run->last, line);
    }
    run->has_failed |= run->is_listening ? (is_fatal && strstr(line, "could not load") != NULL) ||
                                               (run->needs_ident && names_ident)
                                         : is_fatal && is_about_tls(line);
    /* Before PostgreSQL 16, this message does not say in which file. */
    run->has_failed |= run->needs_ident && strstr(line, "invalid regular expression") != NULL;
    if (*run->fault == '\0' && run->has_failed) {
        (void)text_format(run->fault, PHRASE_SIZE, "%s", line);
    }
    run->is_listening |= strstr(line, "listening on") != NULL;
    if (starts_with(line, "LOG:")) {
        (void)text_format(run->last, PHRASE_SIZE, "%s", line);
    }
    return true;
}

static bool rehearse(struct job *job, const struct staging *staging, const json_t *settings, bool needs_ident,
                     char ret_fault[PHRASE_SIZE])
{
    struct names arguments = {0};
    struct rehearsal run = {.staging = staging, .needs_ident = needs_ident};
    names_add(&arguments, TEXT("%s/postgres", job->bin));
    names_add(&arguments, TEXT("-D%s", staging->directory));
    names_add(&arguments, TEXT("--hba_file=%s", staging->copies.of[DECLARED_HBA]));
    names_add(&arguments, TEXT("--ident_file=%s", staging->copies.of[DECLARED_IDENT]));
    add_tls_options(job, staging, settings, &arguments);
    put(job, TEXT("%s/" AUTO_CONF, staging->directory), "");
    make_empty_server(job, staging);
    (void)program_run(job, &(struct program){.arguments = (const char *const *)arguments.list,
                                             .data = &run,
                                             .on_line = on_line});
    names_release(&arguments);
    (void)text_format(ret_fault, PHRASE_SIZE, "%s", run.fault);
    return run.has_failed;
}

/* The operator knows the files by their own names. */
static void name_originals(const struct staging *staging, char text[PATH_MAX])
{
    for (enum declared_file file = 0; file < DECLARED_NR; file++) {
        const char *copy = staging->copies.of[file];
        for (const char *at; (at = strstr(text, copy)) != NULL;) {
            (void)text_format(
                text, PATH_MAX, "%s",
                TEXT("%.*s%s%s", (int)(at - text), text, staging->paths->of[file], at + strlen(copy)));
        }
    }
}

bool staging_find_fault(struct job *job, const struct staging *staging, const json_t *settings,
                        bool needs_ident, char ret_fault[PHRASE_SIZE])
{
    struct names faults = {0};
    (void)check_find_faults(job, staging->options, &faults);
    bool has_fault = faults.n > 0 || rehearse(job, staging, settings, needs_ident, ret_fault);
    char *text = TEXT("%s", faults.n > 0 ? faults.list[0] : ret_fault);
    names_release(&faults);
    name_originals(staging, text);
    const char *summary = strstr(text, "\nFATAL:  configuration file");
    (void)text_format(ret_fault, PHRASE_SIZE, "%.*s", summary != NULL ? (int)(summary - text) : PHRASE_SIZE,
                      text);
    return has_fault;
}
