/* An *era* is one release of the cluster in one branch of its repository (cluster/branch.h). Each has an archive and backups of
 * its own, and a restore reads one. The cluster archives to its *home*, and all others are *past*. */
#ifndef BACKUP_ERAS_H
#define BACKUP_ERAS_H

#include "agent/backup/survey.h"

struct branch {
    struct repository repository;
    struct origin origin; /* All zeroes for the first repository. */
    json_t *info;         /* pgBackRest's */
    int64_t last_ms;      /* When it was last written to. */
    bool has_backups;
    bool is_ancestor; /* It is the home's branch, or one that this has come from. */
};

struct eras {
    size_t n;
    struct branch *branches; /* By their start. */
    struct branch *own;      /* The cluster's. NULL: it archives elsewhere. */
    struct branch *home;     /* That, or else the one that a restore would take over, once it is chosen. */
};

/* Reads the branches of the job's repository. */
void eras_read(struct job *job, struct eras *ret_eras);

/* The branch that had the cluster's history at @time_ms; with INT64_MAX, the last. If two clusters have run side by side and
 * neither is this one, @ret_rival is the other, else NULL. Without I/O. */
struct branch *eras_find_branch(const struct eras *eras, int64_t time_ms, struct branch **ret_rival);

/* Opens the era for a restore to @time_ms, or to a target that is no time if that is 0. The arguments "era" and "backup"
 * come first. Refuses if there is a doubt. */
void eras_choose(struct job *job, struct eras *eras, int64_t time_ms, struct survey *ret_survey);

/* With @id 0, the branch's newest release. */
void eras_open(const struct eras *eras, const struct branch *branch, uint32_t id, struct survey *ret_survey);

/* The argument "era" that chooses the same again: {"branch": NAME, "id": …, "home": TEXT, "is_past": …}. */
json_t *eras_encode(const struct eras *eras, const struct survey *survey);

#endif
