/* Settings that have to agree across nodes, and whether enough standbys would be left after a failover. */
#include <string.h>
#include <strings.h>

#include "controller/core/sites.h"
#include "controller/diagnosis/check/inspection.h"
#include "controller/diagnosis/snapshot/value.h"

bool is_candidate(const struct action *action, uint32_t node)
{
    const struct facts *facts = &action->inspection->nodes[node];
    return facts->is_read && facts->in_recovery && action->record.nodes[node].spec.promote != PROMOTE_NEVER;
}

unsigned effects_of_losing(const struct action *action, uint32_t other)
{
    /* A failover succeeds without the old primary, and without a standby that only serves queries. */
    const struct node_spec *spec = &action->record.nodes[other].spec;
    bool is_needed = other != action->record.primary && (spec->sync || spec->promote != PROMOTE_NEVER);
    return is_needed ? EFFECT_UNFIT : EFFECT_NO_SWITCHOVER_TO;
}

static const struct snapshot *snapshot_of(const struct action *action, uint32_t node)
{
    return &action->inspection->nodes[node].snapshot;
}

static const char *name_of(const struct action *action, uint32_t node)
{
    return action->record.nodes[node].spec.name;
}

/* --- Limits: PostgreSQL stops replay on a standby whose value is lower than its primary's. */

static const char *const limits[] = {"max_connections", "max_prepared_transactions",
                                     "max_locks_per_transaction", "max_wal_senders", "max_worker_processes"};

static void compare_limit_with_primary(struct action *action, uint32_t node, const char *name)
{
    uint32_t primary = action->record.primary;
    long running = snapshot_running_number(snapshot_of(action, node), name);
    long configured = snapshot_configured_number(snapshot_of(action, node), name);
    long needed = snapshot_running_number(snapshot_of(action, primary), name);
    long needed_later = snapshot_configured_number(snapshot_of(action, primary), name);
    struct finding *finding = NULL;
    if (running < needed) {
        finding =
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_UNUSABLE, .code = "limit_too_low"), node,
                        "%s is %ld, lower than %ld on primary %s, so PostgreSQL stops replay here", name,
                        running, needed, name_of(action, primary));
    } else if (configured < needed) {
        finding = finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "limit_too_low"), node,
                              "%s will be %ld after a restart, lower than %ld on primary %s, so this standby"
                              " would not start",
                              name, configured, needed, name_of(action, primary));
    } else if (running < needed_later) {
        needed = needed_later;
        finding =
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "limit_too_low"), node,
                        "%s is %ld, but will be %ld on primary %s after its restart, which stops replay here",
                        name, running, needed, name_of(action, primary));
    }
    if (finding != NULL) {
        finding_set_fix(finding, "Set %s to at least %ld on %s and restart it.", name, needed,
                        name_of(action, node));
    }
}

static void compare_limit_as_primary(struct action *action, uint32_t node, const char *name)
{
    long own = snapshot_running_number(snapshot_of(action, node), name);
    /* From PostgreSQL 14 on, such a standby pauses replay but still acknowledges commits, so a failover succeeds.
     * Before, it shuts down. */
    bool do_standbys_survive = action->inspection->nodes[node].version >= 140000;
    for (uint32_t other = 0; other < NODES_MAX; other++) {
        /* The old primary is restarted before it follows. */
        long others = other == action->record.primary
                          ? snapshot_configured_number(snapshot_of(action, other), name)
                          : snapshot_running_number(snapshot_of(action, other), name);
        if (action->inspection->nodes[other].is_read && other != node && others < own) {
            finding_set_fix(
                finding_add(
                    action,
                    FINDING(FINDING_WARNING,
                            do_standbys_survive ? EFFECT_NO_SWITCHOVER_TO : effects_of_losing(action, other),
                            .code = "limit_too_high"),
                    node,
                    "%s is %ld here but %s%ld on %s, which could not replay this node's WAL"
                    " after a promotion",
                    name, own,
                    others == snapshot_running_number(snapshot_of(action, other), name) ? "" : "will be ",
                    others, name_of(action, other)),
                "Set %s to %ld on %s%s, or lower it on %s and restart that node.", name, own,
                name_of(action, other), other == action->record.primary ? "" : " and restart it",
                name_of(action, node));
        }
    }
}

/* --- What a candidate would do differently as the primary */

static void compare_equal(struct action *action, uint32_t node, const char *name)
{
    uint32_t primary = action->record.primary;
    const char *running = snapshot_row(snapshot_of(action, node), name).setting,
               *wanted = snapshot_row(snapshot_of(action, primary), name).setting,
               *later = snapshot_row(snapshot_of(action, node), name).configured,
               *wanted_later = snapshot_row(snapshot_of(action, primary), name).configured;
    bool is_reloaded = strcmp(name, "ssl") == 0 || strcmp(name, "output_plugin_libraries") == 0;
    struct finding *finding = NULL;
    if (strcmp(running, wanted) != 0) {
        finding = finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "setting_differs"), node,
                              "%s is '%.70s' here but '%.70s' on primary %s", name, running, wanted,
                              name_of(action, primary));
    } else if (strcasecmp(later, wanted_later) != 0 && !is_reloaded) {
        finding = finding_add(action, FINDING(FINDING_WARNING, 0, .code = "setting_differs"), node,
                              "after a restart, %s will be '%.60s' here but '%.60s' on primary %s", name,
                              later, wanted_later, name_of(action, primary));
    }
    if (finding != NULL) {
        finding_set_fix(finding, "Set the same %s on both nodes%s.", name,
                        is_reloaded ? " and reload" : " and restart the one that changed");
    }
}

static bool archives(const struct action *action, uint32_t node)
{
    const struct snapshot *snapshot = snapshot_of(action, node);
    return strcmp(snapshot_row(snapshot, "archive_mode").setting, "off") != 0 &&
           (*snapshot_row(snapshot, "archive_command").configured != '\0' ||
            *snapshot_row(snapshot, "archive_library").configured != '\0');
}

/* pgregent's own value is in postgresql.auto.conf, and is removed at a promotion. */
static bool stays_read_only(const struct action *action, uint32_t node)
{
    const struct snapshot *snapshot = snapshot_of(action, node);
    const char *name = "default_transaction_read_only";
    return value_is(row_value_with(snapshot_row(snapshot, name), snapshot_base_line(snapshot, name)), "on");
}

static void compare_as_primary(struct action *action, uint32_t node)
{
    static const char *const equal[] = {"wal_level", "track_commit_timestamp", "shared_preload_libraries",
                                        "output_plugin_libraries", "ssl"};
    uint32_t primary = action->record.primary;
    for (size_t i = 0; i < sizeof equal / sizeof equal[0]; i++) {
        compare_equal(action, node, equal[i]);
    }
    const char *checksums = snapshot_row(snapshot_of(action, node), "data_checksums").setting,
               *on_primary = snapshot_row(snapshot_of(action, primary), "data_checksums").setting;
    if (strcmp(checksums, on_primary) != 0) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, 0, .code = "checksums_differ"), node,
                        "data_checksums is %s, but %s on %s", checksums, on_primary,
                        name_of(action, primary)),
            "Turn them on with pg_checksums, on one stopped standby at a time. Until then a rewind can need a"
            " clone, and a major upgrade is refused.");
    }
    if (archives(action, primary) && !archives(action, node)) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "candidate_does_not_archive"),
                        node,
                        "archive_mode is off or archive_command is empty, so WAL archiving would stop"
                        " if this node replaced %s",
                        name_of(action, primary)),
            "Set archive_mode and archive_command as on the primary. archive_mode needs a restart.");
    }
    if (stays_read_only(action, node) && !stays_read_only(action, primary)) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_UNFIT, .code = "candidate_read_only"), node,
                        "default_transaction_read_only is on, so this node would refuse writes after"
                        " a promotion"),
            "Remove the setting from postgresql.conf and reload. A standby is read-only without it.");
    }
}

/* Only an agent can have the new primary archive what the old one had not. */
static void judge_archive_gap(struct action *action)
{
    const struct executor_options *options = &action->executor->options;
    uint32_t primary = action->record.primary;
    bool has_agents = false;
    for (unsigned i = 0; i < options->n_hooks; i++) {
        has_agents |= options->hooks[i].is_agent &&
                      hook_serves(&options->hooks[i], action->record.settings.cluster, HOOK_REJOIN);
    }
    if (!has_agents && archives(action, primary) &&
        strcmp(snapshot_row(snapshot_of(action, primary), "archive_mode").setting, "on") == 0) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, 0, .code = "archive_gap_possible"), NO_NODE,
                        "archive_mode is on and the nodes have no agents, so a failover can leave"
                        " a gap in the WAL archive"),
            "Set up pgregent-agent, or use archive_mode = always. See docs/reference/archiving.md.");
    }
}

static void count_synchronous_standbys(struct action *action)
{
    const struct record *record = &action->record;
    const bool blocks = record->settings.on_shortage == ON_SHORTAGE_BLOCK;
    nodeset synchronous = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node_spec *spec = &record->nodes[i].spec;
        synchronous |= spec->name[0] != '\0' && spec->sync && i != record->primary ? NODE_BIT(i) : 0;
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        unsigned left = nodeset_count(synchronous & record_sync_pool(record, i));
        if (is_candidate(action, i) && left < record->settings.acks) {
            finding_set_fix(
                finding_add(
                    action, blocks ? FINDING(FINDING_WARNING, 0, .code = REASON_NO_SPARE_STANDBY) : PASSED,
                    NO_NODE,
                    "a failover to %s would leave too few synchronous standbys%s (%u of %u), so commits would"
                    " %s until the old primary rejoins",
                    name_of(action, i), settings_elsewhere(&record->settings), left, record->settings.acks,
                    blocks ? "block" : "be less protected"),
                "%s", blocks ? "Add a standby, or review durability.acks and durability.on_shortage." : "");
            return;
        }
    }
}

void compare_nodes(struct action *action)
{
    const struct inspection *it = action->inspection;
    const struct facts *primary = &it->nodes[action->record.primary];
    for (uint32_t node = 0; primary->is_read && node < NODES_MAX; node++) {
        unsigned n_before = it->n_findings;
        if (!it->nodes[node].is_read || !it->nodes[node].in_recovery) {
            continue;
        }
        if (it->nodes[node].version / 10000 != primary->version / 10000) {
            finding_set_fix(finding_add(action,
                                        FINDING(FINDING_ERROR, EFFECT_UNUSABLE, .code = "version_differs"),
                                        node, "it runs PostgreSQL %u, but the primary runs %u",
                                        it->nodes[node].version / 10000, primary->version / 10000),
                            "Install the primary's major version and clone this node with pg_basebackup.");
        }
        for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
            compare_limit_with_primary(action, node, limits[i]);
            if (is_candidate(action, node)) {
                compare_limit_as_primary(action, node, limits[i]);
            }
        }
        if (is_candidate(action, node)) {
            compare_as_primary(action, node);
        }
        if (it->n_findings == n_before) {
            finding_add(action, PASSED, node, "its settings are compatible with those of the other nodes");
        }
    }
    count_synchronous_standbys(action);
    judge_archive_gap(action);
}
