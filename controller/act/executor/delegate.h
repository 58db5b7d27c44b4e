/* A follower runs steps of a recovery for a leader that is far from the server (delegation.h).
 *
 * It opens its session beforehand, under the leader's term, and a grant is valid for that session alone. So whatever
 * claims the node after a grant ends it for good, however late the delegate is (R8). */
#ifndef EXECUTOR_DELEGATE_H
#define EXECUTOR_DELEGATE_H

#include "controller/act/action/action.h"
#include "controller/act/executor/grant.h"

struct delegate {
    /* Set by the owner, who leaves the rest zero. */
    struct executor *executor;
    struct grant_link link;

    uint32_t leader_id; /* 0: none is known, or this controller leads. */
    uint64_t term;
};

/* Ends what was begun for a former leader. Call it before this controller acts as the leader itself. */
void delegate_note_leader(struct delegate *delegate, uint32_t leader_id, uint64_t term);

void delegate_take(struct delegate *delegate, const struct core *core, uint32_t from_id,
                   const struct grant_message *message);

/* With every tick: reports progress, and closes the sessions that the leader no longer asks for. */
void delegate_tick(struct delegate *delegate);

/* Whenever the record may have changed. FOLLOW reads from the new primary wherever it runs. A controller that may run
 * it and has no claim on the candidate logs in there during the promotion. */
void delegate_prepare_source(struct executor *executor, const struct core *core);

#endif
