/* The verbs that a worker process carries out. */
#ifndef AGENT_VERBS_H
#define AGENT_VERBS_H

#include <stdbool.h>

/* For the agent itself, at its start: completes or undoes an interrupted move. No controller can send it. */
#define VERB_RECOVER "recover"

/* May a controller ask for @name? */
bool verb_exists(const char *name);

/* The main function of `pgregent-agent --worker`. */
_Noreturn void worker_main(void);

#endif
