/* The snapshots of a cluster's nodes, and their parameters as drift compares and shows them. Pure. */
#ifndef DRIFT_PARAMETERS_H
#define DRIFT_PARAMETERS_H

#include "controller/core/record.h"
#include "controller/diagnosis/snapshot/snapshot.h"

/* All nodes of a cluster at one time. */
struct cluster_snapshot {
    const struct record *record;
    const json_t *declaration;
    struct snapshot nodes[NODES_MAX];
    bool is_read[NODES_MAX];
    char failures[NODES_MAX][PHRASE_SIZE]; /* Why not; empty if it was not asked. */
};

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
