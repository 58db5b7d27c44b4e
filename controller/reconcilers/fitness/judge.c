#include "controller/reconcilers/fitness/judge.h"

#include <stdio.h>

enum {
    SOUND_MS = 1000,   /* An impaired standby has to get well below FREEZE_QUICK_MS. */
    CONFIRM_MS = 3000, /* On top of the 2 s that replay takes to be called behind. */
    /* Probation doubles with each relapse, so a standby that lags every minute stays out. */
    PROBATION_MS = 10000,
    PROBATION_MOST_MS = 160000,
    RELAPSE_MS = 300000,
};

static void turn(struct judge *judge, uint64_t now_ms)
{
    const bool is_relapse = judge->returned_ms != 0 && now_ms - judge->returned_ms < RELAPSE_MS;
    judge->is_impaired = !judge->is_impaired;
    judge->turning_since_ms = 0;
    if (!judge->is_impaired) {
        judge->returned_ms = now_ms;
    } else if (!is_relapse) {
        judge->probation_ms = PROBATION_MS;
    } else if (judge->probation_ms < PROBATION_MOST_MS) {
        judge->probation_ms *= 2;
    }
}

void judge_standby(struct judge *judge, const struct evidence *evidence, uint64_t now_ms,
                   struct fitness *ret_fitness)
{
    const struct replay_outlook *replay = &evidence->replay;
    const bool cannot_freeze = evidence->failure != NULL || replay->state == REPLAY_STALLED;
    /* A freeze soon ends a session, which costs less than moving the primary to another site. */
    const bool is_held = replay->state == REPLAY_HELD && !(evidence->is_local && replay->is_held_by_session);
    const bool is_bad =
        cannot_freeze || is_held || replay->ms > (judge->is_impaired ? SOUND_MS : FREEZE_QUICK_MS);
    const bool would_join_set = !evidence->is_synchronous && !evidence->is_local;
    if (judge->is_impaired && !is_bad && !would_join_set) {
        /* A probation only serves to keep the synchronous set from flapping. */
        judge->is_impaired = false;
    }
    if (is_bad == judge->is_impaired) {
        judge->turning_since_ms = 0;
    } else if (judge->turning_since_ms == 0) {
        judge->turning_since_ms = now_ms;
    }
    /* A failure was confirmed by whoever found it, and nothing is gained by letting a slow standby in first. */
    const bool is_urgent = evidence->failure != NULL || would_join_set;
    const uint64_t patience_ms = judge->is_impaired ? judge->probation_ms : is_urgent ? 0 : CONFIRM_MS;
    if (is_bad != judge->is_impaired && now_ms - judge->turning_since_ms >= patience_ms) {
        turn(judge, now_ms);
    }
    *ret_fitness = (struct fitness){.is_impaired = judge->is_impaired,
                                    .cannot_freeze = cannot_freeze,
                                    .cannot_lead = evidence->cannot_lead,
                                    .is_replaying = replay->state == REPLAY_BEHIND,
                                    .replay_ms = replay->ms};
    (void)snprintf(ret_fitness->obstacle, sizeof ret_fitness->obstacle, "%s",
                   evidence->failure != NULL ? evidence->failure : replay->obstacle);
}
