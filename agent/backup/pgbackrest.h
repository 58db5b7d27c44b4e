/* Runs pgBackRest for a repository. A failure ends the job with pgBackRest's own words, without any key. */
#ifndef BACKUP_PGBACKREST_H
#define BACKUP_PGBACKREST_H

#include "agent/repository/store_call.h"

#define REPOSITORY_HINT                                                                                             \
    "Check the network, and the repository's address and keys. To correct those, pass --repo and --repo-config to " \
    "\"pgregent backup setup\"."

/* An option for archive-push: the stop file of an embargo is in another lock-path (agent/repository/embargo.h). */
#define PAST_EMBARGO(job) TEXT("--lock-path=%s/" BACKUP_DIRECTORY "/lock", (job)->config->state_dir)

/* @failure has the code, the message and the hint. @program may be NULL, or have callbacks and no deadline. */
void pgbackrest_run(struct job *job, const struct repository *repository, const char *const *arguments,
                    struct program *program, struct problem failure);

/* The output of a command that only reads. The caller frees it. */
char *pgbackrest_read(struct job *job, const struct repository *repository, const char *const *arguments);
_Noreturn void pgbackrest_refuse_unreadable(struct job *job, const struct repository *repository,
                                            const char *error);

/* The hint that fits @error, which is from store_find_error(). */
const char *pgbackrest_hint(const char *error, const char *otherwise);

/* For program.on_line with --log-level-console=detail: publishes the task's progress. @data is the phase. */
bool pgbackrest_on_line(struct job *job, void *data, const char *line);

#endif
