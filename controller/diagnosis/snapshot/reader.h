/* Reads a snapshot of the action's node over action->look: its files as they are now, reloaded or not. */
#ifndef SNAPSHOT_READER_H
#define SNAPSHOT_READER_H

#include "controller/act/action/action.h"
#include "controller/diagnosis/snapshot/snapshot.h"

/* Both replace action->snapshot. The first leaves out the access rules. */
void run_read_parameters(struct action *action, int step);
void run_read_snapshot(struct action *action, int step);

/* Moves action->snapshot to the caller, who has to clear it. */
struct snapshot reader_take_snapshot(struct action *action);
void reader_free(struct action *action);

#endif
