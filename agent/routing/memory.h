/* The part of the evidence that survives a restart of the agent, in CLUSTER_MEMORY_FILE. */
#ifndef ROUTING_MEMORY_H
#define ROUTING_MEMORY_H

#include "agent/routing/evidence.h"

struct cluster_memory {
    unsigned n_peers;
    struct node_address peers[NODES_MAX];
    char server[PEER_ADDRESS_SIZE], primary[NAME_SIZE];
    uint32_t epoch;
    bool is_settled, is_asynchronous, has_no_reads, is_startable;
    bool has_former_group;
    char former_group[NAME_SIZE];
};

extern const struct schema cluster_memory_schema;

void routing_save(const struct routing *routing, struct cluster_memory *ret_memory);
void routing_load(struct routing *routing, const struct cluster_memory *memory);

#endif
