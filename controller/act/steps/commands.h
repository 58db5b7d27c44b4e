/* The routines that only the executor starts, one for each command. */
#ifndef STEPS_COMMANDS_H
#define STEPS_COMMANDS_H

#include "controller/act/action/action.h"

/* cascade.c */
void run_cascade(struct action *action, int step);

/* fence.c */
void run_fence(struct action *action, int step);
void run_halt(struct action *action, int step);
void run_lift(struct action *action, int step);

/* follow.c */
void run_follow(struct action *action, int step);
void run_forward(struct action *action, int step);

/* install.c */
void run_install(struct action *action, int step);

/* promote.c */
void run_promote(struct action *action, int step);

/* prove.c */
void run_prove(struct action *action, int step);
void run_checkpoint(struct action *action, int step);

/* rejoin.c */
void run_rejoin(struct action *action, int step);

/* release.c */
void run_release(struct action *action, int step);

#endif
