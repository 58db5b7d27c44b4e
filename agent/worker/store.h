/* The definitions of repositories that this host has (cluster/repository.h), and pgBackRest's configuration for them. */
#ifndef AGENT_STORE_H
#define AGENT_STORE_H

#include "agent/worker/job.h"
#include "cluster/repository.h"

struct repository {
    const char *id, *location, *stanza;
    json_t *definition;
    char config[PATH_MAX]; /* For --config. */
};

/* NULL unless the file of @id is there and has that id. */
json_t *store_read_definition(const struct agent_config *config, const char *id);

/* The first error in pgBackRest's @output, or else its last lines: on one line, and without the keys of @definition. */
char *store_find_error(const json_t *definition, const char *output, char ret_text[PHRASE_SIZE]);

/* The one that the job's arguments name. It is fetched from their source if this host lacks it. */
void store_open_repository(struct job *job, struct repository *ret_repository);

/* Gives it to archive_command, and removes the definitions that came before it. */
void store_use_repository(struct job *job, const struct repository *repository);

#endif
