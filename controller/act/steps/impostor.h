/* Servers that stream under the name of a standby (R9). */
#ifndef STEPS_IMPOSTOR_H
#define STEPS_IMPOSTOR_H

#include "controller/act/action/action.h"

/* A walsender that counts as the standby @node of the steady cluster, and is none. */
struct impostor {
    uint32_t node, pid;
    char address[ADDRESS_SIZE];
};

bool impostor_find(struct executor *executor, const struct core *core, struct impostor *ret_impostor);

/* The process id of such a walsender, which is logged; 0: there is none. */
uint32_t impostor_expose(struct executor *executor, const struct core *core);

/* Brings server->replicates_from up to date, at once or later. */
void impostor_learn_address(struct executor *executor, struct server *server, const struct node_spec *node);

/* End the walsender whose process id is action->count. */
void run_expel(struct action *action, int step);

#endif
