/* From an operator's target to the backup, the timeline and the record that lead there. It changes nothing. */
#ifndef BACKUP_PLAN_H
#define BACKUP_PLAN_H

#include "agent/backup/eras.h"

#define NAME_PREFIX "name:"

enum target_kind { TARGET_LATEST, TARGET_TIME, TARGET_LSN, TARGET_NAME };

struct plan {
    struct eras eras;
    struct survey survey; /* Of the target's era. It follows the target's timeline. */
    struct survey home;   /* Of the era that a restored cluster would archive to. Only its top is read. */
    enum target_kind kind;
    char value[TEXT_SIZE]; /* For PostgreSQL's recovery_target_*. */
    int64_t time_ms;
    uint64_t lsn;
    uint64_t end;     /* Of the WAL that recovery can reach. */
    int64_t until_ms; /* When its last segment was archived. */
    const struct backup *backup;
};

/* Sets the kind, the value and the time or LSN from the argument "to", or refuses it. */
void plan_read_target(struct job *job, struct plan *plan);

/* Reads the arguments "to", and optionally "era", "backup", "timeline", "end_lsn" and "marked_ms", up to which the archive is
 * known to be complete. Refuses what cannot be restored, with the cause. For the action "plan", which the operator waits
 * for, it lists only both ends of a long stretch of WAL. */
void plan_restore(struct job *job, struct plan *ret_plan);

/* Reads the WAL at the target, and returns the parameter that stops recovery there, as NAME=VALUE. Without "=", the value is
 * that of the plan. Refuses likewise. */
char *plan_find_stop(struct job *job, struct plan *plan, char ret_setting[PHRASE_SIZE]);

/* The repository in the branch that has the plan's backup. */
struct repository plan_locate_backup(const struct plan *plan);

/* The hint to restore all that precedes @lsn, or with 0 all that is archived. */
const char *plan_suggest(const struct plan *plan, uint64_t lsn, char ret_hint[PHRASE_SIZE]);

/* Tells the leader of a damaged "backup" or "segment", unless that is of a past era. Its own may have the same name. */
void plan_note_damage(const struct plan *plan, const char *kind, const char *name);

/* These fail the job, and tell the leader. The gap is at the plan's end. */
_Noreturn void plan_refuse_gap(struct job *job, const struct plan *plan);
_Noreturn void plan_refuse_damage(struct job *job, const struct plan *plan, uint64_t lsn, const char *detail);

/* As arguments that give the same plan, with the backup's size and the system identifier. */
json_t *plan_encode(const struct plan *plan);

#endif
