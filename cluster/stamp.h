/* The setting pgregent.stamp on a node (docs/protocol.md). */
#ifndef CLUSTER_STAMP_H
#define CLUSTER_STAMP_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster/spec.h"

enum { STAMP_SIZE = 160 };

/* "<group>/<cluster>/<node>/e<epoch>/r<rule>", or "none": everything empty. */
struct stamp {
    char group[NAME_SIZE];
    char cluster[NAME_SIZE];
    char node[NAME_SIZE];
    uint32_t epoch;
    uint64_t rule_number;
};

bool stamp_parse(const char *text, struct stamp *ret_stamp);

#endif
