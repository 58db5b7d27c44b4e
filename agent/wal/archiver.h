/* Keeps a stop of the server from cutting its archiver off in the middle of a file.
 *
 * An immediate shutdown kills archive_command, and so does systemd once the postmaster has gone. Half a file in the
 * archive stops a recovery, and makes `test ! -f` fail for ever. So the archiver is *held* first: after SIGTERM it
 * finishes its file and begins no other. A file whose command has to be killed all the same is *suspect*, until an
 * operator deletes its copy in STATE_DIR/suspect. */
#ifndef AGENT_ARCHIVER_H
#define AGENT_ARCHIVER_H

#include <sys/types.h>

#include "agent/worker/job.h"
#include "cluster/agent_messages.h"

enum {
    ARCHIVER_PATIENCE_MS = 40000, /* For one file. */
    ARCHIVER_FILE_SIZE = 48,
};

/* Is @title, a /proc/PID/cmdline, the archiver's? @ret_file is what it is archiving, or "". */
bool archiver_parse_title(const char *title, char ret_file[ARCHIVER_FILE_SIZE]);

/* Has it look for work now, instead of within a minute. */
void archiver_wake(const char *data);

/* Holds it. Returns its pid if it is in the middle of a file, else 0. */
pid_t archiver_hold(const char *data);

/* Holds it, and waits for its file. False: that takes longer than @limit_ms, or its command hangs. */
bool archiver_await(const struct agent_config *config, const char *data, uint64_t limit_ms);

/* Records the file that it is archiving as suspect. Returns its pid, which leads the process group of its command,
 * and the file, which is empty if no part of it can be left; 0 if it is idle. */
pid_t archiver_suspect(const struct agent_config *config, const char *data,
                       char ret_file[ARCHIVER_FILE_SIZE]);

/* For the answer to `status`, which is all zeroes before. */
void archiver_describe_suspects(const struct agent_config *config, struct suspect_status *ret_status);

/* Before clients are held for a switchover or restart: holds it, and waits for half of the timeout. With
 * "waits" in the result, asking again is worthwhile. */
void verb_hold_archiver(struct job *job);

/* Lets the archiver go on if no stop has followed that verb. */
void archiver_tick(const struct agent_config *config);

#endif
