/* Fills new/ in WORK_DIRECTORY with a copy of the primary, while the node's own data stays in place. */
#ifndef AGENT_COPY_H
#define AGENT_COPY_H

#include "agent/data/room.h"
#include "agent/repair/inventory.h"
#include "agent/worker/program.h"

enum copy_outcome {
    COPY_COMPLETE,
    COPY_UNUSABLE, /* Only of a restore or a standby's copy: another way has to do it. */
    COPY_NO_SPACE,
};

/* A standby to copy instead of the primary. */
struct copy_standby {
    struct primary *server;
    bool (*is_working)(void *data); /* Asked now and then while no data arrives. False ends the copy. */
    void *data;
    char *ret_cause; /* Of COPY_UNUSABLE; PHRASE_SIZE bytes. */
};

struct copy {
    struct primary *primary;
    const struct inventory *sizes; /* The primary's. It may be empty. */
    struct room room;              /* After COPY_NO_SPACE it names the disk. */
    bool is_forecast;              /* Only the WAL that is yet to come would not fit. */

    /* Private, with delta.c. */
    const struct copy_standby *standby;
    bool is_short, has_begun, has_stalled;
    uint64_t looked_ms, heard_ms, total_bytes;
    uint64_t forecast_ms; /* When its WAL is measured next. */
    double compression;   /* Allocated bytes per byte of data on the node's file system. */
};

/* These fail the job if a later request has superseded it. */
enum copy_outcome copy_base_backup(struct job *job, struct copy *copy);
enum copy_outcome copy_standby_backup(struct job *job, struct copy *copy, const struct copy_standby *standby);
enum copy_outcome copy_restore(struct job *job, struct copy *copy);

/* For the @status of a program that has copied. False: it failed for a reason of its own. */
bool copy_conclude(struct job *job, struct copy *copy, int status, const struct program *program);

/* Why the backup in @directory must not become the node, or NULL. Then it has the primary's history file. */
const char *copy_find_flaw(struct job *job, struct primary *primary, const char *directory);

/* "OID LOCATION" on a line for each tablespace outside the data directory. NULL: see primary->error. */
char *copy_list_tablespaces(struct job *job, struct primary *primary);

/* From now on SIGUSR1 tells this worker that a later request waits for its copy to end. */
void copy_watch_for_successor(void);
bool copy_is_superseded(void);

/* Replaces %d by @directory and %% by % in an argument of clone.command. */
char *copy_expand(const char *argument, const char *directory, char ret_text[PATH_MAX]);

#endif
