/* Gives the API what it reads and carries out what it asks for, through the daemon's other parts. */
#ifndef DAEMON_API_SOURCE_H
#define DAEMON_API_SOURCE_H

#include "controller/service/api/api.h"
#include "controller/service/daemon/monitor.h"
#include "controller/service/daemon/peers.h"
#include "controller/service/daemon/placements.h"
#include "controller/service/daemon/preflight.h"
#include "controller/service/daemon/reconcilers.h"
#include "controller/service/daemon/requests.h"

struct api_parts {
    const struct membership *membership;
    const struct config *config;
    struct clusters *clusters;
    struct requests *requests;
    struct executor *executor;
    struct peers *peers;
    const struct placements *placements;
    struct preflights *preflights;
    struct health *health;
    struct monitor *monitor;
    struct reconcilers *reconcilers;
};

/* @parts must live until the API is closed. */
struct api_source api_source_of(struct api_parts *parts);

/* The reconcilers make their requests the way the API does. */
struct reconciler_host reconciler_host_of(struct api_parts *parts, uv_loop_t *loop);

/* The kind of message that its tell_controllers() sends, and where that arrives. */
#define RECONCILER_MESSAGE "reconciler"
void reconciler_host_hear(struct api_parts *parts, uint32_t from_id, const json_t *json);

#endif
