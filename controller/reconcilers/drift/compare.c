#include "controller/reconcilers/drift/compare.h"

#include <stdlib.h>
#include <string.h>

#include "base/fields.h"
#include "base/memory.h"
#include "cluster/declaration.h"
#include "cluster/hba.h"
#include "controller/reconcilers/drift/exemptions.h"
#include "controller/diagnosis/snapshot/value.h"

struct difference {
    const char *kind, *name, *text;
    const char *rule;
    const struct parameter *own; /* NULL for a rule. */
    const char *expected;
    bool is_checked;
};

static const char *name_of(const struct cluster_snapshot *cluster, uint32_t node)
{
    return cluster->record->nodes[node].spec.name;
}

static json_t *encode(const char *text)
{
    return text == NULL ? json_null() : fields_encode_text(text, strlen(text) + 1);
}

static void add(json_t *list, const char *node, struct difference it)
{
    const bool has_values = it.own != NULL && !it.own->is_secret;
    (void)json_array_append_new(list, json_pack("{s:s, s:s, s:s, s:o, s:o, s:o, s:b, s:o}", "node", node,
                                                "kind", it.kind, "name", it.name, "rule", encode(it.rule),
                                                "value", encode(has_values ? it.own->configured : NULL),
                                                "expected", encode(has_values ? it.expected : NULL),
                                                "checked", it.is_checked, "text", encode(it.text)));
}

/* --- Parameters */

static const char *show_value(const struct parameter *it, const char *value, char ret_text[PHRASE_SIZE])
{
    if (value == NULL || *value == '\0') {
        return value == NULL ? "not set" : "empty";
    }
    if (it->is_secret) {
        return "a hidden value";
    }
    return text_format(ret_text, PHRASE_SIZE, strcmp(it->type, "string") == 0 ? "'%.120s%s'" : "%.120s%s",
                       value, strlen(value) > 120 ? "..." : "");
}
#define SHOW_VALUE(it, value) show_value((it), (value), (char[PHRASE_SIZE]){0})

static const char *name_origin(const struct parameter *it)
{
    return strcmp(it->origin, "postgresql.auto.conf") == 0 ? "ALTER SYSTEM"
           : *it->origin == '\0'                           ? "default"
                                                           : it->origin;
}

/* "128MB on db1 (1GB after a restart, ALTER SYSTEM)" */
static const char *describe(const struct parameter *it, const char *name, const char *node,
                            char ret_text[PHRASE_SIZE])
{
    const char *later = values_are_equal(name, it->running, it->configured) || it->is_secret
                            ? ""
                            : PHRASE("%s after a %s, ", SHOW_VALUE(it, it->configured),
                                     it->needs_restart ? "restart" : "reload");
    return text_format(ret_text, PHRASE_SIZE, "%s on %s (%s%s)", SHOW_VALUE(it, it->running), node, later,
                       name_origin(it));
}

/* The agent's own file may hold an earlier version, or a limit that has to stay high for now. */
static bool is_overridden(const struct parameter *it, const char *name, const char *declared)
{
    if (strcmp(it->origin, "pgregent.conf") == 0 || parameter_is_managed(name)) {
        return false;
    }
    char *wanted = value_normalize(it->type, it->unit, declared);
    const bool is = *it->origin == '\0' || !values_are_equal(name, it->configured, wanted);
    free(wanted);
    return is;
}

/* Adds the names to @overridden. */
static void find_overridden(const struct cluster_snapshot *cluster, uint32_t node, json_t *overridden,
                            json_t *list)
{
    const struct snapshot *snapshot = &cluster->nodes[node];
    json_t *settings = declaration_for_node(cluster->declaration, name_of(cluster, node)), *value;
    const char *name;
    json_object_foreach(json_object_get(settings, "parameters"), name, value)
    {
        const char *declared = json_string_value(value);
        struct parameter it = parameter_read(snapshot, snapshot, name);
        if (is_overridden(&it, name, declared) && !drift_is_ignored(snapshot, name)) {
            (void)json_object_set_new(overridden, name, json_true());
            add(list, name_of(cluster, node),
                (struct difference){.kind = "overridden",
                                    .name = name,
                                    .text = TEXT("%s is declared as '%.120s', but is %s on %s (%s)", name,
                                                 declared, SHOW_VALUE(&it, it.configured),
                                                 name_of(cluster, node), name_origin(&it)),
                                    .own = &it,
                                    .expected = declared});
        }
        parameter_release(&it);
    }
    json_decref(settings);
}

static void add_names(const struct snapshot *snapshot, json_t *names)
{
    for (size_t i = 0; i < snapshot->n_rows + snapshot->n_lines; i++) {
        const char *name =
            i < snapshot->n_rows ? snapshot->rows[i].name : snapshot->lines[i - snapshot->n_rows].name;
        if (*name != '\0' && snapshot_sets(snapshot, name)) {
            (void)json_object_set_new(names, name, json_true());
        }
    }
}

json_t *drift_list_parameters(const struct snapshot *a, const struct snapshot *b)
{
    json_t *names = json_object();
    add_names(a, names);
    add_names(b, names);
    char *text = json_dumps(names, JSON_SORT_KEYS); /* Differences are listed by name. */
    json_t *sorted = text != NULL ? json_loads(text, 0, NULL) : NULL;
    free(text);
    json_decref(sorted != NULL ? names : NULL);
    return sorted != NULL ? sorted : names;
}

static void compare_parameters(const struct cluster_snapshot *cluster, uint32_t node,
                               const json_t *overridden, json_t *list)
{
    const uint32_t primary = cluster->record->primary;
    json_t *names = drift_list_parameters(&cluster->nodes[primary], &cluster->nodes[node]), *entry;
    const char *name;
    json_object_foreach(names, name, entry)
    {
        char own_text[PHRASE_SIZE], wanted_text[PHRASE_SIZE];
        struct parameter own = parameter_read(&cluster->nodes[node], &cluster->nodes[primary], name);
        struct parameter wanted = parameter_read(&cluster->nodes[primary], &cluster->nodes[node], name);
        own.is_secret = wanted.is_secret = own.is_secret || wanted.is_secret;
        if ((!values_are_equal(name, own.running, wanted.running) ||
             !values_are_equal(name, own.configured, wanted.configured)) &&
            json_object_get(overridden, name) == NULL && !parameter_is_exempt(cluster, node, name)) {
            add(list, name_of(cluster, node),
                (struct difference){.kind = "parameter",
                                    .name = name,
                                    .text =
                                        TEXT("%s is %s, but %s", name,
                                             describe(&wanted, name, name_of(cluster, primary), wanted_text),
                                             describe(&own, name, name_of(cluster, node), own_text)),
                                    .own = &own,
                                    .expected = wanted.configured,
                                    .is_checked = parameter_is_checked(cluster, node, name)});
        }
        parameter_release(&own);
        parameter_release(&wanted);
    }
    json_decref(names);
}

/* --- Rules */

void drift_find_moved(const struct access_rules *ours, const struct access_rules *theirs, bool *ret_moved)
{
    const struct access_rule **places = allocate((ours->n + 1) * sizeof(const struct access_rule *));
    for (size_t i = ours->n; i-- > 0;) {
        places[i] = rules_find(theirs, &ours->list[i]);
        for (size_t later = i + 1; places[i] != NULL && !ret_moved[i] && later < ours->n; later++) {
            ret_moved[i] =
                places[later] != NULL && places[later] < places[i] && rules_compete(places[i], places[later]);
        }
    }
    free(places);
}

static void add_rule(json_t *list, const char *node, enum rule_file file, const struct access_rule *rule,
                     const char *kind, const char *phrase)
{
    const char *shown = PHRASE("%.400s%s", rule->text, *rule->options == '\0' ? "" : " (options hidden)");
    add(list, node,
        (struct difference){.kind = kind,
                            .name = rule_file_names[file],
                            .text = TEXT("%s %s: %s", rule_file_names[file], phrase, shown),
                            .rule = shown});
}

static void compare_rules(const struct cluster_snapshot *cluster, uint32_t node, enum rule_file file,
                          json_t *list)
{
    const uint32_t primary = cluster->record->primary;
    const char *name = name_of(cluster, node), *primary_name = name_of(cluster, primary);
    const nodeset both = NODE_BIT(node) | NODE_BIT(primary);
    struct access_rules wanted = shared_rules(cluster, primary, file, both),
                        own = shared_rules(cluster, node, file, both);
    bool *moved = allocate(wanted.n + 1);
    if (file == FILE_HBA) {
        drift_find_moved(&wanted, &own, moved);
    }
    for (size_t i = 0; i < wanted.n; i++) {
        if (rules_find(&own, &wanted.list[i]) == NULL) {
            add_rule(list, name, file, &wanted.list[i], "rule_missing",
                     PHRASE("has this rule on %s, but not on %s", primary_name, name));
        } else if (moved[i]) {
            add_rule(list, name, file, &wanted.list[i], "rule_moved",
                     PHRASE("has this rule further down on %s than on %s", name, primary_name));
        }
    }
    for (size_t i = 0; i < own.n; i++) {
        if (rules_find(&wanted, &own.list[i]) == NULL) {
            add_rule(list, name, file, &own.list[i], "rule_extra",
                     PHRASE("has this rule on %s, but not on %s", name, primary_name));
        }
    }
    free(moved);
    free(wanted.list);
    free(own.list);
}

static bool rejects(const char *line)
{
    json_t *rule = hba_parse(line);
    const bool does = hba_rejects(rule);
    json_decref(rule);
    return does;
}

/* Adds a rule by which @node could refuse a client that the primary admits, if there is one. A rule for a role does not
 * count, because a promotion switches it. */
static void find_refusal(const struct cluster_snapshot *cluster, uint32_t node, json_t *list)
{
    struct access_rules wanted = shared_rules(cluster, cluster->record->primary, FILE_HBA, 0),
                        own = shared_rules(cluster, node, FILE_HBA, 0);
    for (size_t i = 0; i < wanted.n + own.n; i++) {
        const bool is_own = i >= wanted.n;
        const struct access_rule *rule = is_own ? &own.list[i - wanted.n] : &wanted.list[i];
        if (!rules_have_text(is_own ? &wanted : &own, rule->text) && rejects(rule->text) == is_own) {
            (void)json_array_append_new(list,
                                        json_pack("{s:s, s:b, s:o}", "node", name_of(cluster, node), "has_it",
                                                  is_own, "rule", encode(PHRASE("%.300s", rule->text))));
            break;
        }
    }
    free(wanted.list);
    free(own.list);
}

/* Its agent has not switched the rules, as when that was down during a promotion. */
static void find_wrong_role(const struct cluster_snapshot *cluster, uint32_t node, json_t *list)
{
    const enum rule_role role = node == cluster->record->primary ? ON_PRIMARY : ON_STANDBYS;
    const struct access_rules *present = &cluster->nodes[node].rules[FILE_HBA];
    struct access_rules wanted = {0}, unwanted = {0};
    rules_read_declared(&wanted, FILE_HBA, json_object_get(cluster->declaration, rule_role_names[role]));
    const size_t n_for_role = wanted.n;
    rules_read_declared(&wanted, FILE_HBA, cluster->declaration);
    rules_read_declared(&wanted, FILE_HBA, declared_for_node(cluster, node));
    rules_read_declared(&unwanted, FILE_HBA,
                        json_object_get(cluster->declaration,
                                        rule_role_names[role == ON_PRIMARY ? ON_STANDBYS : ON_PRIMARY]));
    for (size_t i = 0; i < n_for_role + unwanted.n; i++) {
        const struct access_rule *rule = i < n_for_role ? &wanted.list[i] : &unwanted.list[i - n_for_role];
        if (rules_have_text(present, rule->text) != rules_have_text(&wanted, rule->text)) {
            add_rule(
                list, name_of(cluster, node), FILE_HBA, rule, "rule_of_role",
                PHRASE("on %s %s this rule for the %s", name_of(cluster, node),
                       i < n_for_role ? "lacks" : "still has",
                       rule_role_names[(i < n_for_role) == (role == ON_PRIMARY) ? ON_PRIMARY : ON_STANDBYS]));
        }
    }
    rules_release(&wanted);
    rules_release(&unwanted);
}

/* Adds the rules that are declared for @owner and not for @other. One of them is @candidate, and one the primary. */
static void list_node_rules(const struct cluster_snapshot *cluster, uint32_t candidate, uint32_t owner,
                            uint32_t other, json_t *list)
{
    struct access_rules own = {0}, others = {0};
    rules_read_declared(&own, FILE_HBA, declared_for_node(cluster, owner));
    rules_read_declared(&others, FILE_HBA, declared_for_node(cluster, other));
    for (size_t i = 0; i < own.n; i++) {
        if (rules_find(&others, &own.list[i]) == NULL) {
            (void)json_array_append_new(
                list, json_pack("{s:s, s:s, s:o}", "node", name_of(cluster, candidate), "declared_for",
                                name_of(cluster, owner), "rule", encode(PHRASE("%.400s", own.list[i].text))));
        }
    }
    rules_release(&own);
    rules_release(&others);
}

/* --- The cluster */

bool drift_is_compared(const struct cluster_snapshot *cluster, uint32_t node)
{
    const struct record *record = cluster->record;
    return node != record->primary && record->nodes[node].spec.promote != PROMOTE_NEVER &&
           cluster->is_read[node] && cluster->is_read[record->primary];
}

static bool takes_part(const struct snapshot *snapshot, enum rule_file file)
{
    return snapshot->unread[file][0] == '\0' && !drift_is_ignored(snapshot, rule_file_names[file]);
}

bool drift_is_file_compared(const struct cluster_snapshot *cluster, uint32_t node, enum rule_file file)
{
    return drift_is_compared(cluster, node) && takes_part(&cluster->nodes[node], file) &&
           takes_part(&cluster->nodes[cluster->record->primary], file);
}

static void add_gap(json_t *gaps, const char *node, const char *file, const char *reason)
{
    if (*reason != '\0') {
        (void)json_array_append_new(
            gaps, json_pack("{s:s, s:s?, s:o}", "node", node, "file", file, "reason", encode(reason)));
    }
}

json_t *drift_compare(const struct cluster_snapshot *cluster)
{
    json_t *compared = json_array(), *list = json_array(), *gaps = json_array(), *node_rules = json_array();
    json_t *refusals = json_array();
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        const struct snapshot *snapshot = &cluster->nodes[node];
        json_t *overridden = json_object();
        add_gap(gaps, name_of(cluster, node), NULL, cluster->failures[node]);
        if (cluster->is_read[node]) {
            find_overridden(cluster, node, overridden, list);
        }
        if (cluster->is_read[node] && *snapshot->unread[FILE_HBA] == '\0') {
            find_wrong_role(cluster, node, list);
        }
        if (drift_is_compared(cluster, node)) {
            (void)json_array_append_new(compared, json_string(name_of(cluster, node)));
            compare_parameters(cluster, node, overridden, list);
        }
        for (enum rule_file file = 0; file < FILE_NR; file++) {
            add_gap(gaps, name_of(cluster, node), rule_file_names[file], snapshot->unread[file]);
            if (drift_is_file_compared(cluster, node, file)) {
                compare_rules(cluster, node, file, list);
            }
        }
        if (drift_is_file_compared(cluster, node, FILE_HBA)) {
            find_refusal(cluster, node, refusals);
            list_node_rules(cluster, node, cluster->record->primary, node, node_rules);
            list_node_rules(cluster, node, node, cluster->record->primary, node_rules);
        }
        json_decref(overridden);
    }
    return json_pack("{s:o, s:s, s:o, s:o, s:o, s:o}", "refusals", refusals, "primary",
                     name_of(cluster, cluster->record->primary), "compared", compared, "differences", list,
                     "node_rules", node_rules, "not_compared", gaps);
}
