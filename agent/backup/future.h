/* Does the repository hold a future that this primary did not have? And the way out of it (cluster/branch.h). */
#ifndef BACKUP_FUTURE_H
#define BACKUP_FUTURE_H

#include "agent/backup/survey.h"

struct future {
    const char *finding; /* FINDING_OTHER_WAL or FINDING_LATER_TIMELINE. NULL: it has none. */
    char detail[PHRASE_SIZE];
};

/* Compares the archive from the segment @from on with the server's WAL. The survey must have read its top. */
struct future future_find(struct job *job, const struct survey *survey, const char *from);

/* Are the server's bytes those of the archive's @file, whose name has their checksum? */
bool future_is_own(struct job *job, const char *file);

/* The archive's segments on the timelines from @from's to @last_timeline, sorted, from @from on. With @is_glance, only those
 * in the first directory and in the last one of each timeline. */
json_t *future_list(struct job *job, const struct survey *survey, const char *from, uint32_t last_timeline,
                    bool is_glance, struct names *ret_files);

/* The action "check_future": ends the embargo, or publishes why it lasts. */
void future_check(struct job *job);

/* For a primary without an embargo. Begins one and returns true if another server has written to the repository. */
bool future_watch(struct job *job, const struct survey *survey);

/* --- branching.c: the actions "branch" and "follow" */

void branching_leave(struct job *job);
void branching_follow(struct job *job);

#endif
