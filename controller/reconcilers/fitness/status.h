/* What the fitness of the standbys adds to a cluster's status and metrics. */
#ifndef FITNESS_STATUS_H
#define FITNESS_STATUS_H

#include "controller/core/core.h"
#include "controller/reconcilers/report.h"

void fitness_report(const struct core *core, struct reconciler_report *report);

#endif
