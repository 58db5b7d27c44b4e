/* Frozen copy from release 0.1.0: do not change (format1.h). */
#include "controller/core/format1/record.h"

unsigned format1_nodeset_count(nodeset set)
{
    return (unsigned)__builtin_popcount(set);
}

nodeset format1_rule_members(const struct rule *rule)
{
    nodeset members = 0;
    for (unsigned i = 0; i < rule->n_names; i++) {
        members |= NODE_BIT(rule->names[i]);
    }
    return members;
}

bool format1_rule_is_blocked(const struct rule *rule, nodeset frozen)
{
    /* `FIRST k` may hand the right to acknowledge to any member
     * as those before it leave, so it counts like `ANY k`. */
    return format1_nodeset_count(format1_rule_members(rule) & ~frozen) < rule->acks;
}

/* Each walsender sets its own standby's priority in shared memory by the list that it has read, and counts all
 * standbys that have one; how many have to acknowledge it knows from its own list (PostgreSQL, syncrep.c,
 * SyncRepGetCandidateStandbys()). So until all have read the new list, standbys of both may acknowledge
 * together, and the fewer acks may do. */
void format1_rule_mix(struct rule *past, const struct rule *next)
{
    nodeset members = format1_rule_members(past);
    for (unsigned i = 0; i < next->n_names; i++) {
        if ((members & NODE_BIT(next->names[i])) == 0) {
            past->names[past->n_names++] = next->names[i];
        }
    }
    past->acks = next->acks < past->acks ? next->acks : past->acks;
    past->epoch = next->epoch > past->epoch ? next->epoch : past->epoch;
}
