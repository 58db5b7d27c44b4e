/* The files of the server that a later rewind or clone has to read and write. */
#ifndef SETUP_POSTGRES_DATA_FILES_H
#define SETUP_POSTGRES_DATA_FILES_H

#include "setup/setup.h"

/* The data directory, and where the WAL and the tablespaces of data that is kept are. Ended by NULL. */
const char **data_files_list_places(const struct setup *setup);

/* Warns of what would stop a repair, except what lost_found_step removes. */
void data_files_warn(struct setup *setup);

/* The root of a file system has an empty lost+found that only root can read. pg_rewind and pg_basebackup fail on it. */
extern const struct step lost_found_step;

#endif
