/* What `status` says about the return to the preferred site. Pure. */
#ifndef RETURN_STATUS_H
#define RETURN_STATUS_H

#include "controller/reconcilers/report.h"
#include "controller/reconcilers/return/obstacles.h"

/* Of a pending return, at the leader. Times are those of core->now_ms. All zeroes: the wait has not begun. */
struct return_progress {
    uint64_t healthy_since_ms;
    uint64_t healthy_ms; /* When it last was, without a doubt. */
    struct kept_problem obstacle;
    /* Since the switchover has been due: */
    struct kept_problem refusal; /* The last one. */
    char refused_node[NAME_SIZE];
    nodeset refused;
    uint64_t pause_ms, retry_ms;
};

void return_report(const struct core *core, const struct return_past *past,
                   const struct return_progress *progress, struct reconciler_report *report);

#endif
