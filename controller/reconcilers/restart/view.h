/* Pending restarts, the rolling restart and the scheduled switchover in `status` and the metrics. */
#ifndef RESTART_VIEW_H
#define RESTART_VIEW_H

#include "controller/core/core.h"
#include "controller/reconcilers/report.h"

/* @waits_for: what the rolling restart is doing, as far as this controller knows; may be empty. */
void restart_report(const struct core *core, const char *waits_for, struct reconciler_report *report);

/* "a,b" as a JSON array. */
json_t *restart_split_names(const char *names);

#endif
