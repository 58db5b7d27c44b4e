/* Clears the way for the replay of a standby that is being frozen (R3). No proof rests on it. */
#ifndef STEPS_UNBLOCK_H
#define STEPS_UNBLOCK_H

#include "controller/act/action/action.h"

/* In action->notes. Times are those of uv_now(). */
struct standstill {
    uint64_t lsn;
    uint64_t since_ms;     /* Replay has been at @lsn since then; 0: it was not seen yet. */
    uint64_t escalated_ms; /* The last call of the agent. */
};

/* Resumes replay and ends the ordinary sessions in its way, as few as possible: the others may read on. */
void run_set_free(struct action *action, int step);

bool action_has_agent(const struct action *action);

/* Replay is at @lsn and has more to do. Has it stood still for so long that run_escalate() is due? */
bool replay_needs_agent(struct action *action, uint64_t lsn);

/* Asks the node's agent to end what SQL cannot: a superuser's session, or restore_command. Fails for the agent only at a
 * delegate. */
void run_escalate(struct action *action, int step);

/* Fails with action->error. If that is a full lock table in a recovery, it first has the agent of a standby end its
 * clients, so that the next attempt can succeed. No SQL gets through to tell which of them has the locks. */
void run_free_lock_table(struct action *action, int step);

#endif
