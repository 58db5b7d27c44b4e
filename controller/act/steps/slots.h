/* What the commands do to replication slots. Between commands, controller/slots looks after them. */
#ifndef STEPS_SLOTS_H
#define STEPS_SLOTS_H

#include "controller/act/action/action.h"
#include "controller/act/steps/slot_view.h"

/* Drops the slots of all nodes but @keep that nobody uses. */
char *slots_drop_format(const struct record *record, nodeset keep, char *ret_sql, size_t size);

/* Expressions that drop pgregent's slots on a server, or only those for cascading, and end the walsenders that use
 * them. Each is 0 when no such slot is left. */
extern const char slots_of_its_own_sql[];
extern const char cascade_slots_sql[];

/* The node has WAL up to result.position that the source has lost. Fails the action. */
void refuse_loser(struct action *action);

/* If the node's slot on the source is held, wait for the agent's verdict, and fail unless it opens the slot (R18). */
void run_await_comparison(struct action *action, int step);

/* Provide a slot on the source for the node, which is frozen: a walsender of its that is there is a former one.
 * notes->slot is then the value for primary_slot_name. Fails only where R9 needs the slot. */
void run_admit(struct action *action, int step);
/* Announce the reads with which it begins: see action_ask_ahead(). */
void admit_ask_ahead(struct action *action);

/* Before a repair: the node's slot on the primary, which is behind action->look, is open and retains WAL from now on. */
void run_reserve_wal(struct action *action, int step);

/* Make the claimed node's synchronized_standby_slots fit command.rule, where pgregent maintains it. The caller
 * reloads. */
void run_hold_consumers(struct action *action, int step);

/* Before pgregent's slots are dropped for good: take them out of the claimed node's settings. The caller reloads. */
void run_forget_slots(struct action *action, int step);

#endif
