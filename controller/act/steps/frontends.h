/* Confirming that each frontend leads to the primary. */
#ifndef STEPS_FRONTENDS_H
#define STEPS_FRONTENDS_H

#include "controller/act/action/action.h"

/* At most once in an action. */
void run_frontends(struct action *action, int step);
void frontends_cancel(struct action *action);
void frontends_free(struct action *action);

#endif
