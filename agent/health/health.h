/* Collects what the agent knows of its server, the other agents and the leader. */
#ifndef AGENT_HEALTH_H
#define AGENT_HEALTH_H

#include "agent/agent.h"
#include "agent/routing/decision.h"
#include "agent/routing/memory.h"

/* @decide_now is called before health checks are answered. */
void health_open(struct agent *agent, const struct decision *(*decide_now)(void));

/* Every second. @is_guarded: a barrier needs the evidence, even if no health check or PgBouncer does. */
void health_tick(bool is_guarded);

/* False: it may be from before a stall. */
bool health_hear_leader(const struct leader_orders *orders);
bool health_hear_peer(const char *name, const struct peer_report *report);

const struct routing *health_routing(void);
bool health_is_watching(void);  /* Does it sample the server, and listen to the other agents? */
bool health_is_connected(void); /* To the local server, right now. */

/* For every later report to the other agents. The first keeps a reference, and the last two tell them of a change at once. */
void health_share_pools(json_t *pools);
void health_share_lookup(bool is_unused);
void health_share_vip(struct vip_standing standing);
void health_share_opening(uint64_t until_ms);
void health_tell_peers(void);
void health_take_sample(void);
void health_test_logins(bool tests);

/* What the agent has saved, for its other processes. */
void health_read_memory(const struct agent_config *config, struct cluster_memory *ret_memory);

/* Sets routing.is_host_unfit. */
void health_note_host(bool is_unfit);

#endif
