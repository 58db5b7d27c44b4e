/* Keeps the archiver from being in the middle of a file when its server stops. No proof rests on it. */
#ifndef STEPS_ARCHIVER_H
#define STEPS_ARCHIVER_H

#include "controller/act/action/action.h"

/* A held archiver leaves the last segments to the next primary. That needs a wal_keep_size of so many. */
enum { HOLD_KEEP_SEGMENTS = 4 };

/* Has the node's agent hold the archiver (agent/wal/archiver.h), and waits for its file. Needs action->look. Never fails for
 * the agent: `demote` then waits for the file. If no stop follows, the agent lets the archiver go on. */
void run_hold_archiver(struct action *action, int step);

#endif
