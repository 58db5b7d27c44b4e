/* Brings the text of PgBouncer's auth_file and of its database entries up to date with the catalogs. No I/O.
 *
 * Only the part between the marks of cluster/pool_lists.h changes, and a name that the operator has listed is left to
 * them. PgBouncer stops reading a file at its first error, so a name that it could not read is left out. Names are
 * bytes in any encoding. The caller frees the results. */
#ifndef AGENT_POOL_LISTS_H
#define AGENT_POOL_LISTS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

bool role_is_listable(const char *name);
bool database_is_listable(const char *name);

/* @roles has the verifier of each role that can log in, or "" if it must not do so through PgBouncer. */
char *user_list_merge(const char *text, json_t *roles, int64_t now_s);

/* A new object with the verifier of each role between the marks that is not barred. */
json_t *user_list_read(const char *text);

/* When the first role that has left the catalog is due to leave @text too; INT64_MAX if there is none. */
int64_t user_list_next_expiry(const char *text);

/* Gives each line of @name outside the marks this @verifier. NULL: there is none. */
char *user_list_replace(const char *text, const char *name, const char *verifier);

/* The keys of @databases each get a write pool and a read pool, unless @text or @settings, which is pgbouncer.ini, has
 * an entry of that name. They lead where the present entries do: routing is the hook's. NULL: there is none.
 * `*` serves those that cannot be listed. The values are "OID OWNER", and decide whether NAME_ro is a read pool or the
 * database of that name. */
char *database_list_merge(const char *text, json_t *databases, const char *settings);

/* A new object of the entries in both: {NAME: {"database": …, "is_on_primary": …, "has_size": …, "is_ours": …}} */
json_t *database_list_read(const char *text, const char *settings);

/* An auth_hba_file with these @lines (pool_rules.h) between its marks. */
char *rule_list_merge(const char *text, const char *lines);

#endif
