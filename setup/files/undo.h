/* The text of configuration files without what pgregent has added. Lines that an operator has added or changed stay,
 * also inside pgregent's blocks. Undoing twice changes nothing more. */
#ifndef SETUP_FILES_UNDO_H
#define SETUP_FILES_UNDO_H

#include <jansson.h>
#include <stdbool.h>

/* postgresql.conf. @written: the settings that were put into the block; NULL if unknown. Those that need a restart
 * stay, and on a copy of the primary also the cluster's own. */
const char *undo_settings(const char *text, const json_t *written, bool is_copy);

/* postgresql.conf with the lines of @parameters, the text of the declared file, where it included that. */
const char *undo_declared_settings(const char *text, const char *parameters);

/* pg_hba.conf or pg_ident.conf, in which the declared rules have become the operator's. */
const char *undo_declared_rules(const char *text);

/* postgresql.auto.conf. */
const char *undo_auto_settings(const char *text, bool drops_upstream, bool drops_standby_names);

/* The last value of @name in either file, without quotes; "" if it has none. */
const char *setting_find(const char *text, const char *name);

/* pg_hba.conf. @networks: those of the lines for clients; "" if unknown. */
const char *undo_rules(const char *text, const char *networks);

/* Is there a `host all all` line for @network? */
bool rules_admit(const char *text, const char *network);

/* PgBouncer's auth_file. The roles that the agent has listed stay only if @keeps_roles. */
const char *undo_users(const char *text, bool keeps_roles);

/* The settings in the block of pgbouncer.ini, with their values in force, but without pgregent's users. With
 * @only_edits, only those that pgregent has not set to that value. */
json_t *undo_pooler_settings(const char *ini, bool only_edits);

/* Gives the keys in @section these values, in their place or else below its heading. */
const char *ini_assign(const char *text, const char *section, json_t *values);

#endif
