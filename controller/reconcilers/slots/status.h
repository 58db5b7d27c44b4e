/* What the operator is told about slots: `status`, metrics, and why a switchover is refused. */
#ifndef SLOTS_STATUS_H
#define SLOTS_STATUS_H

#include "controller/reconcilers/report.h"
#include "controller/reconcilers/slots/world.h"

void slots_report(const struct slots_world *world, struct reconciler_report *report);

/* Would a consumer lose its place if @candidate became the primary now? @ret_why then says why. */
bool slots_bar_switchover(const struct slots_world *world, uint32_t candidate, struct kept_problem *ret_why);

#endif
