/* The state of a restore (backups/restore.c), as RESTORE_MEMO has it. */
#ifndef RECONCILERS_RESTORE_STATE_H
#define RECONCILERS_RESTORE_STATE_H

#include "base/fields.h"
#include "cluster/spec.h"

enum restore_step {
    RESTORING_NONE,
    RESTORING_COPYING,
    RESTORING_READY,
    RESTORING_STOPPING,
    RESTORING_INSTALLING,
    RESTORING_PROMOTING,
    RESTORING_FINISHED,
    RESTORING_UNDOING,
    RESTORING_FAILED,
};
extern const char *const restore_step_names[];

/* An agent's answer to the action `plan` (agent/backup/plan.h). */
struct restore_plan {
    char to[TEXT_SIZE + 16], backup[TEXT_SIZE], system_identifier[24];
    uint32_t timeline, present; /* Of the target, and the newest of the cluster that wrote the archive. */
    uint64_t end_lsn, size_bytes, wal_bytes;
    int64_t until_ms;
    json_t *era; /* agent/backup/eras.h */
};

/* The result of the task that makes the first copy. */
struct restore_copy {
    uint32_t timeline;
    json_t *last_commit, *dropped_databases, *prepared_transactions; /* Only shown. */
    json_t *fork;                                                    /* For the followers' agents. */
};

/* Its JSON members are borrowed from the memo. */
struct restore_state {
    uint64_t serial;
    uint64_t id, first_id; /* Of the copy's task, and of its first copy, which the API shows. */
    enum restore_step step;
    bool is_under_way, is_replacing; /* These follow from the step and the options. */

    char operator_name[TEXT_SIZE], node[NAME_SIZE];
    int64_t time_ms;
    bool beside, in_place, staging, confirmed;
    json_t *repository, *source, *shown; /* As in BACKUPS_MEMO. */
    uint64_t marked_ms;                  /* Up to when the archive was complete at the start. */
    struct restore_plan plan;

    unsigned n_followers; /* The other nodes that make a copy. */
    char followers[NODES_MAX][NAME_SIZE];
    bool has_copy;
    struct restore_copy copy;
    int64_t ready_ms; /* Since when the followers are waited for. */

    uint32_t epoch;           /* The record's, when the copy began and then when the cluster was stopped. */
    uint32_t former_timeline; /* The one that the cluster has left, if the backup is its own, */
    uint64_t former_end;      /* and where its commits end. */
    json_t *problem;          /* Why it failed. */
};

extern const struct schema restore_state_schema, restore_plan_schema, restore_copy_schema;

/* All zeroes if @memo is NULL. */
struct restore_state restore_state_read(const json_t *memo);

#endif
