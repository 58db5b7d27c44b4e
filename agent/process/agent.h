/* pgregent-agent: what its parts share. One libuv loop serves controllers (control.c) and health checks
 * (health.c), guards PgBouncer (pooler.c) and watches for the end of the server (restarter.c). Everything that changes
 * the node happens in worker processes (job.h). */
#ifndef AGENT_AGENT_H
#define AGENT_AGENT_H

#include <jansson.h>

#include "agent/config.h"
#include "agent/process/routing.h"
#include "agent/process/vip_policy.h"
#include "base/tls.h"

enum { AGENT_TICK_MS = 1000 };

struct agent {
    uv_loop_t *loop;
    struct agent_config config;
    struct tls_context *tls;        /* Mutual. */
    struct tls_context *public_tls; /* For health checks; NULL unless they use TLS. */
};

/* Listens for controllers and for the cluster's other agents. */
int control_open(struct agent *agent, struct error *err);

/* The certificates have changed: every peer has to show its own again. */
void control_disconnect_all(void);

/* Runs the first tick at once. */
void schedule_start(struct agent *agent);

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
/* Takes an extra sample if the server may be about to become the primary, or to stop being it. */
void health_follow_recovery(void);

/* At the start, and after each reload. */
void pooler_configure(struct agent *agent);
enum pooler_service pooler_find_service(void);

/* Keeps the virtual address in its place from now on, whenever vip.yaml names one. */
void vip_start(struct agent *agent);

/* Keeps PgBouncer's users, databases, rules and limits. Every second. */
void pools_tick(const struct agent *agent);

/* Undoes what the restore of another cluster's roles does to pgregent's. Every second. */
void own_roles_tick(const struct agent *agent);

/* Sets the roles to @verifiers, by name, if this is the primary and their passwords are of an earlier generation. */
void own_roles_rotate(int64_t generation, const json_t *verifiers);

/* Adds "roles" and "trouble" to the answer to `passwords` (cluster/passwords.h), on the primary. */
void own_roles_describe(json_t *result);

/* Is this the primary, with another password for the replication role than the host's passfile? */
bool own_roles_are_locked_out(void);

/* Drops the password lookup of release 0.2.0. Every second, and with the reports of the other agents. */
void old_lookup_tick(const struct agent *agent);
void old_lookup_hear_peer(const char *name, const json_t *report);

/* Every second, and with the arguments of each `status` request that is current. */
void restarter_tick(struct agent *agent);
void restarter_hear_controller(struct agent *agent, const json_t *view);

/* Rolls settings back without a controller. Every second. */
void trial_watch_tick(struct agent *agent);

void space_start(struct agent *agent);
bool space_is_below(uint64_t bytes); /* For the data or for the WAL. */

/* For the answer to `status`; NULL if there is nothing to tell. */
json_t *pooler_describe(void);
json_t *pools_describe_findings(void);
json_t *restarter_describe(void);
json_t *restarter_describe_startup(void);
json_t *space_describe(void);
json_t *vip_describe(void);

#endif
