/* From an operator's target to the backup and the timeline that lead there. It changes nothing. */
#ifndef BACKUP_PLAN_H
#define BACKUP_PLAN_H

#include "agent/backup/survey.h"

#define NAME_PREFIX "name:"

enum target_kind { TARGET_LATEST, TARGET_TIME, TARGET_LSN, TARGET_NAME };

struct plan {
    struct survey survey; /* It follows the target's timeline. */
    enum target_kind kind;
    char value[TEXT_SIZE]; /* For PostgreSQL's recovery_target_*. */
    int64_t time_ms;
    uint64_t lsn;
    int64_t until_ms; /* When the last segment that recovery can reach was archived. */
    const struct backup *backup;
};

/* Sets the kind, the value and the time or LSN from the argument "to", or refuses it. */
void plan_read_target(struct job *job, struct plan *plan);

/* Reads the arguments "to", and optionally "backup", "timeline" and "marked_ms", up to which the archive is known to be
 * complete. Refuses what cannot be restored, with the cause. */
void plan_restore(struct job *job, struct plan *ret_plan);

/* As arguments that give the same plan, with the backup's size and the system identifier. */
json_t *plan_encode(const struct plan *plan);

#endif
