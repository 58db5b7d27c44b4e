/* Has the primary the data that a rewind or clone is about to replace? PostgreSQL runs without a tablespace that
 * is not mounted, and pg_rewind and pg_basebackup take missing files for dropped ones. Only the catalog tells. */
#ifndef AGENT_SOURCE_H
#define AGENT_SOURCE_H

#include "agent/repair/inventory.h"

/* Fails the job if @theirs, the files of the primary or of a copy of it, lacks a tablespace, database or relation
 * that is in @own and in the primary's catalog. False: files are missing, and the catalog cannot be read; see
 * primary->error. Single relations are taken for dropped where rewind.user has no right to ask. */
bool source_verify(struct job *job, struct primary *primary, const struct inventory *own,
                   const struct inventory *theirs);

/* Fails the job for that reason. */
_Noreturn void source_fail_unverified(struct job *job, const struct primary *primary);

/* Like source_verify(), but names what is lacking instead of failing the job; "": nothing is. */
bool source_find_lack(struct job *job, struct primary *primary, const struct inventory *own,
                      const struct inventory *theirs, char ret_lack[PHRASE_SIZE]);

/* Did the last question fail for lack of a right? Unlike a connection limit, that will not pass. */
bool source_is_denied(const struct primary *primary);

struct database_directory {
    unsigned long tablespace, database; /* OIDs */
};

/* Is @path the directory of a database, in a tablespace of a server of @version? */
bool database_directory_parse(const char *path, unsigned version, struct database_directory *ret_directory);

#endif
