/* `durability.site: other` (R13): which standbys commits should wait for, and whether they do. */
#ifndef CORE_SITES_H
#define CORE_SITES_H

#include "controller/core/record.h"

/* The slots from which the synchronous set of @primary should be drawn: those outside its site under `other`, and
 * otherwise all but its own. Says nothing about `sync` or a node's state. A node without a site is in no other site. */
nodeset record_sync_pool(const struct record *record, uint32_t primary);

/* Does @rule name a standby outside that pool, so that a commit may have no copy in another site? */
bool record_is_fallback(const struct record *record, const struct rule *rule);

/* Does @rule ask for less than the policy: fewer standbys, or local ones? False for NULL. */
bool record_is_degraded(const struct record *record, const struct rule *rule);

/* What goes after "standby" in a message about the ones that the policy wants. */
static inline const char *settings_elsewhere(const struct settings *settings)
{
    return settings->commit_site == COMMIT_SITE_OTHER ? " in another site" : "";
}

#endif
