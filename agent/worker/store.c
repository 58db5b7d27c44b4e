#define _GNU_SOURCE /* memfd_create() */
#include "agent/worker/store.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "agent/worker/program.h"
#include "base/json_stream.h"
#include "hooks/agent_call.h"

enum { FETCH_MS = 10000, FIRST_WITH_BUNDLES = 239 };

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

char *store_find_error(const json_t *definition, const char *output, char ret_text[PHRASE_SIZE])
{
    const char *error = strstr(output, "ERROR: [");
    char *text = TEXT("%s", error != NULL ? text_after(error, "]: ") : last_lines(output, 2));
    repository_hide_secrets(definition, text);
    /* Of an answer from S3, only the status and the message say anything. */
    const char *message = text_after(text, "<Message>");
    char *headers = strstr(text, "*** ");
    if (headers != NULL && strstr(text, "HTTP request failed") != NULL) {
        text = TEXT("%.*s%.*s", (int)(headers - text), text, (int)strcspn(message, "<"), message);
    }
    size_t used = 0;
    for (; *text != '\0' && used < PHRASE_SIZE - 1 && !starts_with(text, "[RETRY DETAIL"); text++) {
        const bool is_blank = (unsigned char)*text <= ' ';
        if (!is_blank || (used > 0 && ret_text[used - 1] != ' ')) {
            ret_text[used++] = (char)(is_blank ? ' ' : *text);
        }
    }
    ret_text[used - (used > 0 && ret_text[used - 1] == ' ')] = '\0';
    return ret_text;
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

/* 245 for 2.45. */
static unsigned long find_version(struct job *job)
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

static char *compose_config(struct job *job, const struct repository *repository)
{
    json_t *options = json_object_get(repository->definition, "options"), *value;
    struct postmaster postmaster;
    const char *name;
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    job_require(job, out != NULL, "configure", "pgbackrest");
    (void)fprintf(out, "# Written by pgregent-agent. Change it with \"pgregent backup setup\".\n[global]\n");
    json_object_foreach(options, name, value)
    {
        (void)fprintf(out, "%s=%s\n", name, json_string_value(value));
    }
    /* Without bundles, each of thousands of small files costs a request. */
    if (find_version(job) >= FIRST_WITH_BUNDLES && json_object_get(options, "repo1-bundle") == NULL &&
        json_object_get(options, "repo1-hardlink") == NULL) {
        (void)fputs("repo1-bundle=y\n", out);
    }
    (void)fprintf(
        out,
        "log-level-file=off\nlog-path=%1$s\nlock-path=%1$s/lock\nspool-path=%1$s/spool\n\n[%2$s]\npg1-path=%3$s\n",
        TEXT("%s/" BACKUP_DIRECTORY, job->config->state_dir), repository->stanza, job->config->data_dir);
    (void)postmaster_read(job->data, &postmaster);
    if (postmaster.port != 0 && *postmaster.socket_dir == '/') {
        (void)fprintf(out, "pg1-port=%u\npg1-socket-path=%s\n", postmaster.port, postmaster.socket_dir);
    }
    job_require(job, fclose(out) == 0, "configure", "pgbackrest");
    return text;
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
    /* A refusal or a dry run must not leave keys on this host. */
    if (json_text_is(job->arguments, "action", "test") || json_text_is(job->arguments, "action", "plan")) {
        lend_config(job, ret_repository);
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
    write_config(job, repository, TEXT("%s/" PGBACKREST_CONFIG, job->config->state_dir));
    job_require(job, file_replace(path, repository->id, true), "write", path);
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
