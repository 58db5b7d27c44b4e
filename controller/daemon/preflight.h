/* Could a cluster be taken care of? `pgregent check` and `apply` ask the leader. Each other controller looks for
 * itself, too: a server may let one of them in and not the next, and each has a passfile and hooks of its own. */
#ifndef DAEMON_PREFLIGHT_H
#define DAEMON_PREFLIGHT_H

#include <jansson.h>
#include <stdint.h>

#include "controller/executor/executor.h"

struct daemon;

/* Like executor_check(), from all controllers. */
void preflight_start(struct daemon *daemon, const struct spec *spec, executor_check_cb cb, void *data);

/* The daemon stops: who still waits for the others gets what there is. */
void preflight_stop(struct daemon *daemon);

/* Messages of the others: "check" from the leader, "checked" to it, and the monitor's "check-report". */
void preflight_take(struct daemon *daemon, uint32_t from_id, const char *kind, const json_t *json);

#endif
