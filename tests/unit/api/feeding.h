/* Changes the record of a world as an entry would, and tells its feed. */
#ifndef TESTS_API_FEEDING_H
#define TESTS_API_FEEDING_H

#include "tests/unit/api_world.h"

/* A cmocka setup: world_open(), in the group "8bbf" with the Raft log applied up to index 100. */
int feeding_open(void **state);

/* Each takes the next index. */
void feed_notice(struct world *world, const char *text);
/* STEP_BEGUN starts a failover from pg1, and STEP_COMMITTED makes pg2 the primary. */
void feed_step(struct world *world, enum step step, int64_t time_ms);
void feed_hook(struct world *world, const struct hook_result *hook);

#endif
