/* The declared settings of this node in PostgreSQL's files. @settings is a result of declaration_for_node(). Each text
 * that is returned is the caller's to free.
 *
 * pg_hba.conf has the rules for both roles. Only the first byte of a line says whether it is in force:
 *
 *      host all report all reject # pgregent: only on primary
 *     #host all app all reject # pgregent: only on standbys */
#ifndef AGENT_DECLARED_H
#define AGENT_DECLARED_H

#include <jansson.h>

#include "agent/config.h"
#include "agent/files.h"
#include "cluster/declaration.h"
#include "cluster/declared_files.h"

/* Base backups and rewinds skip names with this prefix. */
#define DECLARED_TEMPORARY "pgsql_tmp.pgregent."

enum declared_file { DECLARED_CONFIG, DECLARED_HBA, DECLARED_IDENT, DECLARED_NR };

extern const char *const declared_sections[DECLARED_NR]; /* The members of @settings. */

struct declared_paths {
    char of[DECLARED_NR][PATH_MAX]; /* postgresql.conf, pg_hba.conf, pg_ident.conf */
};

char *declared_find_config(const struct agent_config *config, char ret_path[PATH_MAX]);

/* The file @name in the directory of @path. */
char *path_beside(const char *path, const char *name, char ret_path[PATH_MAX]);

/* What stands between the marks of the block in @text; "" if it has none. */
char *declared_block_get(const char *text);

/* @text with @content as its block, or without one if that is "". The block of parameters comes last, so that it
 * overrides the others. One of rules comes first, after pgregent's own. */
char *declared_block_put(const char *text, const char *content, bool is_last);

/* The text of DECLARED_FILE, or the content of a block of rules. With ON_ANY, the rules for both roles are in force. */
char *declared_format(const json_t *settings, enum declared_file file, enum rule_role role);

/* Puts the rules for @role in force, in the text of a whole pg_hba.conf. Returns whether that has changed it. */
bool declared_select(char *text, enum rule_role role);

/* The settings that the files have, whoever wrote them. */
json_t *declared_read(const struct declared_paths *paths);
bool declared_is_written(const struct declared_paths *paths, const json_t *settings);

/* The server can start after each step. False: see errno. */
bool declared_write(const struct declared_paths *paths, const json_t *settings, enum declared_file file,
                    enum rule_role role);

/* Durably, through a symbolic link, and only if the text differs. False: see errno. */
bool declared_replace(const char *path, const char *text);

/* The last value of each parameter in one file. */
json_t *parameters_read(const char *path);

/* The same for the postgresql.auto.conf in @data, without what the controllers have set. */
json_t *parameters_read_altered(const char *data);
bool parameter_is_controllers(const char *name, const char *value);

#endif
