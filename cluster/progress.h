/* No clock ends a checkpoint, shutdown, start, rewind or copy that makes progress. The node's agent is the judge of that
 * (agent/activity.h), and a time limit counts from the last progress that it saw. */
#ifndef CLUSTER_PROGRESS_H
#define CLUSTER_PROGRESS_H

enum {
    PROGRESS_STALL_MS = 60000,          /* The limit where no setting gives one, */
    PROGRESS_UNWATCHED_MS = 30 * 60000, /* and where no agent can tell. */
};

/* With this argument a verb sends {"progress": true} whenever its timeout begins anew. Older agents ignore it. */
#define AGENT_REPORTS_PROGRESS "reports_progress"
#define AGENT_WATCH_CHECKPOINT "watch_checkpoint" /* A verb. Its result has "progress". */

#endif
