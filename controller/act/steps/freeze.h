/* COMMAND_FREEZE: making the position of a standby final (R3), and undoing it. */
#ifndef STEPS_FREEZE_H
#define STEPS_FREEZE_H

#include "controller/act/action/action.h"

/* Is it a copy of this cluster, on a timeline of ours? To be asked before a stamp is written on a standby,
 * because the old one is the evidence (R10). result.position.timeline is what it has received. */
void run_identify(struct action *action, int step);

void run_freeze(struct action *action, int step);

/* After run_freeze(): does it hold what the record says, and no more? */
bool is_as_frozen(const struct action *action);

void want_unfrozen(struct action *action);

/* The rest of it: restore_command, which the role may lack the right to. */
void run_unfreeze_archive(struct action *action, int step);

/* Announce the reads with which run_freeze() begins on a claimed node: see action_ask_ahead(). */
void freeze_ask_ahead(struct action *action);

#endif
