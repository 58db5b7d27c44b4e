/* The setting pgregent.stamp on a node (docs/internals/protocol.md). */
#ifndef CLUSTER_STAMP_H
#define CLUSTER_STAMP_H

#include <stdbool.h>
#include <stdint.h>

#include "cluster/spec.h"

enum { STAMP_SIZE = 160 };

/* The advisory lock of a session that may write it (R8): "pgregent" in ASCII, for all groups. */
#define CLAIM_LOCK_KEY "x'7067726567656e74'::bigint"

/* "<group>/<cluster>/<node>/e<epoch>/r<rule>", or "none": everything empty. */
struct stamp {
    char group[NAME_SIZE];
    char cluster[NAME_SIZE];
    char node[NAME_SIZE];
    uint32_t epoch;
    uint64_t rule_number;
};

bool stamp_parse(const char *text, struct stamp *ret_stamp);

/* A group that takes over begins its id with the second half of the former group's (R16). So an agent of that one can
 * tell from a stamp that its controllers were replaced. */
enum { GROUP_ID_HALF = 6 };
bool group_succeeds(const char *group, const char *former);

#endif
