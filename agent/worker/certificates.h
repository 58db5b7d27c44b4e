/* The verb `certificates` passes its arguments to root's pgregent-certificates.socket, and returns the answer as its
 * result. The agent can write none of those files itself: see cli/setup/rotate_certificates.c. */
#ifndef AGENT_CERTIFICATES_H
#define AGENT_CERTIFICATES_H

#include "agent/worker/job.h"

void verb_certificates(struct job *job);

#endif
