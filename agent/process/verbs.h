/* The verbs that a worker process carries out. */
#ifndef AGENT_VERBS_H
#define AGENT_VERBS_H

#include <stdbool.h>

#include "agent/config.h"

/* For the agent itself, at its start: completes or undoes an interrupted move. No controller can send it. */
#define VERB_RECOVER "recover"

/* May a controller ask for @name? */
bool verb_exists(const char *name);

/* The main function of `pgregent-agent --worker`. */
_Noreturn void worker_main(void);

/* The same for `pgregent join`, before an agent runs. @text is a request for `reclone` without a stamp, of which it only
 * makes the copy. The answer goes to standard output. */
_Noreturn void worker_join(const struct agent_config *config, const char *text);

#endif
