#include "controller/core/sites.h"

#include <string.h>

#include "base/mutant.h"

nodeset record_sync_pool(const struct record *record, uint32_t primary)
{
    if (primary >= NODES_MAX) {
        return 0;
    }
    if (record->settings.commit_site == COMMIT_SITE_ANY) {
        return ~NODE_BIT(primary);
    }
    const char *own = record->nodes[primary].spec.site;
    nodeset pool = 0;
    for (uint32_t i = 0; own[0] != '\0' && i < NODES_MAX; i++) {
        const char *site = record->nodes[i].spec.site;
        pool |= site[0] != '\0' && strcmp(site, own) != 0 ? NODE_BIT(i) : 0;
    }
    return pool;
}

bool record_is_fallback(const struct record *record, const struct rule *rule)
{
    return record->settings.commit_site == COMMIT_SITE_OTHER && rule->acks > 0 &&
           (rule_members(rule) & ~record_sync_pool(record, rule->primary)) != 0;
}

bool record_is_degraded(const struct record *record, const struct rule *rule)
{
    if (rule == NULL || record->settings.acks == 0) {
        return false;
    }
    return rule->acks < record->settings.acks ||
           (record_is_fallback(record, rule) && !MUTANT("r13-fallback-untold"));
}
