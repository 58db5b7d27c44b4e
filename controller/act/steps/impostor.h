/* Servers that stream under the name of a standby (R9). */
#ifndef STEPS_IMPOSTOR_H
#define STEPS_IMPOSTOR_H

#include "controller/act/action/action.h"

/* Process id of a walsender that counts as a standby of the steady cluster and is none; 0: there is none. */
uint32_t impostor_find(struct executor *executor, const struct core *core);

/* Brings server->replicates_from up to date, at once or later. */
void impostor_learn_address(struct executor *executor, struct server *server, const struct node_spec *node);

/* End the walsender whose process id is action->count. */
void run_expel(struct action *action, int step);

#endif
