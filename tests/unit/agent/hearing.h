/* Gives messages to a struct routing as the agent does. */
#ifndef TESTS_HEARING_H
#define TESTS_HEARING_H

#include "agent/health/checks.h"
#include "agent/routing/memory.h"

/* From the agent of @peer; NULL: from the leader. */
static inline void hear_message(struct routing *routing, const char *peer, const json_t *message,
                                uint64_t now_ms)
{
    struct leader_orders orders;
    struct peer_report report;
    if (peer != NULL) {
        peer_report_read(message, &report);
        routing_hear_peer(routing, peer, &report, now_ms);
        return;
    }
    fields_read(&leader_orders_schema, message, &orders);
    if (orders.has_nodes) {
        routing_set_nodes(routing, orders.nodes, orders.n_nodes);
    }
    routing_hear_leader(routing, &orders, now_ms);
}

static inline json_t *save_memory(const struct routing *routing)
{
    struct cluster_memory memory;
    routing_save(routing, &memory);
    return fields_encode(&cluster_memory_schema, &memory);
}

static inline void load_memory(struct routing *routing, const json_t *saved)
{
    struct cluster_memory memory;
    fields_read(&cluster_memory_schema, saved, &memory);
    routing_load(routing, &memory);
}

static inline int answer_check(const struct routing *routing, const char *target, uint64_t now_ms)
{
    struct decision decision = {0};
    decide(&decision, routing, &(struct host_facts){0}, now_ms);
    return checks_answer(&decision.checks, routing, target, now_ms);
}

#endif
