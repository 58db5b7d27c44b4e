/* For `check`: what would stop a later rewind or clone of this node, or from it. */
#ifndef AGENT_FORECAST_H
#define AGENT_FORECAST_H

#include "agent/worker/job.h"

void forecast_repairs(struct job *job);

#endif
