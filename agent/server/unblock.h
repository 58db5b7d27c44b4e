/* Ends what holds up the replay of a standby that the leader is freezing, and that SQL cannot end. */
#ifndef AGENT_UNBLOCK_H
#define AGENT_UNBLOCK_H

#include "agent/worker/job.h"

/* Arguments: "sessions", the pids of the backends to end; "startup", the pid of the startup process, whose
 * restore_command loses its TCP connections; "kill", true if that command is to be killed as well; "clients", true
 * to end all sessions but the WAL senders.
 * It takes no lock and writes nothing, so it works on a full disk. */
void verb_unblock(struct job *job);

#endif
