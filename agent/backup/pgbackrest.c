#define _GNU_SOURCE /* memfd_create() */
#include "agent/backup/pgbackrest.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/backup/task.h"
#include "agent/postmaster.h"

#define NETWORK_HINT "Check that this host reaches that address, and that the server there is up."

enum { ANSWER_MS = 1000 };

const char *pgbackrest_hint(const char *error, const char *otherwise)
{
    static const char
        keys[] = "Check the keys, what they may do in the bucket, and this host's clock. To replace them, "
                 "pass --repo-config to \"pgregent backup setup\".",
        bucket[] = "Check the bucket's name, repo1-s3-region, repo1-s3-endpoint and repo1-s3-uri-style.",
        cipher[] = "Check repo1-cipher-pass. It must be the one with which the repository was created, or "
                   "absent if that had none.",
        version[] = "Install a pgBackRest that supports this PostgreSQL, the same on every host.";
    static const char *const hints[][2] = {
        {"No space left", "Make room on the disk that has this file."},
        {"Permission denied",
         "Give PostgreSQL's user access to this file, with the same user id on every host."},
        {"failed with 403", keys},
        {"failed with 301", bucket},
        {"failed with 400", bucket},
        {"bucket does not exist", bucket},
        {"certificate", "Check that the certificate is valid for that name. For a store with its own CA, set "
                        "repo1-storage-ca-file."},
        {"CryptoError", cipher},
        {"outside of section", cipher},
        {"unexpected control version", version},
        {"for greeting key 'version'", version},
        {"was not archived before", "Archiving fails or is far behind. Run \"pgregent status\"."},
        {"unable to get address", NETWORK_HINT},
        {"connect to 'dbname", NULL},
        {"unable to connect to '", NETWORK_HINT},
        {"timeout connecting", NETWORK_HINT},
        {"waiting for read from '", NETWORK_HINT}};
    for (size_t i = 0; i < sizeof hints / sizeof hints[0]; i++) {
        if (strstr(error, hints[i][0]) != NULL) {
            return hints[i][1] != NULL ? hints[i][1] : otherwise;
        }
    }
    return otherwise;
}

/* Otherwise the job would fail with a timeout that names neither the repository nor a remedy. */
static bool is_overdue(struct job *job, void *data)
{
    (void)data;
    return job_remaining_ms(job) < ANSWER_MS;
}

/* Until pgBackRest has read its options, it writes warnings and errors to standard output, whatever the options say. This
 * moves those from @text to @program's output. */
static void move_messages(char *text, struct program *program)
{
    const char *rest = text, *ignored, *level;
    for (; (level = store_read_level(rest, &ignored)) != NULL && strchr(level, ':') != NULL;
         rest += *rest == '\n') {
        const size_t length = strcspn(rest, ends_with(level, "[") ? "" : "\n");
        text_append(program->output, sizeof program->output, "\n%.*s", (int)length, rest);
        rest += length;
    }
    (void)memmove(text, rest, strlen(rest) + 1);
}

/* With @ret_text, the program has an output_fd. */
static bool run(struct job *job, const struct repository *repository, const char *const *arguments,
                struct program *program, struct problem failure, char **ret_text)
{
    struct names all = {0};
    char said[PHRASE_SIZE];
    options_add(&all, ARGUMENTS("pgbackrest", TEXT("--config=%s", repository->config), "--no-log-timestamp"));
    if (strcmp(arguments[0], "server") != 0) {
        names_add(&all, TEXT("--stanza=%s", repository->stanza));
    }
    options_add(&all, arguments);
    program->arguments = (const char *const *)all.list;
    program->is_apart = true;
    program->should_stop =
        program->should_stop == NULL && !program->has_no_deadline ? is_overdue : program->should_stop;
    const int status = program_run(job, program);
    program->arguments = NULL;
    names_release(&all);
    if (ret_text != NULL && (*ret_text = file_load(TEXT("/proc/self/fd/%d", program->output_fd))) != NULL) {
        move_messages(*ret_text, program);
    }
    if (status == PROGRAM_STOPPED && program->should_stop == is_overdue) {
        failure.detail = "The repository did not answer in time.";
        failure.hint = NETWORK_HINT;
        job_refuse(job, failure);
    }
    if (status != 0 && status != PROGRAM_STOPPED && failure.code != NULL) {
        failure.detail =
            PHRASE("pgBackRest: %s", store_find_error(repository->definition, program->output, said));
        failure.hint = pgbackrest_hint(said, failure.hint);
        job_refuse(job, failure);
    }
    (void)store_find_warnings(repository->definition, program->output, said);
    return status == 0;
}

bool pgbackrest_run(struct job *job, const struct repository *repository, const char *const *arguments,
                    struct program *program, struct problem failure)
{
    return run(job, repository, arguments, program != NULL ? program : &(struct program){0}, failure, NULL);
}

char *pgbackrest_read(struct job *job, const struct repository *repository, const char *const *arguments)
{
    struct names all = {0};
    struct program program = {.output_fd = memfd_create("pgbackrest", MFD_CLOEXEC)};
    char *text;
    job_require(job, program.output_fd > 0, "start", "pgbackrest");
    options_add(&all, arguments);
    options_add(&all, ARGUMENTS("--log-level-console=off", "--log-level-stderr=warn"));
    if (json_object_get(json_object_get(repository->definition, "options"), "io-timeout") == NULL) {
        names_add(&all, "--io-timeout=10");
    }
    run(job, repository, (const char *const *)all.list, &program,
        PROBLEM(.code = "repository_unusable",
                .message = PHRASE("cannot read the backup repository %s", repository->location),
                .hint = REPOSITORY_HINT),
        &text);
    names_release(&all);
    job_require(job, text != NULL, "read the output of", "pgbackrest");
    (void)close(program.output_fd);
    return text;
}

/* "P01 DETAIL: backup file /…/base/5/2619 (152KB, 41.50%) checksum …" */
bool pgbackrest_on_line(struct job *job, void *data, const char *line)
{
    const char *end = strstr(line, "%)"), *start = end;
    while (start != NULL && start > line && start[-1] != ' ') {
        start--;
    }
    if (end != NULL) {
        task_progress(job, data, (int)strtol(start, NULL, 10));
    }
    return strstr(line, " DETAIL") != NULL || strstr(line, " INFO: ") != NULL;
}
