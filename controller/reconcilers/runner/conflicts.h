/* What has to wait for what: the one table of conflicts between the leader's operations. It reads only stored state and
 * the core, so every leader judges alike.
 *
 * No failover asks here. The core itself refuses a switchover or `forget` during a rolling restart (core/maintenance.c),
 * because that has to hold at the entry's place in the Raft log. */
#ifndef RUNNER_CONFLICTS_H
#define RUNNER_CONFLICTS_H

#include "controller/reconcilers/reconciler.h"

enum intent {
    INTENT_RESTART,      /* Begin a rolling restart. */
    INTENT_RESTART_NODE, /* Take its next step. */
    INTENT_STOP,
    INTENT_START,
    INTENT_PAUSE, /* Or resume. */
    INTENT_CHECK_SETTINGS,
    INTENT_CHANGE_SETTINGS,
    INTENT_REPLACE_ROLLBACK, /* The same, in place of a rollback that is stuck. */
    INTENT_ROTATE_PASSWORDS,
    INTENT_AWAIT_RETURN, /* Count the time towards switchover.return_after. */
    INTENT_RETURN,
    INTENT_SWITCHOVER,
    INTENT_SET_UP_BACKUPS,
    INTENT_BACKUP, /* Or a test restore. */
    INTENT_RESTORE_BESIDE,
    INTENT_RESTORE,
    INTENT_UPGRADE,
    INTENT_REVERT,          /* Return from it to the kept standby. */
    INTENT_DISTURB_UPGRADE, /* Any request that would. */
    INTENT_FORGET,
    INTENT_USE_FORMAT_5, /* For a memo that an earlier release would misread. */
    INTENT_NR
};

/* Returns true if something stands against @intent now, and says the first such thing in @ret_why. */
bool conflicts_find(const struct reconciler_host *host, const struct core *core, enum intent intent,
                    struct kept_problem *ret_why);

#endif
