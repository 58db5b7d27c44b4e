#include "controller/reconcilers/drift/status.h"

#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/names.h"
#include "base/problem_json.h"

enum { NAMES_SHOWN = 30, RULES_SHOWN = 3, LINE_SIZE = 2048 };

/* What the differences of one problem are about, each once. */
struct summary {
    struct names nodes, names, rules;
};

static void add_once(struct names *names, const char *name)
{
    if (*name != '\0' && !names_have(names, name)) {
        names_add(names, name);
    }
}

static bool is_reported(const json_t *difference)
{
    return !json_is_true(json_object_get(difference, "checked"));
}

static struct summary summarize(const json_t *drift, const char *candidate, bool wants_overridden)
{
    const json_t *differences = json_object_get(drift, "differences");
    struct summary summary = {0};
    JSON_EACH (it, differences) {
        const bool is_overridden =
            json_text_is(it, "kind", "overridden") || json_text_is(it, "kind", "rule_of_role");
        if (is_reported(it) && is_overridden == wants_overridden &&
            (candidate == NULL || strcmp(json_text_at(it, "node"), candidate) == 0)) {
            add_once(&summary.nodes, json_text_at(it, "node"));
            add_once(&summary.names, json_text_at(it, "name"));
            add_once(&summary.rules, json_text_at(it, "rule"));
        }
    }
    return summary;
}

static void release_summary(struct summary *summary)
{
    names_release(&summary->nodes);
    names_release(&summary->names);
    names_release(&summary->rules);
}

/* "a, b and c", or "a, b and 7 more" */
static const char *join(const struct names *names, size_t most, const char *quote, char ret_text[LINE_SIZE])
{
    *ret_text = '\0';
    for (size_t i = 0, used = 0; i < names->n && i <= most; i++, used = strlen(ret_text)) {
        const char *separator = i == 0 ? "" : i + 1 == names->n || i == most ? " and " : ", ";
        (void)text_format(ret_text + used, LINE_SIZE - used, "%s%s", separator,
                          i == most ? PHRASE("%zu more", names->n - most)
                                    : PHRASE("%s%s%s", quote, names->list[i], quote));
    }
    return ret_text;
}
#define JOIN(names, most, quote) join((names), (most), (quote), (char[LINE_SIZE]){0})

static void add_drift(const struct summary *it, const char *primary, const char *cluster,
                      const char *candidate, json_t *problems)
{
    const char *node = it->nodes.n == 1 ? it->nodes.list[0] : NULL;
    problem_list_add(
        problems, REPORT_WARNING, node,
        PROBLEM(.code = "config_drift", .subject = node,
                .message = TEXT("%s differ%s from primary %s in %s", JOIN(&it->nodes, NAMES_SHOWN, ""),
                                node != NULL ? "s" : "", primary, JOIN(&it->names, NAMES_SHOWN, "")),
                .detail = TEXT("%s would change that for the clients.%s%s%s",
                               candidate != NULL ? "The switchover" : "A failover or switchover",
                               it->rules.n == 0 ? "" : " Rules that differ: ",
                               JOIN(&it->rules, RULES_SHOWN, "\""), it->rules.n == 0 ? "" : "."),
                .hint = PHRASE(
                    "Run \"pgregent config diff %s\" to see the values. Declare the right ones with "
                    "\"pgregent config set\", or the present primary's with \"pgregent config adopt %s\".",
                    cluster, cluster)));
}

static void add_overridden(const struct summary *it, const char *cluster, json_t *problems)
{
    const char *node = it->nodes.n == 1 ? it->nodes.list[0] : NULL;
    problem_list_add(
        problems, REPORT_WARNING, node,
        PROBLEM(.code = "declared_value_overridden", .subject = node,
                .message = TEXT("%s %s not have the declared %s", JOIN(&it->nodes, NAMES_SHOWN, ""),
                                node != NULL ? "does" : "do", JOIN(&it->names, NAMES_SHOWN, "")),
                .detail =
                    it->rules.n > 0
                        ? "The rules for the primary or the standbys are not in force there. A node's agent switches them, if it runs and can write the file."
                        : "ALTER SYSTEM, the command line and later lines of postgresql.conf override a declared value.",
                .hint = PHRASE(
                    "Run \"pgregent config diff %s\" to see where the other value is set, and remove it.",
                    cluster)));
}

/* They are no drift, so only a switchover tells of them. */
static void add_node_rules(const json_t *drift, const char *candidate, json_t *problems)
{
    struct names rules = {0};
    JSON_EACH (it, json_object_get(drift, "node_rules")) {
        if (candidate != NULL && json_text_is(it, "node", candidate)) {
            names_add(&rules,
                      PHRASE("\"%s\" on %s", json_text_at(it, "rule"), json_text_at(it, "declared_for")));
        }
    }
    if (rules.n > 0) {
        problem_list_add(
            problems, REPORT_WARNING, candidate,
            PROBLEM(.code = "rule_stays_on_node", .subject = candidate,
                    .message = PHRASE("%s may admit or refuse other clients than primary %s", candidate,
                                      json_text_at(drift, "primary")),
                    .detail = TEXT("A rule that is declared for one node stays there: %s.",
                                   JOIN(&rules, RULES_SHOWN, "")),
                    .hint =
                        "To let a rule follow a switchover, declare it with \"pgregent config set --on primary\" or \"--on standbys\" instead of --node."));
    }
    names_release(&rules);
}

void drift_list_problems(const json_t *drift, const char *cluster, const char *candidate, json_t *problems)
{
    struct summary differing = summarize(drift, candidate, false),
                   overridden = summarize(drift, candidate, true);
    if (differing.names.n > 0) {
        add_drift(&differing, json_text_at(drift, "primary"), cluster, candidate, problems);
    }
    if (overridden.names.n > 0) {
        add_overridden(&overridden, cluster, problems);
    }
    add_node_rules(drift, candidate, problems);
    release_summary(&differing);
    release_summary(&overridden);
}

static void report_count(const json_t *drift, const char *node, struct reconciler_report *report)
{
    const json_t *differences = json_object_get(drift, "differences");
    unsigned n = 0;
    JSON_EACH (it, differences) {
        n += is_reported(it) && strcmp(json_text_at(it, "node"), node) == 0;
    }
    report_gauge(
        report, "pgregent_config_drift",
        "Parameters and rules in which the node differs from the primary or from the declared settings.",
        json_pack("{s:s}", "node", node), n);
}

void drift_report(const json_t *drift, const char *cluster, struct reconciler_report *report)
{
    const json_t *compared = json_object_get(drift, "compared"),
                 *differences = json_object_get(drift, "differences");
    const size_t first = json_array_size(report->problems);
    struct names nodes = {0};
    const json_t *refusal = json_array_get(json_object_get(drift, "refusals"), 0);
    if (refusal != NULL) {
        const char *node = json_text_at(refusal, "node");
        problem_keep(
            &report->failover_doubt,
            PROBLEM(.code = "candidate_may_refuse_clients", .subject = node,
                    .message = PHRASE("%s may refuse clients that primary %s admits", node,
                                      json_text_at(drift, "primary")),
                    .detail = PHRASE("Its pg_hba.conf %s this rule: %s",
                                     json_is_true(json_object_get(refusal, "has_it")) ? "has" : "lacks",
                                     json_text_at(refusal, "rule")),
                    .hint =
                        "Give the nodes the same rules. Declare those for only the primary or the standbys with --on; see docs/access.md."));
    }
    drift_list_problems(drift, cluster, NULL, report->problems);
    for (size_t i = first; i < json_array_size(report->problems); i++) {
        report_finding(report, REPORT_WARNING, problem_decode(json_array_get(report->problems, i)));
    }
    for (size_t i = 0; i < json_array_size(compared); i++) {
        add_once(&nodes, json_string_value(json_array_get(compared, i)));
    }
    if (nodes.n > 0 && json_array_size(differences) == 0) {
        report_finding(report, REPORT_NOTICE,
                       PROBLEM(.message = TEXT("no drift was found on %s", JOIN(&nodes, NAMES_SHOWN, ""))));
    }
    for (size_t i = 0; i < json_array_size(differences); i++) {
        add_once(&nodes, json_text_at(json_array_get(differences, i), "node"));
    }
    for (size_t i = 0; i < nodes.n; i++) {
        report_count(drift, nodes.list[i], report);
    }
    names_release(&nodes);
}
