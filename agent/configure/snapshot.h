/* The configuration files with which the server last ran well, to undo edits by hand. It leaves out what pgregent
 * writes itself: the declared settings, and the controllers' part of postgresql.auto.conf.
 *
 *     {"files": {"/etc/postgresql/15/main/postgresql.conf": "…"}, "altered": {"work_mem": "8MB"},
 *      "rules": {"/etc/postgresql/15/main/pg_hba.conf": true}}
 *
 * "rules" names the files that are pg_hba.conf, pg_ident.conf or a part of them. */
#ifndef AGENT_SNAPSHOT_H
#define AGENT_SNAPSHOT_H

#include "agent/declared.h"

#define SNAPSHOT_PATH(config) TEXT("%s/last-good-files.json", (config)->state_dir)
#define REJECTED_SUFFIX       ".rejected"

/* Of the files as they are. NULL if one has changed after @loaded_us on the wall clock, when the server read them. */
json_t *snapshot_take(const struct agent_config *config, uint64_t loaded_us);

/* NULL if there is none, or if it is of another server's files, as after a major upgrade. */
json_t *snapshot_load(const struct agent_config *config);

/* Gives @snapshot the settings of the kinds @kinds (cluster/way_back.h) as they are now. False, without a change, if a file
 * of rules has changed after @loaded_us. */
bool snapshot_adopt(const struct agent_config *config, json_t *snapshot, unsigned kinds, uint64_t loaded_us);

/* The paths at which snapshot_restore() would keep edited files. @ret_altered gets the changes to postgresql.auto.conf
 * that the caller has to make: a value or null for each name. */
json_t *snapshot_compare(const struct agent_config *config, const json_t *snapshot, json_t **ret_altered);

/* It can be repeated. Returns NULL, or the path at which it failed with errno. */
const char *snapshot_restore(const struct agent_config *config, const json_t *snapshot,
                             char ret_path[PATH_MAX]);

#endif
