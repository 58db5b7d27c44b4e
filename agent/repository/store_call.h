/* Runs pgBackRest for a repository, and returns its failure. Its warnings go to the log. */
#ifndef AGENT_STORE_CALL_H
#define AGENT_STORE_CALL_H

#include "agent/repository/store.h"
#include "agent/worker/program.h"

#define NO_ANSWER "the repository did not answer in time"

/* The exit code. After a failure, program->output has only the cause. Unless @program has no deadline or stops by itself,
 * it gets two minutes, or what is left of the request. */
int pgbackrest_try(struct job *job, const struct repository *repository, const char *const *arguments,
                   struct program *program);

/* The output of a command that only reads, which the caller frees. NULL: see @ret_error. */
char *pgbackrest_try_to_read(struct job *job, const struct repository *repository,
                             const char *const *arguments, char ret_error[PHRASE_SIZE]);

#endif
