/* The definitions of repositories that this host has (cluster/repository.h), and pgBackRest's configuration for them. */
#ifndef AGENT_STORE_H
#define AGENT_STORE_H

#include "agent/worker/job.h"
#include "cluster/branch.h"
#include "cluster/repository.h"

struct repository {
    const char *id, *location, *stanza;
    json_t *definition;
    char config[PATH_MAX];                              /* For --config. */
    char branch[BRANCH_NAME_SIZE], origin[ORIGIN_SIZE]; /* The name of the branch, and its text. */
};

/* NULL unless the file of @id is there and has that id. */
json_t *store_read_definition(const struct agent_config *config, const char *id);

/* If @line begins a message of pgBackRest: its level, such as "WARN: ", with the rest in @ret_text. Otherwise NULL. */
const char *store_read_level(const char *line, const char **ret_text);

/* The errors in pgBackRest's @output and then its warnings, or else its last lines: on one line, and without the keys of
 * @definition. A text that has to be cut goes to the log in full. */
char *store_find_error(const json_t *definition, const char *output, char ret_text[PHRASE_SIZE]);
/* Only the warnings, which always go to the log; "" if there are none. */
char *store_find_warnings(const json_t *definition, const char *output, char ret_text[PHRASE_SIZE]);
/* All that it has found in this process, each once. */
const char *store_recall_warnings(void);

/* For a restore: the operator's process-max if it is above 1, else the usable processors up to 16. */
unsigned store_count_processes(const json_t *definition);

/* Was archive_command's configuration written for another data directory or host, or by an older agent? */
bool store_is_outdated(const struct agent_config *config);

/* The one that the job's arguments name. It is fetched from their source if this host lacks it. */
void store_open_repository(struct job *job, struct repository *ret_repository);

/* The stored options that pgBackRest does not get, as options_note_left_out() has them. */
json_t *store_list_left_out(const struct repository *repository);
/* May archive_command's configuration still have those, from an older agent? */
bool store_uses_unsafe_options(const struct agent_config *config, const struct repository *repository);

/* Gives it to archive_command, and removes the definitions that came before it. */
void store_use_repository(struct job *job, const struct repository *repository);

/* Of pgBackRest: 245 for 2.45. */
unsigned long store_find_version(struct job *job);

#endif
