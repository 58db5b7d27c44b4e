/* Features of the kernel without which the cluster works, but protects its clients less. */
#ifndef SETUP_SURVEY_KERNEL_H
#define SETUP_SURVEY_KERNEL_H

#include "setup/setup.h"

/* Warns of each that this host would use, and lacks. */
void kernel_survey(struct setup *setup);

/* Whether it can reset a TCP connection. The test uses a socket of its own. */
bool kernel_resets_connections(void);

#endif
