/* What status, `check` and the metrics say about drift. Pure. */
#ifndef DRIFT_STATUS_H
#define DRIFT_STATUS_H

#include "controller/reconcilers/report.h"

/* Appends at most two warnings to @problems. @drift is a result of drift_compare(). With @candidate, they are only about
 * a switchover to that node. */
void drift_list_problems(const json_t *drift, const char *cluster, const char *candidate, json_t *problems);

void drift_report(const json_t *drift, const char *cluster, struct reconciler_report *report);

#endif
