/* The replication slots that pgregent keeps for standbys. */
#ifndef STEPS_SLOTS_H
#define STEPS_SLOTS_H

#include "controller/action/action.h"

/* "pgregent_pg2" */
char *slot_format(const struct record *record, uint32_t node, char *ret_text, size_t size);

/* Drops the slots of all nodes but @keep that nobody uses. */
char *slots_drop_format(const struct record *record, nodeset keep, char *ret_sql, size_t size);

/* Drops all of a standby's own slots, which nobody should stream from. The expression is 0 when none is left.
 */
extern const char slots_of_its_own_sql[];

/* Have a slot on the source for the node, which is frozen: a walsender of its that is there is a former one.
 */
void run_admit(struct action *action, int step);

#endif
