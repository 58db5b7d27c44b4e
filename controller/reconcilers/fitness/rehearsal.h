/* The part of a freeze that can be tried without harm: claiming the standby and rewriting its postgresql.auto.conf.
 * That finds a full, read-only or hung disk, wrong permissions and a damaged file, without a list of such causes. */
#ifndef FITNESS_REHEARSAL_H
#define FITNESS_REHEARSAL_H

#include "controller/core/core.h"
#include "controller/diagnosis/measurement.h"

struct executor;

/* Embedded by the caller, who keeps it while it is running. All zero is due at once. */
struct rehearsal {
    struct measurement measurement;
    bool has_passed;     /* The last one. */
    unsigned n_failures; /* In a row. */
    char failure[TEXT_SIZE];
    bool is_logged; /* The server logs the statement, so it is repeated less often. */
};

/* Starts one if it is due. Only at the leader. */
void rehearsal_tick(struct rehearsal *rehearsal, struct executor *executor, const struct core *core,
                    uint32_t node, uint64_t quiet_ms);

/* Has it failed often enough to be believed? */
bool rehearsal_has_failed(const struct rehearsal *rehearsal);

#endif
