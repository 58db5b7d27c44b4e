/* A verb of a node's agent (cluster/agent_protocol.h), as a job or a part of one. */
#ifndef RUNNER_CALL_H
#define RUNNER_CALL_H

#include "controller/act/action/action.h"
#include "controller/reconcilers/runner/job.h"

/* For the job's next run_agent_call(). Takes over the reference to @arguments. */
void job_prepare_call(struct job *job, const char *verb, json_t *arguments);

/* Leaves the agent's answer in job.result. ERR_REFUSED: repeating it does not help. */
void run_agent_call(struct action *action, int step);

#endif
