/* Reads and edits the text of PgBouncer's configuration. Included files are not followed. */
#ifndef SETUP_FILES_POOLER_INI_H
#define SETUP_FILES_POOLER_INI_H

#include <jansson.h>
#include <stdbool.h>

#define READ_SUFFIX "_ro"

/* The keys of a section with their values, the last of each, in their order. Lines before a heading count as
 * [databases]. */
json_t *ini_section(const char *text, const char *section);
/* A key of [pgbouncer]. */
const char *ini_setting(const char *text, const char *key, const char *fallback);
bool ini_has_include(const char *text);

/* Sets the keys of @settings in [pgbouncer], takes those of @moved out of [databases], and includes @routes_file.
 * The lines that this replaces stay as comments. NULL: there is no [pgbouncer] section. */
const char *ini_edit(const char *text, json_t *settings, json_t *moved, const char *routes_file);
/* Sets one more key in [pgbouncer], as ini_edit() would have. */
const char *ini_set(const char *text, const char *key, const char *value);
/* Release 0.2.0 included @routes_file at the very end. Moves that to where ini_edit() puts it, unless it was edited. */
const char *ini_advance_routes(const char *text, const char *routes_file);
/* Undoes ini_edit(). */
const char *ini_restore(const char *text);

/* An option of an entry in [databases], without quotes; NULL if it has none. */
const char *entry_option(const char *entry, const char *name);
/* As the pgbouncer hook sees it with PGBOUNCER_READONLY_SUFFIX. */
bool entry_is_read_pool(const char *name, const char *entry);
/* The entry with another host and port. */
const char *entry_reroute(const char *entry, const char *host, int port);

/* The entries to add to @entries: one for each of @databases if there is a `*`, and a read pool for each write pool.
 * Names that are keys of @reserved are left out. */
json_t *pools_missing(json_t *entries, const char *const *databases, json_t *reserved);
const char *pools_format(json_t *entries);

#endif
