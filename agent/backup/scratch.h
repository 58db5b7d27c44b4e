/* A server beside the node's own, which holds a restored backup (agent/worker/aside.h). A test restore, `restore --beside`
 * and a restore of the cluster all begin with one.
 *
 * It is promoted at its target, because a paused recovery keeps the locks of transactions that were open there, such as
 * that of the DROP TABLE. Its archive_command is empty, so its timeline reaches the archive only if it is installed. */
#ifndef BACKUP_SCRATCH_H
#define BACKUP_SCRATCH_H

#include "agent/backup/plan.h"

enum scratch_use { SCRATCH_PROOF, SCRATCH_BESIDE, SCRATCH_RESTORE };

/* With archive_mode on, PostgreSQL notes what it would have to archive. */
#define SCRATCH_SETTINGS "archive_mode = on\narchive_command = ''\n"

struct scratch {
    enum scratch_use use;
    char home[PATH_MAX]; /* Has the data directory, the log, and the file `ready` once it is complete. */
    char data[PATH_MAX];
    struct names disks; /* A directory on each disk that it fills. */
    uint64_t looked_ms;
    bool is_short; /* One of them is nearly full. */
};

void scratch_locate(struct job *job, enum scratch_use use, struct scratch *ret_scratch);
void scratch_remove(struct job *job, const struct scratch *scratch);

/* Refuses unless @size_bytes fit on the node's disks, and leave room for its own server. */
void scratch_require_room(struct job *job, struct scratch *scratch, uint64_t size_bytes);
/* For program.should_stop. */
bool scratch_is_short(struct scratch *scratch);
_Noreturn void scratch_refuse_for_room(struct job *job, const struct scratch *scratch);

/* The options of `pgbackrest restore` that keep the backup's tablespaces apart from the node's. */
void scratch_map_tablespaces(struct job *job, struct scratch *scratch, const struct plan *plan,
                             struct names *options);

/* Replaces it by the plan's backup. */
void scratch_fill(struct job *job, struct scratch *scratch, const struct plan *plan);

/* Starts the server unless it runs. The result has its "postmaster", "socket_dir" and "port". */
json_t *scratch_start(struct job *job, const struct scratch *scratch);
void scratch_stop(struct job *job, const struct scratch *scratch);

/* --- replay.c: recovers to the target. The result has the new "timeline" and, if it replayed any, the "last_commit". */
json_t *replay_to_target(struct job *job, struct scratch *scratch, const struct plan *plan);

/* --- roles.c: gives pgregent's roles in the running server the passwords of today, and creates them if necessary. */
void roles_renew(struct job *job, const json_t *server);

#endif
