/* The part of `apply` that changes how standbys reach the primary. It runs before the specification is
 * recorded, so a specification under which a standby cannot stream never takes effect. */
#ifndef STEPS_ROLLOUT_H
#define STEPS_ROLLOUT_H

#include "base/problem.h"
#include "controller/core/core.h"

struct executor;

/* @code is an enum error_code. @answer tells an operator why it failed, and is borrowed for the call. */
typedef void (*rollout_cb)(void *data, int code, struct problem answer);

/* Tries @spec on one standby at a time, and changes the standbys if all of them stream with it. Only the leader
 * of @term may call this. @core is NULL for an unknown cluster; @core and @spec are copied as far as needed.
 * Calls back exactly once, possibly before it returns. */
void executor_roll_out(struct executor *executor, const struct core *core, uint64_t term,
                       const struct spec *spec, rollout_cb cb, void *data);

#endif
