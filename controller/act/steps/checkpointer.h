/* Commits wait for standbys only once the checkpointer has read a synchronous_standby_names that is not empty (R2). */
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

/* Proves that it has. The node is claimed, and all its processes have been signalled to read the list. */
void run_prove_list_read(struct action *action, int step);

#endif
