/* A copy of another major release than the node's own server. */
#ifndef BACKUP_OTHER_RELEASE_H
#define BACKUP_OTHER_RELEASE_H

#include "agent/backup/survey.h"

/* In the archive of a release that has ended: a line "extension NAME" or "library NAME" for each that its databases use. */
#define NEEDS_FILE "pgregent-needs"

/* The directory that has the programs of @version on this host, or would have them. */
char *release_find_bin(const struct job *job, unsigned version, char ret_bin[PATH_MAX]);
bool release_is_installed(const struct job *job, unsigned version);

/* From now on @job runs the programs of @version, except to read the configuration of the node's own server. */
void release_aim(struct job *job, unsigned version);
static inline bool release_is_other(const struct job *job)
{
    return *job->own_bin != '\0';
}

/* Aims @job at the release of @survey. Refuses with program_missing unless this host has its programs and extensions. */
void release_require(struct job *job, const struct survey *survey);

/* Settings for the end of the copy's postgresql.conf, in place of those of the node that its release would not accept. */
char *release_adapt_settings(struct job *job, char ret_text[PATH_MAX]);

/* --- stanza_upgrade.c */

/* On the primary, before the stanza follows it to another release: completes the archive of the one that has ended. */
void stanza_end_release(struct job *job);

#endif
