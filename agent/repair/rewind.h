/* The verb `rejoin`: makes the node a standby of the primary, with pg_rewind if it has diverged. A refusal makes
 * the controller ask for a clone. */
#ifndef AGENT_REWIND_H
#define AGENT_REWIND_H

#include "agent/worker/job.h"

void verb_rejoin(struct job *job);

#endif
