/* Rules of acknowledgement and the arithmetic over them.
 *
 * A rule says when a commit on its primary is durable: the primary and @acks of the listed standbys have
 * flushed it. It is what synchronous_standby_names says, with numbers. A set F of frozen standbys *blocks* a
 * rule when fewer than
 * @acks of its standbys are left outside F: from then on its primary can acknowledge nothing, and every
 * commit it ever acknowledged is on a member of F (docs/internals/protocol.md, "The arithmetic"). */
#ifndef CORE_RULE_H
#define CORE_RULE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/position.h"
#include "cluster/spec.h"

/* Bit i stands for the node in slot i of the record. */
typedef uint32_t nodeset;
#define NODE_BIT(slot) ((nodeset)1 << (slot))
#define NO_NODE        UINT32_MAX

struct rule {
    uint64_t number;  /* Grows with every rule of the cluster, never reused. 0: no rule. */
    uint32_t epoch;   /* The standbys' names in the list carry it (R9). */
    uint32_t primary; /* Slot. */
    enum method method;
    uint32_t acks;    /* 0: an empty list, commits wait for nobody. */
    unsigned n_names; /* In order of priority, which counts for METHOD_FIRST. */
    uint32_t names[NODES_MAX];
    bool is_sealed;       /* A later choice has bounded what was acknowledged under it (R5): */
    struct position seal; /* a server that has reached this position holds all of that. */
};

/* Lists that no standby satisfies: commits wait until there is somebody to name, or for ever. */
#define RULE_NOBODY_YET "ANY 1 (pgregent_none)"
#define RULE_FENCED     "ANY 1 (pgregent_fenced)"

unsigned nodeset_count(nodeset set);
nodeset rule_members(const struct rule *rule);
bool rule_is_blocked(const struct rule *rule, nodeset frozen);

/* What a primary may be enforcing between @past and the list that follows it, into @past. */
void rule_mix(struct rule *past, const struct rule *next);

/* Same primary, epoch and demands; the number does not count. */
bool rule_equals(const struct rule *a, const struct rule *b);

#endif
