#include "agent/routing/memory.h"

#include <string.h>

static const struct field memory_fields[] = {
    FIELD_STRUCTS(struct cluster_memory, peers, n_peers, node_address_schema),
    FIELD_TEXT(struct cluster_memory, server),
    FIELD_TEXT(struct cluster_memory, primary),
    FIELD_U32(struct cluster_memory, epoch),
    FIELD_BOOL(struct cluster_memory, is_settled, .key = "settled"),
    FIELD_BOOL(struct cluster_memory, is_asynchronous, .key = "asynchronous"),
    FIELD_BOOL(struct cluster_memory, has_no_reads, .key = "no_reads"),
    FIELD_BOOL(struct cluster_memory, is_startable, .key = "startable"),
    FIELD_TEXT(struct cluster_memory, former_group, .key = "taken_over_from",
               FIELD_IF(struct cluster_memory, has_former_group)),
    FIELD_END};
const struct schema cluster_memory_schema = SCHEMA("memory", struct cluster_memory, memory_fields);

void routing_save(const struct routing *routing, struct cluster_memory *ret_memory)
{
    *ret_memory = (struct cluster_memory){.n_peers = routing->n_peers,
                                          .epoch = routing->primary_epoch,
                                          .is_settled = routing->is_settled,
                                          .is_asynchronous = routing->is_asynchronous,
                                          .has_no_reads = routing->has_no_reads,
                                          .is_startable = routing->is_startable,
                                          .has_former_group = routing_is_taken_over(routing)};
    for (unsigned i = 0; i < routing->n_peers; i++) {
        (void)memcpy(ret_memory->peers[i].name, routing->peers[i].name, NAME_SIZE);
        (void)memcpy(ret_memory->peers[i].address, routing->peers[i].address, PEER_ADDRESS_SIZE);
        (void)memcpy(ret_memory->peers[i].server, routing->peers[i].server, PEER_ADDRESS_SIZE);
    }
    (void)memcpy(ret_memory->server, routing->server, PEER_ADDRESS_SIZE);
    (void)memcpy(ret_memory->primary, routing->primary, NAME_SIZE);
    (void)memcpy(ret_memory->former_group, routing->former_group, NAME_SIZE);
}

void routing_load(struct routing *routing, const struct cluster_memory *memory)
{
    routing_set_nodes(routing, memory->peers, memory->n_peers);
    (void)memcpy(routing->server, memory->server, PEER_ADDRESS_SIZE);
    (void)memcpy(routing->primary, memory->primary, NAME_SIZE);
    (void)memcpy(routing->former_group, memory->former_group, NAME_SIZE);
    routing->primary_epoch = memory->epoch;
    routing->is_settled = memory->is_settled;
    routing->is_asynchronous = memory->is_asynchronous;
    routing->has_no_reads = memory->has_no_reads;
    routing->is_startable = memory->is_startable;
    routing->has_former_group = memory->has_former_group;
}
