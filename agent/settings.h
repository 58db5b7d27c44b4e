/* PostgreSQL's configuration files, read and written without a running server. */
#ifndef AGENT_SETTINGS_H
#define AGENT_SETTINGS_H

#include <stdio.h>

#include "agent/files.h"
#include "base/setting.h"
#include "cluster/stamp.h"

#define AUTO_CONF "postgresql.auto.conf"

/* Values of synchronous_standby_names that no standby satisfies. */
#define NAMES_FENCED "ANY 1 (pgregent_fenced)"
#define NAMES_NOBODY "ANY 1 (pgregent_none)"

/* In session_preload_libraries of a node that a controller has fenced. It does not exist. */
#define FENCE_LIBRARY "pgregent_fenced"

/* The line that setting_parse() reads. */
void setting_write(FILE *out, const char *name, const char *value);

/* The last value of @name in the file @path; "" if it has none. */
char *settings_find(const char *path, const char *name, char ret_value[SETTING_VALUE_SIZE]);

/* The stamp in @directory's postgresql.auto.conf; all empty if it has none. */
struct stamp settings_read_stamp(const char *directory);

/* A list of edits ends with a NULL name. */
struct setting_edit {
    const char *name;
    const char *value;   /* NULL removes the setting. */
    const char *only_if; /* Not NULL: only lines with this value are removed. */
};

/* Writes @from with @edits to @to, atomically and durably. The two may be the same, and @from may be missing.
 * False: see errno. */
bool settings_edit(const char *from, const char *to, const struct setting_edit *edits);

/* How many standbys a commit waits for under this synchronous_standby_names. */
unsigned settings_count_acks(const char *names);

#endif
