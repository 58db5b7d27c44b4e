/* The verb `configure` of a node's agent (cluster/agent_protocol.h), as a part of a job. */
#ifndef RESTART_CONFIGURE_H
#define RESTART_CONFIGURE_H

#include "controller/reconcilers/restart/job.h"
#include "controller/reconcilers/runner/call.h"

enum { CONFIGURE_DEADLINE_MS = 30000 };

/* Sets the arguments for the job's next run_agent_call(), and takes over the reference. */
void configure_prepare(struct job *job, json_t *arguments);

/* Does the member "settings" of an agent's answer say that @version failed there, by its own fault? */
bool configure_blames(const json_t *settings, int64_t version);

#endif
