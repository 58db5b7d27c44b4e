/* Lists the parts of a repository's archive that are asked for, several directories at once. A failure is returned. */
#ifndef AGENT_LISTING_H
#define AGENT_LISTING_H

#include "agent/repository/catalog.h"
#include "agent/repository/store_call.h"

/* @repository in the branch of a @source, as catalog_find_source() counts them. */
struct repository listing_aim(const struct repository *repository, const struct catalog *catalog,
                              size_t source);

/* pgBackRest's listing of one @directory of an archive, or of the archive itself if that is "". NULL: see @ret_error. */
json_t *listing_list(struct job *job, const struct repository *repository, const char *archive_id,
                     const char *directory, char ret_error[PHRASE_SIZE]);

/* Reads the directories into @catalog, and returns all that lies beside them. NULL: see @ret_error. */
json_t *listing_open(struct job *job, const struct repository *repository, struct catalog *catalog,
                     char ret_error[PHRASE_SIZE]);

/* Lists the wanted directories, and those in which the catalog's history ends. */
bool listing_read(struct job *job, const struct repository *repository, struct catalog *catalog,
                  char ret_error[PHRASE_SIZE]);

#endif
