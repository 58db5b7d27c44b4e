/* A timeline of the cluster, as the controllers have recorded it. */
#ifndef CLUSTER_TIMELINE_H
#define CLUSTER_TIMELINE_H

#include <stdbool.h>
#include <stdint.h>

struct timeline {
    uint32_t number;
    uint32_t parent;      /* 0: not in the history (R10). */
    uint64_t switch_lsn;  /* Last position of the parent that both share. */
    uint64_t rule_number; /* Of its first rule: a node on this timeline with an older stamp is on another one
                             (R10). */
    uint32_t node;        /* Who was promoted to it: a slot. */
    uint32_t epoch;       /* In which its promotion was recorded. */
    bool is_adopted;      /* The cluster was adopted on it, so its nodes may have no stamp yet (R15). */
};

#endif
