/* What the executor needs from the checks to run them as actions. */
#ifndef CHECK_SURVEY_H
#define CHECK_SURVEY_H

#include "controller/act/action/action.h"

/* COMMAND_SURVEY */
void run_survey(struct action *action, int step);

/* Frees action->inspection. */
void check_free(struct action *action);

#endif
