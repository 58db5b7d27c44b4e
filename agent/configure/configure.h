/* The verb `configure`, which cluster/agent_protocol.h describes. */
#ifndef AGENT_CONFIGURE_H
#define AGENT_CONFIGURE_H

#include "agent/worker/job.h"

/* Is the request one that changes nothing, and so needs no lock? */
bool configure_only_reads(const struct job *job);

void verb_configure(struct job *job);

#endif
