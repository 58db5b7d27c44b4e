/* Guards the direct route: passes the decision's orders to barrier.h. */
#ifndef AGENT_DIRECT_H
#define AGENT_DIRECT_H

#include "agent/routing/decision.h"

void direct_obey(const struct agent_config *config, const struct decision *decision);

/* Does this host have a barrier? The decision then needs samples, and the reports of the other agents. */
bool direct_is_guarded(void);

void direct_describe(struct barrier_status *ret_status);
void direct_hear_leader(const struct leader_orders *orders);

/* @host belongs to the cluster, so its connections are never refused. Only an IP address counts. */
void direct_admit_host(const char *host);

#endif
