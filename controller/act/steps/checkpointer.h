/* Waits for a server's checkpointer. */
#ifndef STEPS_CHECKPOINTER_H
#define STEPS_CHECKPOINTER_H

#include "controller/act/action/action.h"

/* In action->notes. Times are those of uv_now(). */
struct list_proof {
    uint64_t begun_ms;
    uint64_t busy_ms; /* When the checkpointer was last seen in a checkpoint. */
    bool has_waited;  /* It was seen in a wait. */
    bool may_commit;
};

/* Likewise. */
struct checkpoint {
    struct errand errand; /* In action->look. */
    uint64_t moved_ms, watched_ms;
    bool is_unwatched; /* The node has no agent, or an older one. */
};

/* Proves that it has read a synchronous_standby_names that is not empty: only then do commits wait (R2). The node is
 * claimed, and all its processes have been signalled to read the list. */
void run_prove_list_read(struct action *action, int step);

/* CHECKPOINT in action->look, for as long as it makes progress. The command's deadline counts from its end. */
void run_write_checkpoint(struct action *action, int step);

#endif
