/* Reading the timeline history of a node. */
#ifndef STEPS_LINEAGE_H
#define STEPS_LINEAGE_H

#include "controller/act/action/action.h"

/* The ancestors of timeline @newest as its history file tells them, oldest first. Returns how many; of more
 * than @max the newest. */
unsigned history_parse(const char *text, uint32_t newest, struct timeline *ret_timelines, unsigned max);

/* Ask the source for its timelines. */
void run_lineage(struct action *action, int step);

#endif
