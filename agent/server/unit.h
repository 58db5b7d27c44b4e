/* The server's systemd unit, postgres.service in agent.yaml. Without one, these functions do nothing. */
#ifndef AGENT_UNIT_H
#define AGENT_UNIT_H

#include "agent/worker/job.h"

/* Refuses a unit that is known to run another server. True: it is known to run this one. */
bool unit_verify(struct job *job);

/* Warns if `init` or `join` has not been repeated since an upgrade. */
void unit_check_drop_in(struct job *job);

/* Fails the job if polkit would refuse to start or stop the unit. */
void unit_check_permission(struct job *job);

/* Unless somebody else is stopping it, or has (planned_stop.h). */
void unit_stop(struct job *job, bool waits);

/* For the unit's stop commands, which have found @postmaster running: has anybody asked systemd for the stop? True
 * without systemd, and if it does not answer, as in a shutdown. */
bool unit_has_stop_job(const struct agent_config *config, pid_t postmaster);

/* Was the file last written between the unit's last start and its end? */
bool unit_ran_when_written(struct job *job, const char *path);

/* Gives a start by somebody else a moment to end. A stop would cancel it, which fails `systemctl restart` and dpkg. */
void unit_await_start(struct job *job);

/* For a server that is not running. False: the unit failed. */
bool unit_start(struct job *job, bool waits);

/* Has systemd stopped trying? True without a unit. */
bool unit_has_ended(struct job *job);

/* Waits while systemd cleans up after the server. True: it ended by itself, or there is no unit. */
bool unit_has_failed(struct job *job);

/* Was the unit started after @since_ms on the host's monotonic clock, and has failed without ever becoming active?
 * In a container: did the start with the container fail, and has the agent made none since? */
bool unit_failed_to_start(struct job *job, uint64_t since_ms);

/* The directory that a unit's ExecStart, environment or PIDFile names in the output of `systemctl show`. It may
 * hold only the configuration. */
bool unit_find_directory(const char *properties, char ret_directory[PATH_MAX]);

#endif
