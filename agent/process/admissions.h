/* Keeps pg_hba.conf in line with the hosts that the leader admits (cluster/admission.h). */
#ifndef AGENT_ADMISSIONS_H
#define AGENT_ADMISSIONS_H

#include <jansson.h>

#include "agent/agent.h"

/* The arguments of a `status` request. */
void admissions_hear_controller(struct agent *agent, const json_t *view);

#endif
