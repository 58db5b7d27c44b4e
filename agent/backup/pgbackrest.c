#include "agent/backup/pgbackrest.h"

#include <stdlib.h>
#include <string.h>

#include "agent/backup/task.h"

#define NETWORK_HINT "Check that this host reaches that address, and that the server there is up."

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
        {NO_ANSWER, NETWORK_HINT},
        {"timeout connecting", NETWORK_HINT},
        {"waiting for read from '", NETWORK_HINT}};
    for (size_t i = 0; i < sizeof hints / sizeof hints[0]; i++) {
        if (strstr(error, hints[i][0]) != NULL) {
            return hints[i][1] != NULL ? hints[i][1] : otherwise;
        }
    }
    return otherwise;
}

void pgbackrest_run(struct job *job, const struct repository *repository, const char *const *arguments,
                    struct program *program, struct problem failure)
{
    struct program plain = {0};
    program = program != NULL ? program : &plain;
    program->is_apart = true;
    if (pgbackrest_try(job, repository, arguments, program) != 0) {
        failure.detail = PHRASE("pgBackRest: %s", program->output);
        failure.hint = pgbackrest_hint(program->output, failure.hint);
        job_refuse(job, failure);
    }
}

void pgbackrest_refuse_unreadable(struct job *job, const struct repository *repository, const char *error)
{
    job_refuse(job, PROBLEM(.code = "repository_unusable",
                            .message = PHRASE("cannot read the backup repository %s", repository->location),
                            .detail = PHRASE("pgBackRest: %s", error),
                            .hint = pgbackrest_hint(error, REPOSITORY_HINT)));
}

char *pgbackrest_read(struct job *job, const struct repository *repository, const char *const *arguments)
{
    char error[PHRASE_SIZE], *text = pgbackrest_try_to_read(job, repository, arguments, error);
    if (text == NULL) {
        pgbackrest_refuse_unreadable(job, repository, error);
    }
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
