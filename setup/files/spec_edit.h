/* Edits a specification as the controllers print it: each node and each frontend is one line. Keys that this
 * release does not know pass through. */
#ifndef SETUP_FILES_SPEC_EDIT_H
#define SETUP_FILES_SPEC_EDIT_H

#include <stdbool.h>

/* @list is "nodes" or "frontends". */
unsigned spec_count(const char *spec, const char *list);
bool spec_has(const char *spec, const char *list, const char *name);
/* "" if there is none. */
const char *spec_line(const char *spec, const char *list, const char *name);
/* @members follow the name: "host: 10.0.0.12, port: 5432". */
const char *spec_add(const char *spec, const char *list, const char *name, const char *members);
/* Gives the node @name this site. */
const char *spec_set_site(const char *spec, const char *name, const char *site);
const char *spec_remove(const char *spec, const char *list, const char *name);

/* After a node was added: one more in durability.acks, up to @wanted, if commits have waited for all standbys so far
 * and now have another. The first node counts as the primary. */
const char *spec_raise_acks(const char *spec, int wanted);

/* Has it `durability.site: other`? */
bool spec_commits_elsewhere(const char *spec);

/* Without the section "postgresql", which comes last. Applying that leaves the declared settings as they are. */
const char *spec_without_settings(const char *spec);

#endif
