/* What the agent knows of its server, the other agents and the leader. */
#ifndef AGENT_HEALTH_H
#define AGENT_HEALTH_H

#include "agent/agent.h"
#include "agent/health/routing.h"

void health_open(struct agent *agent);

/* Every second. @is_guarded: a barrier needs the evidence, even if no health check or PgBouncer does. */
void health_tick(bool is_guarded);

/* The arguments of a `status` request, and another agent's report. False: it may be from before a stall. */
bool health_hear_controller(const json_t *view);
bool health_hear_peer(const char *name, const json_t *report);

const struct routing *health_routing(void);
uint64_t health_awake_ms(void); /* When the agent started, or last came out of a stall. */
bool health_is_watching(void);  /* Does it sample the server, and listen to the other agents? */
bool health_is_connected(void); /* To the local server, right now. */

/* Adds a member to every later report for the other agents. It keeps a reference. */
void health_share(const char *key, json_t *value);
/* Tells the other agents at once if it has changed. */
void health_share_vip(struct vip_standing standing);
void health_tell_peers(void);
void health_take_sample(void);
/* Takes an extra sample if the server may be about to become the primary, or to stop being it. */
void health_follow_recovery(void);

#endif
