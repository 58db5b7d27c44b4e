/* What the verb `check` looks for in the configuration, also for a staged copy of it (staging.h). */
#ifndef AGENT_CHECK_H
#define AGENT_CHECK_H

#include "agent/worker/job.h"

/* Adds a sentence for each reason why a server with the further @options would not start, or would refuse every login.
 * False: its files cannot be parsed. */
bool check_find_faults(struct job *job, const char *const *options, struct names *faults);

#endif
