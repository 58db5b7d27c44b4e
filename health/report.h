/* Turns what is known about a node into this controller's observation, and passes that on. */
#ifndef HEALTH_REPORT_H
#define HEALTH_REPORT_H

#include "health/watched.h"

bool report_finds_fault(const struct observation *seen);
/* After report_judge(). */
void report_turn(const struct watched *node, enum turn_kind kind, const struct turns *turns);
/* After everything that happened to the node. @answered: there is something new to tell in any case. */
void report_judge(struct watched *node, bool answered);
/* Before the detector learns of an answer. It shows how close a busy server comes to the limits. */
void report_if_slow(const struct watched *node, enum question question, uint64_t least_ms);

#endif
