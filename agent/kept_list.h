/* The list, in state_dir, of the data directories that the node keeps until an operator releases them. */
#ifndef AGENT_KEPT_LIST_H
#define AGENT_KEPT_LIST_H

#include <jansson.h>
#include <stdbool.h>

/* What the name of such a directory begins with. An epoch follows. */
#define KEPT_BY_RESTORE  "/before-restore-"
#define KEPT_BY_FAILOVER "/before-repair-"

/* An array of the paths of that @kind; with "", of all. */
json_t *kept_list_read(const char *state_dir, const char *kind);

/* False: see errno. */
bool kept_list_add(const char *state_dir, const char *path);
bool kept_list_remove(const char *state_dir, const char *path);

#endif
