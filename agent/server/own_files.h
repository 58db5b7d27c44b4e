/* The entries of a data directory that belong to the node rather than to the cluster: its configuration, keys
 * and logs. A rewind or clone leaves them where they are, and drops the primary's entries of the same names. */
#ifndef AGENT_OWN_FILES_H
#define AGENT_OWN_FILES_H

#include "agent/files.h"

/* Top-level names in @data, which has no links in it. Some may not exist. @config_file may be NULL. */
void own_files_list(const char *data, const char *config_file, struct names *ret_own);

/* Adds the names in @data through which one of @paths leads. */
void own_files_add(const char *data, const struct names *paths, struct names *own);

/* Is @name one of the entries that hold the cluster's data? */
bool own_files_is_reserved(const char *name);

/* The paths of @config_file and all that it includes, wherever those are. With @has_rules, the same for pg_hba.conf and
 * pg_ident.conf. */
void own_files_list_configuration(const char *data, const char *config_file, bool has_rules,
                                  struct names *ret_paths);

#endif
