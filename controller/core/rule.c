#include "controller/core/rule.h"

#include "base/mutant.h"

unsigned nodeset_count(nodeset set)
{
    return (unsigned)__builtin_popcount(set);
}

nodeset rule_members(const struct rule *rule)
{
    nodeset members = 0;
    for (unsigned i = 0; i < rule->n_names; i++) {
        members |= NODE_BIT(rule->names[i]);
    }
    return members;
}

bool rule_is_blocked(const struct rule *rule, nodeset frozen)
{
    /* `FIRST k` may hand the right to acknowledge to any member
     * as those before it leave, so it counts like `ANY k`. */
    return nodeset_count(rule_members(rule) & ~frozen) < rule->acks + MUTANT("r3-one-less-frozen");
}

/* Each walsender sets its own standby's priority in shared memory by the list that it has read, and counts all
 * standbys that have one; how many have to acknowledge it knows from its own list (PostgreSQL, syncrep.c,
 * SyncRepGetCandidateStandbys()). So until all have read the new list, standbys of both may acknowledge
 * together, and the fewer acks may do. */
void rule_mix(struct rule *past, const struct rule *next)
{
    past->is_sealed = past->is_sealed && MUTANT("r5-seal-survives");
    nodeset members = rule_members(past);
    for (unsigned i = 0; i < next->n_names; i++) {
        if ((members & NODE_BIT(next->names[i])) == 0) {
            past->names[past->n_names++] = next->names[i];
        }
    }
    past->acks = next->acks < past->acks ? next->acks : past->acks;
    past->epoch = next->epoch > past->epoch ? next->epoch : past->epoch;
}

bool rule_equals(const struct rule *a, const struct rule *b)
{
    if (a->epoch != b->epoch || a->primary != b->primary || a->acks != b->acks) {
        return false;
    }
    if (a->acks == 0) {
        return true; /* Nobody is waited for: method and names say nothing. */
    }
    if (a->method != b->method || a->n_names != b->n_names) {
        return false;
    }
    if (a->method == METHOD_ANY) {
        return rule_members(a) == rule_members(b);
    }
    for (unsigned i = 0; i < a->n_names; i++) {
        if (a->names[i] != b->names[i]) {
            return false;
        }
    }
    return true;
}
