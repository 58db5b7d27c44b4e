/* The leader has the steps of a recovery run by a controller that is much nearer to the server: a step then costs one
 * round trip instead of one for each statement.
 *
 * The command stays in the leader's queue, so it waits and is superseded like any other. If the delegate is silent,
 * loses the server or fails, the leader runs the command itself. Its claim first ends the delegate's session (R8). */
#ifndef EXECUTOR_DELEGATION_H
#define EXECUTOR_DELEGATION_H

#include "controller/act/action/action.h"
#include "controller/act/executor/distances.h"
#include "controller/act/executor/grant.h"

struct delegation {
    struct executor *executor;
    struct grant_link link;
    struct appointment *appointments; /* Owned; one for each node. */
    uint64_t serial;
};

void delegation_start(struct delegation *delegation, struct executor *executor, struct grant_link link);

/* Frees what is known of @cluster. Also safe on a zeroed @delegation, and after the executor has closed. */
void delegation_forget(struct delegation *delegation, const char *cluster);

/* For every observation, also on a follower, which may lead next. @controller_id may be DISTANCE_OWN. */
void delegation_observe(struct delegation *delegation, const struct core *core, uint32_t controller_id,
                        const struct observation *observation);

/* With every tick: has the delegates keep their sessions ready. */
void delegation_tick(struct delegation *delegation, const struct core *core);

void delegation_take(struct delegation *delegation, uint32_t from_id, const struct grant_message *message);

/* For the executor: the routine of a command that grant_allows(), and the end of any action. */
void run_delegated(struct action *action, int step);
void delegation_cancel(struct action *action);

#endif
