/* Compares the texts of two hosts' pg_hba.conf. */
#ifndef SETUP_FILES_HBA_H
#define SETUP_FILES_HBA_H

/* The first rule in the text @theirs that the text @ours lacks, pgregent's aside; NULL: none. */
const char *hba_find_missing(const char *theirs, const char *ours);

#endif
