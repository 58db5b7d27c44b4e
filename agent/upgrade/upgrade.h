/* The node's part in a major upgrade (cluster/upgrade.h). */
#ifndef UPGRADE_UPGRADE_H
#define UPGRADE_UPGRADE_H

#include "agent/worker/job.h"

/* The clients of PgBouncer are held while this file is fresh. The agent touches it while a leader has the cluster paused. */
#define HOLD_PATH(config) TEXT("%s/upgrade-hold", (config)->run_dir)

/* It takes its locks itself: a failover must not wait for the checks. */
void verb_upgrade(struct job *job);

/* Before any verb that changes the node, and again with the lock. Fails the job while the host is on another release than
 * the cluster or the job. */
void upgrade_admit(struct job *job);

/* The controllers take every standby of an upgraded cluster for one that needs a clone (R17). This moves the host to the
 * new release, and returns true if its linked server runs, so that nothing is left to do. */
bool upgrade_serves_clone(struct job *job);

#endif
