#include "controller/reconcilers/drift/adoption.h"

#include <stdlib.h>
#include <string.h>

#include "base/fields.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "cluster/declaration.h"
#include "cluster/permission.h"
#include "controller/reconcilers/drift/compare.h"
#include "controller/reconcilers/drift/exemptions.h"
#include "controller/diagnosis/snapshot/value.h"

#define NOT_UTF8 "It is not in UTF-8."

struct adoption {
    const struct cluster_snapshot *cluster;
    json_t *declaration, *left_out;
};

static void leave_out(struct adoption *adoption, const char *name, const char *rule, const char *reason)
{
    json_t *entry = json_pack("{s:s, s:o, s:o}", "name", name, "rule",
                              rule == NULL ? json_null() : fields_encode_text(rule, strlen(rule) + 1),
                              "reason", fields_encode_text(reason, strlen(reason) + 1));
    bool is_new = true;
    for (size_t i = 0; i < json_array_size(adoption->left_out); i++) {
        is_new &= !json_equal(entry, json_array_get(adoption->left_out, i));
    }
    if (is_new) {
        (void)json_array_append(adoption->left_out, entry);
    }
    json_decref(entry);
}

static bool is_utf8(const char *text)
{
    json_t *json = json_string(text);
    const bool is = json != NULL;
    json_decref(json);
    return is;
}

/* --- Parameters */

static bool is_declared_as(const json_t *scope, const char *name, const struct parameter *it)
{
    const char *declared = json_string_value(json_object_get(json_object_get(scope, "parameters"), name));
    char *value = declared == NULL ? NULL : value_normalize(it->type, it->unit, declared);
    const bool is = value != NULL && values_are_equal(name, value, it->configured);
    free(value);
    return is;
}

/* A value for the whole cluster would override that node's own. NULL: there is none. */
static const char *find_node_apart(const struct cluster_snapshot *cluster, const char *name)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (cluster->is_read[i] && drift_is_ignored(&cluster->nodes[i], name) &&
            json_object_get(json_object_get(declared_for_node(cluster, i), "parameters"), name) == NULL) {
            return cluster->record->nodes[i].spec.name;
        }
    }
    return NULL;
}

static void declare(struct adoption *adoption, const char *name, const struct parameter *wanted)
{
    struct error err = {0};
    const char *apart = find_node_apart(adoption->cluster, name);
    if (apart != NULL) {
        leave_out(
            adoption, name, NULL,
            PHRASE("%s keeps a value of its own. Declare that first, with \"pgregent config set --node %s\".",
                   apart, apart));
    } else if (wanted->is_secret) {
        leave_out(adoption, name, NULL,
                  "It may contain a secret. If it does not, declare it with \"pgregent config set\".");
    } else if (!is_utf8(wanted->configured)) {
        leave_out(adoption, name, NULL, NOT_UTF8);
    } else if (declaration_check_parameter(name, wanted->configured, false, &err) != ERR_OK) {
        leave_out(adoption, name, NULL, *err.detail != '\0' ? err.detail : err.message);
    } else {
        if (json_object_get(adoption->declaration, "parameters") == NULL) {
            (void)json_object_set_new(adoption->declaration, "parameters", json_object());
        }
        (void)json_object_set_new(json_object_get(adoption->declaration, "parameters"), name,
                                  json_string(wanted->configured));
    }
}

static void adopt_parameter(struct adoption *adoption, uint32_t node, const char *name, bool is_overridden)
{
    const struct cluster_snapshot *cluster = adoption->cluster;
    const uint32_t primary = cluster->record->primary;
    const char *node_name = cluster->record->nodes[node].spec.name;
    struct parameter own = parameter_read(&cluster->nodes[node], &cluster->nodes[primary], name);
    struct parameter wanted = parameter_read(&cluster->nodes[primary], &cluster->nodes[node], name);
    if (is_overridden &&
        (node != primary || *own.origin == '\0' || parameter_is_exempt(cluster, node, name))) {
        leave_out(adoption, name, NULL,
                  PHRASE("It is declared, but %s has another value. Remove that there.", node_name));
    } else if (wanted.configured == NULL) {
        leave_out(adoption, name, NULL, PHRASE("The primary does not set it. Remove it on %s.", node_name));
    } else if (!is_overridden && (values_are_equal(name, own.configured, wanted.configured) ||
                                  is_declared_as(cluster->declaration, name, &wanted))) {
        leave_out(adoption, name, NULL,
                  PHRASE("The files agree already, and wait for a %s.",
                         wanted.needs_restart ? "restart" : "reload"));
    } else {
        declare(adoption, name, &wanted);
    }
    parameter_release(&own);
    parameter_release(&wanted);
}

/* --- Rules. Declared ones come before a file's own. So a rule can only be declared together with each earlier one that
 * competes with it: otherwise it could overtake a "reject". */

struct place {
    bool is_wanted;       /* It is missing or further down on a candidate, or is declared already. */
    const char *declared; /* Its line in the declaration; NULL: none. */
    const char *obstacle; /* Why it cannot be declared; NULL: it can. */
};

static const char *find_obstacle(enum rule_file file, const struct access_rule *rule)
{
    struct error err;
    static const struct allowance by_default;
    const char *word;
    if (*rule->options != '\0') {
        return "It has options, which may contain a secret. Copy it by hand, or use \"pgregent config edit\".";
    }
    if (file == FILE_HBA && !permits_hba_rule(&by_default, rule->text, &word)) {
        return "Its method needs settings.allow in each agent.yaml. Then use \"pgregent config edit\".";
    }
    if (!is_utf8(rule->text)) {
        return NOT_UTF8;
    }
    return declaration_check_rule(rule_sections[file], rule->text, &err) != ERR_OK
               ? "A declaration does not take it. Copy it by hand."
               : NULL;
}

static void mark_drift(const struct cluster_snapshot *cluster, enum rule_file file,
                       const struct access_rules *rules, struct place *places)
{
    bool *moved = allocate(rules->n + 1);
    for (uint32_t node = 0; node < NODES_MAX; node++) {
        if (!drift_is_file_compared(cluster, node, file)) {
            continue;
        }
        const struct access_rules *theirs = &cluster->nodes[node].rules[file];
        if (file == FILE_HBA) {
            drift_find_moved(rules, theirs, moved);
        }
        for (size_t i = 0; i < rules->n; i++) {
            places[i].is_wanted |= moved[i] || rules_find(theirs, &rules->list[i]) == NULL;
        }
    }
    free(moved);
}

static void mark_declared(const json_t *lines, enum rule_file file, const struct access_rules *rules,
                          struct place *places)
{
    for (size_t n = 0; n < json_array_size(lines); n++) {
        const char *line = json_string_value(json_array_get(lines, n));
        struct access_rules parsed = {0};
        size_t i = 0;
        rules_read(&parsed, file, line);
        while (i < rules->n && !rules_have_text(&parsed, rules->list[i].text)) {
            i++;
        }
        if (i < rules->n && places[i].declared == NULL) {
            places[i] = (struct place){.is_wanted = true, .declared = line};
        }
        rules_release(&parsed);
    }
}

static void mark_obstacles(enum rule_file file, const struct access_rules *rules, struct place *places)
{
    for (size_t i = 0; i < rules->n; i++) {
        if (places[i].declared != NULL) {
            continue;
        }
        places[i].obstacle = find_obstacle(file, &rules->list[i]);
        for (size_t before = 0; file == FILE_HBA && places[i].obstacle == NULL && before < i; before++) {
            if (places[before].obstacle != NULL && rules_compete(&rules->list[before], &rules->list[i])) {
                places[i].obstacle =
                    "It would overtake an earlier rule that cannot be declared. Copy it by hand.";
            }
        }
    }
}

static void mark_competitors(const struct access_rules *rules, struct place *places)
{
    for (size_t i = rules->n; i-- > 0;) {
        for (size_t later = i + 1; !places[i].is_wanted && later < rules->n; later++) {
            places[i].is_wanted = places[later].is_wanted && places[later].obstacle == NULL &&
                                  places[later].declared == NULL &&
                                  rules_compete(&rules->list[i], &rules->list[later]);
        }
    }
}

/* The declared lines all stay, in their order. Each new one goes before the next of them that the primary has. */
static json_t *merge_lines(const json_t *declared, const struct access_rules *rules,
                           const struct place *places)
{
    json_t *lines = json_array();
    size_t next = 0;
    for (size_t n = 0; n <= json_array_size(declared); n++) {
        const char *line = json_string_value(json_array_get(declared, n));
        size_t end = next;
        while (end < rules->n && (line == NULL || places[end].declared != line)) {
            end++;
        }
        for (; next < end && (line == NULL || end < rules->n); next++) {
            if (places[next].is_wanted && places[next].declared == NULL && places[next].obstacle == NULL) {
                (void)json_array_append_new(lines, json_string(rules->list[next].text));
            }
        }
        (void)json_array_append(lines, json_array_get(declared, n));
    }
    return lines;
}

static void adopt_rules(struct adoption *adoption, enum rule_file file)
{
    const struct cluster_snapshot *cluster = adoption->cluster;
    const uint32_t primary = cluster->record->primary;
    const json_t *declared = json_object_get(cluster->declaration, rule_sections[file]);
    struct access_rules rules = shared_rules(cluster, primary, file, NODE_BIT(primary));
    struct place *places = allocate((rules.n + 1) * sizeof *places);
    mark_drift(cluster, file, &rules, places);
    mark_declared(declared, file, &rules, places);
    mark_obstacles(file, &rules, places);
    if (file == FILE_HBA) {
        mark_competitors(&rules, places);
    }
    for (size_t i = 0; i < rules.n; i++) {
        if (places[i].is_wanted && places[i].obstacle != NULL) {
            leave_out(adoption, rule_file_names[file], rules.list[i].text, places[i].obstacle);
        }
    }
    json_t *lines = merge_lines(declared, &rules, places);
    if (json_array_size(lines) > 0) {
        (void)json_object_set(adoption->declaration, rule_sections[file], lines);
    }
    json_decref(lines);
    free(places);
    free(rules.list);
}

json_t *drift_adopt(const struct cluster_snapshot *cluster, const json_t *differences)
{
    struct adoption adoption = {
        cluster, cluster->declaration != NULL ? json_deep_copy(cluster->declaration) : json_object(),
        json_array()};
    JSON_EACH (it, differences) {
        const char *kind = json_text_at(it, "kind"), *name = json_text_at(it, "name"),
                   *node = json_text_at(it, "node");
        const bool is_overridden = strcmp(kind, "overridden") == 0;
        if (is_overridden || strcmp(kind, "parameter") == 0) {
            adopt_parameter(&adoption, record_find(cluster->record, node), name, is_overridden);
        } else if (strcmp(kind, "rule_extra") == 0) {
            leave_out(&adoption, name, json_text_at(it, "rule"),
                      PHRASE("The primary does not have it. Remove it on %s.", node));
        }
    }
    for (enum rule_file file = 0; file < FILE_NR; file++) {
        adopt_rules(&adoption, file);
    }
    return json_pack("{s:o, s:o}", "declaration", adoption.declaration, "left_out", adoption.left_out);
}
