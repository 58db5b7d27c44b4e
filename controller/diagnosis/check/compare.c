/* Settings that have to agree across nodes, and whether enough standbys would be left after a failover. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "controller/act/steps/settings.h"
#include "controller/core/sites.h"
#include "controller/diagnosis/check/inspection.h"

#define X(name, text) text,
static const char *const compared_names[] = {COMPARED_MAP(X)};
#undef X

/* pgregent's own default_transaction_read_only is in postgresql.auto.conf, and is removed at a promotion. */
#define X(name, text) "'" text "', "
static const char compared_sql[] =
    "SELECT name, s.setting, CASE WHEN source = 'command line' THEN s.setting"
    " ELSE coalesce(f.setting, boot_val) END FROM pg_settings AS s"
    " LEFT JOIN (SELECT DISTINCT ON (1) lower(name) AS name, setting FROM pg_file_settings"
    " WHERE name <> 'default_transaction_read_only' OR sourcefile NOT LIKE '%postgresql.auto.conf'"
    " ORDER BY 1, seqno DESC) AS f USING (name) WHERE name = ANY (ARRAY[" COMPARED_MAP(X) "NULL])";
#undef X

void run_read_compared(struct action *action, int step)
{
    enum { START, READ };
    struct facts *facts = &action->inspection->nodes[action->command.node];
    if (step == START) {
        action_ask(action, action->look, READ, "%s", compared_sql);
        return;
    }
    for (int row = 0; row < PQntuples(action->answer); row++) {
        for (unsigned i = 0; i < COMPARED_NR; i++) {
            struct compared_value *value = &facts->compared[i];
            if (strcmp(action_text(action, row, 0), compared_names[i]) == 0) {
                (void)snprintf(value->running, sizeof value->running, "%s", action_text(action, row, 1));
                (void)snprintf(value->configured, sizeof value->configured, "%s",
                               action_text(action, row, 2));
            }
        }
    }
    facts->is_read = true;
    action_return(action);
}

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

static const struct compared_value *value_of(const struct action *action, uint32_t node,
                                             enum compared setting)
{
    return &action->inspection->nodes[node].compared[setting];
}

static const char *name_of(const struct action *action, uint32_t node)
{
    return action->record.nodes[node].spec.name;
}

static long number(const char *text)
{
    return strtol(text, NULL, 0);
}

/* Booleans in configuration files may be abbreviated. */
static bool is_on(const char *text)
{
    return strcasecmp(text, "on") == 0 || (text[0] != '\0' && strchr("tTyY1", text[0]) != NULL);
}

/* --- Limits: PostgreSQL stops replay on a standby whose value is lower than its primary's. */

static void compare_limit_with_primary(struct action *action, uint32_t node, enum compared setting)
{
    uint32_t primary = action->record.primary;
    const char *name = compared_names[setting];
    long running = number(value_of(action, node, setting)->running);
    long configured = number(value_of(action, node, setting)->configured);
    long needed = number(value_of(action, primary, setting)->running);
    long needed_later = number(value_of(action, primary, setting)->configured);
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

static void compare_limit_as_primary(struct action *action, uint32_t node, enum compared setting)
{
    long own = number(value_of(action, node, setting)->running);
    /* From PostgreSQL 14 on, such a standby pauses replay but still acknowledges commits, so a failover succeeds.
     * Before, it shuts down. */
    bool do_standbys_survive = action->inspection->nodes[node].version >= 140000;
    for (uint32_t other = 0; other < NODES_MAX; other++) {
        /* The old primary is restarted before it follows. */
        const struct compared_value *value = value_of(action, other, setting);
        long others = number(other == action->record.primary ? value->configured : value->running);
        if (action->inspection->nodes[other].is_read && other != node && others < own) {
            finding_set_fix(finding_add(action,
                                        FINDING(FINDING_WARNING,
                                                do_standbys_survive ? EFFECT_NO_SWITCHOVER_TO
                                                                    : effects_of_losing(action, other),
                                                .code = "limit_too_high"),
                                        node,
                                        "%s is %ld here but %ld on %s, which could not replay this node's WAL"
                                        " after a promotion",
                                        compared_names[setting], own, others, name_of(action, other)),
                            "Set %s to %ld on %s%s, or lower it on %s and restart that node.",
                            compared_names[setting], own, name_of(action, other),
                            other == action->record.primary ? "" : " and restart it", name_of(action, node));
        }
    }
}

/* --- What a candidate would do differently as the primary */

static void compare_equal(struct action *action, uint32_t node, enum compared setting)
{
    uint32_t primary = action->record.primary;
    const struct compared_value *own = value_of(action, node, setting),
                                *wanted = value_of(action, primary, setting);
    const char *name = compared_names[setting];
    bool is_pending = setting == COMPARED_TRACK_COMMIT_TIMESTAMP
                          ? is_on(own->configured) != is_on(wanted->configured)
                          : strcasecmp(own->configured, wanted->configured) != 0;
    bool is_reloaded = setting == COMPARED_SSL || setting == COMPARED_OUTPUT_PLUGIN_LIBRARIES;
    struct finding *finding = NULL;
    if (strcmp(own->running, wanted->running) != 0) {
        finding = finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "setting_differs"), node,
                              "%s is '%.70s' here but '%.70s' on primary %s", name, own->running,
                              wanted->running, name_of(action, primary));
    } else if (is_pending && !is_reloaded) {
        finding = finding_add(action, FINDING(FINDING_WARNING, 0, .code = "setting_differs"), node,
                              "after a restart, %s will be '%.60s' here but '%.60s' on primary %s", name,
                              own->configured, wanted->configured, name_of(action, primary));
    }
    if (finding != NULL) {
        finding_set_fix(finding, "Set the same %s on both nodes%s.", name,
                        is_reloaded ? " and reload" : " and restart the one that changed");
    }
}

static bool archives(const struct action *action, uint32_t node)
{
    return strcmp(value_of(action, node, COMPARED_ARCHIVE_MODE)->running, "off") != 0 &&
           (value_of(action, node, COMPARED_ARCHIVE_COMMAND)->configured[0] != '\0' ||
            value_of(action, node, COMPARED_ARCHIVE_LIBRARY)->configured[0] != '\0');
}

static void compare_as_primary(struct action *action, uint32_t node)
{
    static const enum compared equal[] = {COMPARED_WAL_LEVEL, COMPARED_TRACK_COMMIT_TIMESTAMP,
                                          COMPARED_SHARED_PRELOAD_LIBRARIES, COMPARED_OUTPUT_PLUGIN_LIBRARIES,
                                          COMPARED_SSL};
    uint32_t primary = action->record.primary;
    for (size_t i = 0; i < sizeof equal / sizeof equal[0]; i++) {
        compare_equal(action, node, equal[i]);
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
    if (is_on(value_of(action, node, COMPARED_READ_ONLY)->configured) &&
        !is_on(value_of(action, primary, COMPARED_READ_ONLY)->configured)) {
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
        strcmp(value_of(action, primary, COMPARED_ARCHIVE_MODE)->running, "on") == 0) {
        finding_set_fix(finding_add(action, FINDING(FINDING_WARNING, 0, .code = "archive_gap_possible"),
                                    NO_NODE,
                                    "archive_mode is on and the nodes have no agents, so a failover can leave"
                                    " a gap in the WAL archive"),
                        "Set up pgregent-agent, or use archive_mode = always. See docs/archiving.md.");
    }
}

static void count_synchronous_standbys(struct action *action)
{
    const struct record *record = &action->record;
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
                    action, FINDING(FINDING_WARNING, 0, .code = REASON_NO_SPARE_STANDBY), NO_NODE,
                    "a failover to %s would leave too few synchronous standbys%s (%u of %u), so commits would"
                    " %s until the old primary rejoins",
                    name_of(action, i), settings_elsewhere(&record->settings), left, record->settings.acks,
                    record->settings.on_shortage == ON_SHORTAGE_BLOCK ? "block" : "be less protected"),
                "Add a standby, or review durability.acks and durability.on_shortage.");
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
        for (enum compared setting = 0; setting <= COMPARED_MAX_WORKER_PROCESSES; setting++) {
            compare_limit_with_primary(action, node, setting);
            if (is_candidate(action, node)) {
                compare_limit_as_primary(action, node, setting);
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
