/* The parts of the agent's event loop that have no header of their own. Everything that changes the node happens in
 * worker processes (agent/worker/job.h). */
#ifndef AGENT_PARTS_H
#define AGENT_PARTS_H

#include <jansson.h>

#include "agent/agent.h"
#include "agent/postmaster.h"
#include "agent/routing/decision.h"

/* Listens for controllers and for the cluster's other agents. */
int control_open(struct agent *agent, struct error *err);

/* The certificates have changed: every peer has to show its own again. */
void control_disconnect_all(void);

/* Runs the first tick at once. */
void schedule_start(struct agent *agent);

/* The virtual address, whenever vip.yaml names one. For ports.c. */
struct vip_facts vip_look(struct agent *agent);
void vip_obey(const struct decision *decision);

/* Undoes what the restore of another cluster's roles does to pgregent's. Every second. */
void own_roles_tick(const struct agent *agent);

/* Sets the roles to @verifiers, by name, if this is the primary and their passwords are of an earlier generation. */
void own_roles_rotate(int64_t generation, const json_t *verifiers);

/* Adds "roles" and "trouble" to the answer to `passwords` (cluster/passwords.h), on the primary. */
void own_roles_describe(json_t *result);

/* Is this the primary, with another password for the replication role than the host's passfile? */
bool own_roles_are_locked_out(void);

/* Verifies new files that no repair has. Every second. */
void verifier_tick(struct agent *agent);

/* Creates the database postgres on the primary if it was dropped. Every second. */
void own_database_tick(const struct agent *agent);
/* That database is new, and lacks pgregent's privileges. @has_policy: they include POLICY_GRANTS_SQL. */
void own_database_grant(const struct agent *agent, bool has_policy);

/* Opens the slots that are held (cluster/held_slots.h). When the agent starts, and when some have been held. */
void comparison_begin(struct agent *agent);
void comparison_hear_peer(const struct peer_report *report);

/* Has a primary's embargo examined (agent/repository/embargo.h). Every second; the second when a server starts. */
void archive_check_tick(struct agent *agent);
void archive_check_begin(struct agent *agent);

/* Makes the commits of the primary's subscriptions synchronous. Every second. */
void subscriptions_tick(const struct agent *agent);

/* What the data needs from this host. Every second, and with each `status` request. @postmaster NULL: none runs. */
void host_facts_tick(const struct agent *agent);
void host_facts_note_start(const struct agent_config *config);
void host_facts_hear_leader(const struct leader_orders *orders);
void host_facts_describe(const struct postmaster *postmaster, struct host_status *ret_status);

/* Drops the password lookup of release 0.2.0. Every second, and with the reports of the other agents. */
void old_lookup_tick(const struct agent *agent);
void old_lookup_hear_peer(const char *name, const struct peer_report *report);

/* Every second, and with the arguments of each `status` request that is current. */
void restarter_tick(struct agent *agent);
void restarter_hear_leader(struct agent *agent, const struct leader_orders *orders);

/* Rolls settings back without a controller. Every second. */
void trial_watch_tick(struct agent *agent);

void space_start(struct agent *agent);
bool space_is_below(uint64_t bytes); /* For the data or for the WAL. */

/* For the answer to `status`, which is all zeroes before. */
void restarter_describe(struct agent_status *ret_status);
void space_describe(struct disk_status *ret_status);
void vip_describe(struct vip_status *ret_status);

#endif
