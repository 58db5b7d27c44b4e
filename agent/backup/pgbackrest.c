#define _GNU_SOURCE /* memfd_create() */
#include "agent/backup/pgbackrest.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/backup/task.h"
#include "agent/postmaster.h"

void pgbackrest_run(struct job *job, const struct repository *repository, const char *const *arguments,
                    struct program *program, struct problem failure)
{
    struct program plain = {0};
    struct names all = {0};
    char error[PHRASE_SIZE];
    program = program != NULL ? program : &plain;
    options_add(&all, ARGUMENTS("pgbackrest", TEXT("--config=%s", repository->config), "--no-log-timestamp"));
    if (strcmp(arguments[0], "server") != 0) {
        names_add(&all, TEXT("--stanza=%s", repository->stanza));
    }
    options_add(&all, arguments);
    program->arguments = (const char *const *)all.list;
    program->is_apart = true;
    const int status = program_run(job, program);
    program->arguments = NULL;
    names_release(&all);
    if (status != 0 && status != PROGRAM_STOPPED) {
        failure.detail =
            PHRASE("pgBackRest: %s", store_find_error(repository->definition, program->output, error));
        job_refuse(job, failure);
    }
}

char *pgbackrest_read(struct job *job, const struct repository *repository, const char *const *arguments)
{
    struct names all = {0};
    struct program program = {.output_fd = memfd_create("pgbackrest", MFD_CLOEXEC)};
    job_require(job, program.output_fd > 0, "start", "pgbackrest");
    options_add(&all, arguments);
    options_add(&all, ARGUMENTS("--io-timeout=10", "--log-level-console=off", "--log-level-stderr=error"));
    pgbackrest_run(job, repository, (const char *const *)all.list, &program,
                   PROBLEM(.code = "repository_unusable",
                           .message = PHRASE("cannot read the backup repository %s", repository->location),
                           .hint = REPOSITORY_HINT));
    names_release(&all);
    char *text = file_load(TEXT("/proc/self/fd/%d", program.output_fd));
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
