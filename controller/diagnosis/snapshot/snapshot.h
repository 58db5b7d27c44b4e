/* How one server is configured. The checks, drift, restarts and declared settings all judge by this, so they agree on
 * what a file means. Pure. It holds secrets.
 *
 * Names are in lower case, a text is "" where the column is null, and results borrow from the snapshot. */
#ifndef SNAPSHOT_SNAPSHOT_H
#define SNAPSHOT_SNAPSHOT_H

#include "base/text.h"
#include "controller/diagnosis/snapshot/rules.h"

/* A row of pg_file_settings. */
struct file_line {
    const char *name, *value, *file, *number, *error;
    bool is_applied;
};

/* A row of pg_settings, as the reader's session has it. */
struct parameter_row {
    const char *name, *type, *unit, *context, *boot_value, *setting, *source;
    bool is_pending; /* It waits for a restart. */
    bool may_alter;  /* It needs a restart, and the controllers' role may use ALTER SYSTEM on it. */
    /* Filled in when it is added: what a reload or restart would make it, normalized (value.h). PostgreSQL ignores an
     * invalid value, and all of the files if they have a syntax error; this is then what it runs with. */
    const char *configured;
};

/* All zeroes is an empty one. */
struct snapshot {
    size_t n_lines, n_rows;
    struct file_line *lines; /* In the order of the files. */
    struct parameter_row *rows;
    struct names texts; /* Those of both lists. */
    bool has_applied_line;

    struct access_rules rules[FILE_NR];
    bool may_read[FILE_NR];
    char unread[FILE_NR][PHRASE_SIZE]; /* Why the rules of that file are not known; else empty. */
    char hba_fault[PHRASE_SIZE];       /* Why a start might fail on pg_hba.conf; else empty. */
    char hba_fault_line[16];
};

/* All lines come before the first parameter. */
void snapshot_add_line(struct snapshot *snapshot, struct file_line line);
void snapshot_add_parameter(struct snapshot *snapshot, struct parameter_row row);
void snapshot_clear(struct snapshot *snapshot);

struct parameter_row snapshot_row(const struct snapshot *snapshot, const char *name);
/* The line that wins. Its file is "" if there is none. */
struct file_line snapshot_line(const struct snapshot *snapshot, const char *name);
/* The one that would win after ALTER SYSTEM RESET. */
struct file_line snapshot_base_line(const struct snapshot *snapshot, const char *name);
/* Do the files or the command line set it, or did they at the last reload? */
bool snapshot_sets(const struct snapshot *snapshot, const char *name);
bool line_is_from_alter_system(struct file_line line);

/* What the command line, else @line, else the default gives a parameter, as it is spelled there. */
const char *row_value_with(struct parameter_row row, struct file_line line);

/* For integers without a unit. 0 if the server has no such parameter. */
long snapshot_running_number(const struct snapshot *snapshot, const char *name);
long snapshot_configured_number(const struct snapshot *snapshot, const char *name);

/* The parameters that a restart would change, comma-separated. */
char *snapshot_list_pending(const struct snapshot *snapshot, char *ret_text, size_t size);
/* The first error in the files, with its place; "" if there is none. */
char *snapshot_find_error(const struct snapshot *snapshot, char *ret_text, size_t size);

#endif
