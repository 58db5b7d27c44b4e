/* STATE_DIR/discarded: the reports on what repairs have discarded, and a directory of WAL segments for the newest.
 *
 * A report is a JSON object with the members of waldump_describe() and those that discard.c adds. Its "timeline"
 * and "lsn" are the fork, and identify it. Only the holder of the operation lock writes here. */
#ifndef AGENT_KEPT_H
#define AGENT_KEPT_H

#include "agent/worker/job.h"
#include "base/position.h"

#define KEPT_DIRECTORY "discarded"

/* An array, oldest first. */
json_t *kept_load(const struct agent_config *config);

/* For the answer to `status`: the same, or NULL if nothing has changed since the call that set @told. That
 * starts as 0. */
json_t *kept_describe(const struct agent_config *config, uint64_t *told);

struct position kept_fork(const json_t *report);

/* NULL if there is none. Borrowed from @reports. */
json_t *kept_find(const json_t *reports, struct position fork);

/* Where the segments for @fork go. */
char *kept_directory(const struct agent_config *config, struct position fork, char ret_path[PATH_MAX]);

/* Copies the first of the files @segments that fit, in the place of the oldest copy, and sets "wal", "wal_bytes"
 * and "wal_error" in @report. What an earlier attempt has copied is not copied again. */
void kept_copy(const struct agent_config *config, json_t *report, const struct names *segments);

/* Adds @report, or replaces the one for its fork. False: see errno. */
bool kept_save(const struct agent_config *config, json_t *report);

#endif
