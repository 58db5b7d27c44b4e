/* The steps of each command, for executor.c and steps/ alone. */
#ifndef SIM_COMMANDS_H
#define SIM_COMMANDS_H

#include "tests/sim/world.h"

/* What a step leads to; any other value ends the command with that error code. */
enum { GO_ON = -1, LOOK_AGAIN = -2 };
/* REJOIN: its last step on the node's host. */
enum { SCRIPT_ENDS = 4 };

/* Of the command that takes a step; only its kind's members are filled in. */
extern struct result command_result;

void command_begin(const struct run *run);
int command_step(struct world *world, struct run *run);
int command_fail(int code, const char *why);

/* Does it wait for earlier ones on the same server, or for the same event? */
bool command_is_in_line(const struct run *run);

#endif
