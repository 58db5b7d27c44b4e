/* Confirming that each frontend leads to the primary. */
#ifndef STEPS_FRONTENDS_H
#define STEPS_FRONTENDS_H

#include "controller/act/action/action.h"

void run_frontends(struct action *action, int step);

#endif
