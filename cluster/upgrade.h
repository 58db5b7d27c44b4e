/* What the leader and the agents say to each other about a major upgrade (controller/reconcilers/upgrade/steps.c).
 *
 * The verb `upgrade` has the arguments "action", "id", "to" (the new release) and the node's "role". Each host then has two
 * servers, the old and the new one, and its agent manages one of them at a time. After `undo`, an agent refuses every
 * other action of that id, so a late request of a deposed leader changes nothing.
 *
 *   check    Prepares the new server's directories, and refuses what would fail later. The result has "from", "losses",
 *            "warnings", and "wait_limit_ms" if a PgBouncer has one. The primary's also has "rehearsal_ms" and
 *            "return_losses". Both sides say that they "verify", since those of 0.5.0 could damage a standby.
 *   flush    Writes a checkpoint, so that the shutdown is short. It refuses a loss that `check` has not named.
 *   hold     Lets PgBouncer queue all its clients, until their routes are set in a later epoch.
 *   release  Ends that.
 *   stop     On the primary. The result has the "lsn" of its shutdown checkpoint.
 *   convert  The primary runs pg_upgrade, and starts the new server fenced, on a timeline above "timeline". The result has
 *            its "system_identifier". A standby replays up to "lsn", and stops.
 *   link     A standby builds the new server from the primary's bundle (agent/upgrade/bundle.h), and starts it unless it
 *            is kept. The primary writes its own to disk.
 *   tidy     After the clients have resumed. The primary's result has the outdated "extensions", and the
 *            "stranded_extensions" that have no update path. A standby verifies its files.
 *   analyze  On the primary, at any later time. It succeeds once every table has statistics.
 *   undo     Returns to the old server, and starts it. The result has "is_unsound" if its files may have changed. With
 *            "reverts" the cluster has left the new release for the kept standby, and the node is left empty.
 *   revive   Starts the kept standby as a fenced primary, on a timeline above "timeline".
 *   finish   Deletes the server that is no longer in use. */
#ifndef CLUSTER_UPGRADE_H
#define CLUSTER_UPGRADE_H

#define AGENT_UPGRADE "upgrade"

#define UPGRADE_STATE_FILE "upgrade.json" /* In the agent's state_dir. */

#define ROLE_PRIMARY "primary"
#define ROLE_LINKED  "linked"
#define ROLE_KEPT    "kept"   /* It stays on the old release, as the way back. */
#define ROLE_CLONED  "cloned" /* It is delayed, and so lacks the last checkpoint. */

#define REASON_UPGRADE_FAILED     "major_upgrade_failed"
#define REASON_UPGRADE_LOSES      "major_upgrade_loses"
#define REASON_STATISTICS_MISSING "statistics_missing"
#define REASON_UPGRADE_KEPT       "major_upgrade_unfinished"
/* `undo` with "needs_files": those of the old server have changed, so the new one runs again. */
#define REASON_UPGRADE_IRREVERSIBLE "major_upgrade_irreversible"

/* The new data directory is this and the release, inside the old one, if that has a disk to itself. */
#define NESTED_DATA_PREFIX "postgresql-"

#endif
