/* Writes the lines of the admitted hosts (cluster/admission.h) to pg_hba.conf, and reloads the server. */
#ifndef AGENT_ADMIT_H
#define AGENT_ADMIT_H

#include "agent/worker/job.h"

/* For the agent itself. Its arguments are {"hosts": LIST}, and its result is {"path": that of pg_hba.conf}. */
#define VERB_ADMIT "admit"

void verb_admit(struct job *job);

#endif
