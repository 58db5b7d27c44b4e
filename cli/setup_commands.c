/* The commands that set up hosts and change the nodes of a cluster. */
#include "cli/command.h"

const struct command setup_commands[] = {
    {0},
};
