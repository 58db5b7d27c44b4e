/* When hooks are started ahead of their event (hooks/prepared.h). That decides nothing, so the core does not know. */
#ifndef STEPS_PREPARATION_H
#define STEPS_PREPARATION_H

#include "controller/act/action/engine.h"

/* Starts this controller's `switch` hooks once a recovery has a likely candidate, and ends what was prepared for an
 * epoch that is over. Call it often, on every controller. */
void preparation_tick(struct executor *executor, const struct core *core);

/* Starts this controller's `pause` hooks for the switchover that has begun. Returns whether they are ready. */
bool preparation_for_pause(struct executor *executor, const struct core *core);

#endif
