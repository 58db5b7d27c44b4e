/* The WAL and the tablespaces of a server may be on other disks. A clone gets a new directory on each of them,
 * and the links change together with the other files. The file `places` in WORK_DIRECTORY lists these
 * directories until the clone is installed. */
#ifndef AGENT_PLACES_H
#define AGENT_PLACES_H

#include "agent/worker/job.h"

#define PLACE_PREFIX "/pgregent-clone."
#define PLACE_NONE   PLACE_PREFIX "none" /* Never created. A link to it only names the disk. */

/* Refuses if a mount point is among the files that a repair has to move. */
void places_require_movable(struct job *job);

/* Fails unless @place is writable, and every file system that /etc/fstab has on the way to it is mounted. */
void places_require_mounted(struct job *job, const char *place);

/* A mount point on the way to @place that is in the table @wanted and not in @mounted, or NULL. */
const char *places_find_unmounted(const char *place, const char *wanted, const char *mounted,
                                  char ret_path[PATH_MAX]);

/* "pg_wal" and "pg_tblspc/OID", where they are links in @directory. */
void places_list_links(const char *directory, struct names *ret_links);

/* Shortens the target of such a link to the directory in which a clone makes its own. */
char *places_find_disk(char *place);

/* Records a new directory, not yet created, where the node's @link leads. If the node has no such link, it is in
 * @location, where the primary has it. */
char *places_choose(struct job *job, const char *link, const char *location, char ret_place[PATH_MAX]);
/* Its two steps. */
char *places_name(struct job *job, const char *link, const char *location, char ret_place[PATH_MAX]);
void places_record(struct job *job, const char *place);

/* The bytes available on the disk of @directory, which joins the @devices. 0 if it is among them already. */
uint64_t places_count_free_bytes(const char *directory, struct names *devices);

/* The bytes that the node's server has in the location of a tablespace. */
uint64_t places_measure_tablespace(const struct job *job, const char *place);

/* Forgets the recorded places, and with @removes also their contents. */
void places_forget(struct job *job, bool removes);

/* Removes what the server in @directory, such as old/, has on other disks. Its links stay. */
void places_clear(struct job *job, const char *directory);
void places_clear_link(struct job *job, const char *directory, const char *link);
/* The same for a @link that would lead to @place, but may not exist. */
void places_clear_place(struct job *job, const char *directory, const char *link, const char *place);

/* Creates or replaces the @link, a path in WORK_DIRECTORY. */
void places_set_link(struct job *job, const char *link, const char *place);

/* Notes in @state_dir where the links of the server in @data lead, if that has changed. For one thread of the agent. */
void places_remember(const char *data, const char *state_dir);

/* Gives a node that has lost its data directory those links again, in old/. */
void places_recall(struct job *job);

/* Writes the server in @directory to all its disks. */
void places_sync(struct job *job, const char *directory);

#endif
