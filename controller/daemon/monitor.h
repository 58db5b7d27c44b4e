/* Repeats the prerequisite checks for every adopted cluster, and answers whether it can fail over. */
#ifndef DAEMON_MONITOR_H
#define DAEMON_MONITOR_H

#include <jansson.h>
#include <stdint.h>

#include "controller/check/readiness.h"

struct core;
struct daemon;
struct monitor;

struct monitor *monitor_new(struct daemon *daemon);

/* Starts the checks that are due. Call it on every tick. */
void monitor_tick(struct monitor *monitor);

/* Call it after the executor has closed, when no check is running. */
void monitor_free(struct monitor *monitor);

void monitor_readiness(const struct monitor *monitor, const struct core *core,
                       struct readiness *ret_readiness);

/* Check the nodes and hooks of @cluster soon: an operator may just have fixed something. */
void monitor_hurry(struct monitor *monitor, const char *cluster);

/* A "check-report" message of another controller. */
void monitor_take(struct monitor *monitor, uint32_t from_id, const json_t *json);

#endif
