/* The agent can write no file of root's. Root answers a few requests on sockets that only PostgreSQL's user can reach. */
#ifndef AGENT_ROOT_H
#define AGENT_ROOT_H

#include "agent/worker/job.h"

/* Sends @message to the systemd socket @unit. NULL: there is no answer within the job's time, and errno says why. */
json_t *root_ask(struct job *job, const char *unit, const json_t *message);

/* Passes its arguments on, and returns the answer as its result: see cli/setup/rotate_certificates.c. */
void verb_certificates(struct job *job);

#endif
