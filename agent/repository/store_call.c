#define _GNU_SOURCE /* memfd_create() */
#include "agent/repository/store_call.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "base/clock.h"

enum { SILENCE_MS = 120000, ANSWER_MS = 1000 };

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

/* With @ret_text, the program has an output_fd. pgBackRest would end with the terminal of `join`. */
static int run(struct job *job, const struct repository *repository, const char *const *arguments,
               struct program *program, char **ret_text)
{
    struct names all = {0};
    char said[PHRASE_SIZE];
    options_add(
        &all,
        ARGUMENTS("setsid", "pgbackrest", TEXT("--config=%s", repository->config), "--no-log-timestamp",
                  strcmp(arguments[0], "server") != 0 ? TEXT("--stanza=%s", repository->stanza) : NULL));
    if (strcmp(arguments[0], "server") != 0) {
        names_add(&all, TEXT("--repo1-path=%s",
                             branch_path(repository->definition, repository->branch, (char[PATH_MAX]){0})));
    }
    options_add(&all, arguments);
    program->arguments = (const char *const *)all.list + !job->is_joining;
    program->has_no_deadline = true;
    const int status = program_run(job, program);
    program->arguments = NULL;
    names_release(&all);
    if (ret_text != NULL && (*ret_text = file_load(TEXT("/proc/self/fd/%d", program->output_fd))) != NULL) {
        move_messages(*ret_text, program);
    }
    (void)(status == 0 ? store_find_warnings : store_find_error)(repository->definition, program->output,
                                                                 said);
    (void)text_format(program->output, sizeof program->output, "%s",
                      status == PROGRAM_STOPPED ? NO_ANSWER : said);
    return status;
}

/* A request would otherwise fail with a timeout that names neither the repository nor a remedy. */
static bool is_overdue(struct job *job, void *began_ms)
{
    return clock_now_ms() - *(const uint64_t *)began_ms > SILENCE_MS ||
           (strcmp(job->verb, AGENT_BACKUP) == 0 && job_remaining_ms(job) < ANSWER_MS);
}

int pgbackrest_try(struct job *job, const struct repository *repository, const char *const *arguments,
                   struct program *program)
{
    uint64_t began_ms = clock_now_ms();
    struct program own = *program;
    if (own.should_stop == NULL && !own.has_no_deadline) {
        own.should_stop = is_overdue;
        own.data = &began_ms;
    }
    const int status = run(job, repository, arguments, &own, NULL);
    (void)memcpy(program->output, own.output, sizeof own.output);
    return status;
}

char *pgbackrest_try_to_read(struct job *job, const struct repository *repository,
                             const char *const *arguments, char ret_error[PHRASE_SIZE])
{
    struct names all = {0};
    char *text;
    struct program program = {.output_fd = memfd_create("pgbackrest", MFD_CLOEXEC),
                              .is_apart = true,
                              .data = &(uint64_t){clock_now_ms()},
                              .should_stop = is_overdue};
    job_require(job, program.output_fd > 0, "start", "pgbackrest");
    options_add(&all, arguments);
    options_add(&all, ARGUMENTS("--log-level-console=off", "--log-level-stderr=warn"));
    if (json_object_get(json_object_get(repository->definition, "options"), "io-timeout") == NULL) {
        names_add(&all, "--io-timeout=10");
    }
    const int status = run(job, repository, (const char *const *)all.list, &program, &text);
    names_release(&all);
    (void)close(program.output_fd);
    (void)text_format(ret_error, PHRASE_SIZE, "%s",
                      status != 0 ? program.output : "its output cannot be read");
    if (status != 0) {
        free(text);
    }
    return status == 0 ? text : NULL;
}
