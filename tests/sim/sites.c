#include <string.h>

#include "tests/sim/world.h"

/* Hosts that fail together, and what `durability.site: other` promises about them (I9, R13). The checks go by where the
 * hosts are, and not by what the core makes of the specification. */

const char *const site_names[SITES] = {"east", "west", "north"};

unsigned site_of(const struct options *options, unsigned host)
{
    if (host < CONTROLLERS) {
        return host;
    }
    const unsigned at = host - CONTROLLERS;
    return (options->north >> at & 1) != 0 ? 2 : options->west >> at & 1;
}

nodeset site_servers(const struct options *options, unsigned site)
{
    nodeset servers = 0;
    for (unsigned i = 0; i < options->servers; i++) {
        servers |= site_of(options, HOST_OF(i)) == site ? NODE_BIT(i) : 0;
    }
    return servers;
}

unsigned site_fewest_remote(const struct options *options)
{
    unsigned largest = 0;
    for (unsigned site = 0; site < SITES; site++) {
        const unsigned count = nodeset_count(site_servers(options, site));
        largest = count > largest ? count : largest;
    }
    return options->servers - largest;
}

nodeset site_shunned(const struct world *world, unsigned primary)
{
    const struct options *options = &world->options;
    return world->truth.settings.commit_site == COMMIT_SITE_OTHER
               ? site_servers(options, site_of(options, HOST_OF(primary)))
               : 0;
}

/* --- Faults. */

bool site_part(struct world *world, unsigned site, unsigned other)
{
    const unsigned hosts = HOST_OF(world->options.servers);
    bool changed = false;
    for (unsigned a = 0; site != other && a < hosts; a++) {
        for (unsigned b = 0; site_of(&world->options, a) == site && b < hosts; b++) {
            if (site_of(&world->options, b) == other) {
                changed |= fault_cut(world, a, b);
                changed |= fault_cut(world, b, a);
            }
        }
    }
    return changed;
}

bool site_cut_off(struct world *world, unsigned site)
{
    bool changed = false;
    for (unsigned other = 0; other < SITES; other++) {
        changed |= site_part(world, site, other);
    }
    return changed;
}

bool site_lose(struct world *world, unsigned site)
{
    bool changed = site_cut_off(world, site);
    changed |= controller_stop(world, site);
    for (unsigned i = 0; i < world->options.servers; i++) {
        changed |= site_of(&world->options, HOST_OF(i)) == site && postgres_cut_power(world, i);
    }
    return changed;
}

bool site_mend(struct world *world, unsigned site)
{
    bool changed = false;
    for (unsigned host = 0; host < HOST_OF(world->options.servers); host++) {
        changed |= site_of(&world->options, host) == site && fault_mend_host(world, host);
    }
    return changed;
}

/* --- Checks. */

static bool is_strict(const struct settings *settings)
{
    return settings->commit_site == COMMIT_SITE_OTHER && settings->on_shortage == ON_SHORTAGE_BLOCK &&
           settings->acks > 0;
}

void site_check_entry(struct world *world, const struct entry *entry)
{
    const struct record *record = &world->truth;
    if (!is_strict(&record->settings)) {
        world->lenient_rule_number = record->rule_number;
    }
    bool must_be_remote =
        entry->kind == ENTRY_CHOSEN || (entry->kind == ENTRY_RULE && is_strict(&record->settings));
    if (must_be_remote && (rule_members(&entry->rule) & site_shunned(world, entry->rule.primary)) != 0) {
        check_failed(world, "R13: commits on pg%u are to wait for a standby in its own site",
                     entry->rule.primary + 1);
    }
}

/* Does a rule in force admit that a commit on @at may stay in its site? Under `block` only one from before that policy may, or
 * one that stands for an unknown list (R2, R15). */
static bool is_admitted(const struct world *world, unsigned at)
{
    const struct record *record = &world->truth;
    bool is_found = false;
    for (const struct rule *rule = record->rules; rule < record->rules + record->n_rules; rule++) {
        is_found |= rule->primary == at &&
                    nodeset_count(rule_members(rule) & site_shunned(world, at)) >= rule->acks &&
                    (rule->acks == 0 || rule->number <= world->lenient_rule_number);
    }
    return is_found && (record->n_rules > 1 || record->short_since_ms != 0);
}

/* A former primary may act on a report long after the standby was repaired. Files that people replace are their affair. */
void site_check_commit(struct world *world, unsigned at, unsigned end)
{
    const nodeset local = site_shunned(world, at);
    /* A standby's reply may still be under way when a restore replaces the files that had the commit (R17). */
    if (local == 0 || !world->truth.adopted || at != record_acting_primary(&world->truth) ||
        world->options.hands != 0 || world->lacks_copy) {
        return;
    }
    const struct files *written = &world->servers[at].disk;
    for (unsigned i = 0; i < world->options.servers; i++) {
        const struct files *disk = &world->servers[i].disk;
        if ((local & NODE_BIT(i)) == 0 && disk->flushed >= end &&
            memcmp(disk->wal, written->wal, end * sizeof disk->wal[0]) == 0) {
            return;
        }
    }
    if (!is_admitted(world, at)) {
        check_failed(world,
                     "I9: pg%u acknowledges a commit that no other site has, and the record does not say so",
                     at + 1);
    }
}
