/* Repeats the prerequisite checks for every adopted cluster, and answers whether it can fail over. */
#ifndef DAEMON_MONITOR_H
#define DAEMON_MONITOR_H

#include <jansson.h>
#include <stdint.h>

#include "controller/diagnosis/check/readiness.h"
#include "controller/reconcilers/report.h"
#include "controller/service/daemon/clusters.h"
#include "controller/service/daemon/peers.h"

struct health;
struct monitor;

struct monitor_options {
    const struct membership *membership;
    const struct config *config;
    const struct clusters *clusters;
    struct peers *peers;
    struct health *health;
    struct executor *executor;
};

struct monitor *monitor_new(const struct monitor_options *options);

/* Starts the checks that are due. Call it on every tick. */
void monitor_tick(struct monitor *monitor);

/* Call it after the executor has closed, when no check is running. */
void monitor_free(struct monitor *monitor);

void monitor_readiness(const struct monitor *monitor, const struct core *core,
                       struct readiness *ret_readiness);

/* Adds the measurements on which that rests. */
void monitor_report(struct monitor *monitor, const struct core *core, struct reconciler_report *report);

/* The first problem of @node with one of @effects in the last check, or NULL. Valid until the next check ends. */
const struct finding *monitor_find_problem(const struct monitor *monitor, const struct core *core,
                                           uint32_t node, unsigned effects);

/* Did a server refuse the controller @id in its last check? For another controller, any failed login counts. */
bool monitor_is_locked_out(const struct monitor *monitor, uint32_t id);

/* Check the nodes and hooks of @cluster soon: an operator may just have fixed something. */
void monitor_hurry(struct monitor *monitor, const char *cluster);

/* A "check-report" message of another controller. */
void monitor_take(struct monitor *monitor, uint32_t from_id, const json_t *json);

#endif
