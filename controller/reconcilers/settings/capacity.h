/* A limit can be too low for a failover or for the clients at their peak, and still pass a trial. Pure. */
#ifndef SETTINGS_CAPACITY_H
#define SETTINGS_CAPACITY_H

#include <jansson.h>

#include "base/problem.h"

enum capacity { CAPACITY_ENOUGH, CAPACITY_DOUBTFUL, CAPACITY_TOO_LOW };

/* @change is one of the "changes" of an agent's check. Unless the result is CAPACITY_ENOUGH, @ret_why says why. */
enum capacity capacity_judge(const json_t *change, const char *node, unsigned n_nodes,
                             struct kept_problem *ret_why);

#endif
