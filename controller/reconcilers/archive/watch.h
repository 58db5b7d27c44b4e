/* What the archive reconciler knows of one cluster, besides its memo. */
#ifndef ARCHIVE_WATCH_H
#define ARCHIVE_WATCH_H

#include "controller/act/action/action.h"
#include "controller/reconcilers/archive/progress.h"
#include "controller/reconcilers/reconciler.h"
#include "hooks/agent_call.h"

enum { FAILED_SIZE = 48 }; /* A .backup file has the longest name. */

enum archive_mode { ARCHIVE_OFF, ARCHIVE_ON, ARCHIVE_ALWAYS };

/* The primary's archiver, as the leader saw it last. */
struct archiver {
    uint32_t epoch; /* The committed epoch then; 0: not seen, and the rest says nothing. */
    enum archive_mode mode;
    uint64_t segment_bytes;
    uint64_t keep_bytes;   /* wal_keep_size */
    uint64_t next_segment; /* The oldest one that is not archived. */
    uint64_t waiting;      /* Complete segments that are not archived. */
    uint64_t waited_ms;    /* By the oldest of them. */
    int64_t archived_ms;   /* Wall clock: when it last finished a file and had none left; 0: unknown. */
    bool has_archived_history;
    bool has_succeeded; /* The last attempt did. */
    bool is_failing;    /* The last attempt failed, and a file is waiting. */
    bool has_conflict;  /* The archive has that file, with other contents. */
    char failed[FAILED_SIZE];
};

struct watch {
    const struct reconciler_host *host;
    char cluster[NAME_SIZE]; /* Empty once the cluster is forgotten. */
    bool is_busy;            /* A look is under way, or the memo is being saved. */
    bool is_off;             /* The primary does not archive. */
    struct measurement measurement;
    uint32_t epoch;          /* The committed epoch, */
    uint64_t epoch_since_ms; /* and since when this controller has known it. */
    struct archiver archiver;
    char trouble[TEXT_SIZE];   /* Why the inherited files could not be queued; empty: they could. */
    void (*looked)(void *ctx); /* Waits for the end of a look. */
    void *looked_ctx;
    char examined[FAILED_SIZE]; /* A failing file about which the primary's agent can do no more. */
    uint64_t examined_ms;

    /* Of the look that is under way. */
    struct archive_progress progress;
    struct agent_call call;
    bool has_agent;
    uint32_t former; /* The old primary, if it is a standby that can say what it archived; else NO_NODE. */
};

/* look.c: ask the primary, have inherited files queued, and update watch->progress. @done is called once. */
void archive_look(struct watch *watch, const struct core *core,
                  void (*done)(struct action *action, int code));

/* status.c. @archiver is NULL where this controller has no current view of it. */
void archive_report(const struct core *core, const struct archive_progress *progress,
                    const struct archiver *archiver, const char *trouble, struct reconciler_report *report);
bool archive_bars_switchover(const struct core *core, const struct archiver *archiver, bool has_agent,
                             struct kept_problem *ret_why);

#endif
