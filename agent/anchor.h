/* The idle backend that a worker suspends to hold a fast shutdown before its checkpoint (worker/last_wal.h). A file in
 * the run directory names both, so that the shutdown goes on if the worker dies. */
#ifndef AGENT_ANCHOR_H
#define AGENT_ANCHOR_H

#include <sys/types.h>

#include "agent/config.h"

void anchor_suspend(const struct agent_config *config, pid_t backend);

/* Lets the backend go on, unless another process has suspended it and still runs. */
void anchor_resume(const struct agent_config *config);

#endif
