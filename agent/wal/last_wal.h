/* Sends a stopping primary's last WAL to its standbys, so that the shutdown can do without its checkpoint.
 *
 * A fast shutdown ends all sessions and workers, and begins its checkpoint when the last of them has exited. Walsenders
 * live on until then. So an idle session of our own, the *anchor*, is suspended to hold the shutdown at that point, and
 * a walsender of our own flushes the WAL and watches the standbys. An immediate shutdown then loses no commit, not even
 * an asynchronous one. It also writes no WAL, so the server can follow the new primary after crash recovery, without
 * a rewind. */
#ifndef AGENT_LAST_WAL_H
#define AGENT_LAST_WAL_H

#include <libpq-fe.h>

#include "agent/worker/job.h"

struct last_wal {
    PGconn *anchor;
    PGconn *walsender;
};

/* Logs in while the server still runs. False: this server needs its shutdown checkpoint, and the job has said why. */
bool last_wal_open(struct job *job, struct last_wal *ret_last);

/* Begins a fast shutdown, and holds it before its checkpoint. */
void last_wal_hold_shutdown(const struct job *job, const struct last_wal *last, pid_t postmaster);

/* True: nothing can commit any more, and a synchronous standby has flushed all WAL, or every standby if replication
 * @is_asynchronous. Otherwise the job has said why. Waits until clock_now_ms() reaches @end_ms. */
bool last_wal_send(struct job *job, const struct last_wal *last, bool is_asynchronous, uint64_t end_ms);

/* Lets the shutdown go on. */
void last_wal_close(struct last_wal *last);

/* Before a switchover. The result has "possible": `demote` could skip the checkpoint now. */
void verb_can_skip_checkpoint(struct job *job);

#endif
