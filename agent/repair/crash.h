/* Tells a crash from a stop, and starts a server that has crashed. The agent asks for this itself (restarter.c). */
#ifndef AGENT_CRASH_H
#define AGENT_CRASH_H

#include "agent/worker/job.h"

/* Arguments: "crashed", if an earlier run has found that, since a failed start hides the signs; "start".
 * Result: "crashed", and "started" if it tried. */
#define VERB_RESTART_CRASHED "restart-crashed"
void verb_restart_crashed(struct job *job);

/* By pg_control. An immediate shutdown looks the same. */
bool server_ended_abruptly(const char *data);

#endif
