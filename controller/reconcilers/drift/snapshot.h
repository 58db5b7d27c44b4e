/* How one server is configured. Pure. It holds secrets, and never leaves this directory. */
#ifndef DRIFT_SNAPSHOT_H
#define DRIFT_SNAPSHOT_H

#include "base/text.h"
#include "controller/core/record.h"
#include "controller/reconcilers/drift/rules.h"

/* A row of pg_settings, with the line of pg_file_settings that wins. A column is "" where it is null. */
struct parameter_row {
    const char *name; /* In lower case. */
    const char *type, *unit, *context, *boot_value, *setting, *source;
    const char *file_value, *file;
};

struct snapshot {
    bool is_read;
    char failure[PHRASE_SIZE]; /* Why not; empty if it was not asked. */
    json_t *parameters;        /* By name, apart from those that have their default. */
    struct access_rules rules[FILE_NR];
    char unread[FILE_NR][PHRASE_SIZE]; /* Why the rules of that file are not known; else empty. */
};

/* All nodes of a cluster at one time. */
struct cluster_snapshot {
    const struct record *record;
    const json_t *declaration;
    struct snapshot nodes[NODES_MAX];
};

void snapshot_add_parameter(struct snapshot *snapshot, const struct parameter_row *row);
void snapshot_clear(struct snapshot *snapshot);

/* What one server has of a parameter. The values are normalized; NULL: it is not set, and has no default. */
struct parameter {
    char *running;
    char *configured; /* What a reload or restart would make it. */
    const char *type, *unit;
    const char *origin; /* Of @configured: a file's name or "command line"; "" for the default. */
    bool needs_restart;
    bool is_secret; /* Its values might be, and must not be shown or stored. */
};

/* @other may know the type and the default, where @snapshot does not. The result borrows from both. */
struct parameter parameter_read(const struct snapshot *snapshot, const struct snapshot *other,
                                const char *name);
void parameter_release(struct parameter *parameter);

/* Two normalized values of the parameter @name. Either may be NULL. */
bool values_are_equal(const char *name, const char *a, const char *b);

#endif
