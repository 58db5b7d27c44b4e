/* Standbys with recovery_min_apply_delay. */
#ifndef STEPS_DELAYED_H
#define STEPS_DELAYED_H

#include "controller/act/action/action.h"

/* FOLLOW for a claimed bystander that delays its replay. */
void run_follow_delayed(struct action *action, int step);

#endif
