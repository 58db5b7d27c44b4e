/* Keeps pg_hba.conf in line with the hosts that the leader admits (cluster/admission.h). */
#ifndef AGENT_ADMISSIONS_H
#define AGENT_ADMISSIONS_H

#include <jansson.h>

#include "agent/agent.h"

/* From the leader's orders. */
void admissions_hear_leader(struct agent *agent, json_t *hosts);

#endif
