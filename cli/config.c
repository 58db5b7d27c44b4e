/* `config set`, `unset`, `get`, `diff` and `history`. */
#include "cli/config.h"

#include <stdlib.h>
#include <string.h>

#include "cli/drift.h"
#include "cluster/declaration.h"
#include "yaml/tree.h"

static const struct {
    enum option_id option;
    const char *section;
} rule_options[] = {{OPTION_HBA, "hba"}, {OPTION_IDENT, "ident"}};
enum { RULE_OPTIONS_NR = sizeof rule_options / sizeof rule_options[0] };

/* Adds @empty, which it takes over, if @object lacks the member. */
static json_t *need_member(json_t *object, const char *key, json_t *empty)
{
    if (json_object_get(object, key) == NULL) {
        (void)json_object_set(object, key, empty);
    }
    json_decref(empty);
    return json_object_get(object, key);
}

/* The cluster's part of @declaration, or that of --node or --on. */
static json_t *need_scope(const struct cli *cli, json_t *declaration)
{
    const char *node = cli->options[OPTION_NODE], *on = cli->options[OPTION_ON];
    return on != NULL ? need_member(declaration, on, json_object())
           : node == NULL
               ? declaration
               : need_member(need_member(declaration, "nodes", json_object()), node, json_object());
}

static bool names_nothing(const struct cli *cli)
{
    return cli->n_arguments < 2 && cli->options[OPTION_HBA] == NULL && cli->options[OPTION_IDENT] == NULL;
}

static int refuse_undeclared(const struct cli *cli, const char *subject, const char *what)
{
    const char *node = cli->options[OPTION_NODE], *on = cli->options[OPTION_ON];
    return complain_of(EXIT_REFUSED,
                       PROBLEM(.code = "setting_not_declared", .subject = subject,
                               .message = PHRASE("%s is not declared for %s %s", what,
                                                 on != NULL     ? "the"
                                                 : node == NULL ? "cluster"
                                                                : "node",
                                                 on != NULL     ? on
                                                 : node == NULL ? cli->arguments[0]
                                                                : node),
                               .hint = PHRASE("Run \"pgregent config get %s\".", cli->arguments[0])));
}

/* --- set and unset */

static int set(const struct cli *cli, json_t *declaration, void *parameters)
{
    json_t *scope = need_scope(cli, declaration);
    if (json_object_size(parameters) > 0) {
        (void)json_object_update(need_member(scope, "parameters", json_object()), parameters);
    }
    for (size_t i = 0; i < RULE_OPTIONS_NR; i++) {
        const char *rule = cli->options[rule_options[i].option];
        json_t *rules = rule == NULL ? NULL : need_member(scope, rule_options[i].section, json_array());
        /* At the top, because the first rule that matches decides. */
        if (rule != NULL && config_find_rule(rules, rule) == json_array_size(rules) &&
            json_array_insert_new(rules, 0, json_string(rule)) != 0) {
            return complain(EXIT_USAGE, "--%s: the rule is not valid UTF-8", rule_options[i].section);
        }
    }
    return EXIT_DONE;
}

/* PostgreSQL would take it for a parameter of an extension, and accept any value. */
static bool is_key_of_specification(const char *name)
{
    static const char *const sections[] = {"login.",     "replication.", "rewind.",     "durability.",
                                           "detection.", "failover.",    "switchover.", "rejoin.",
                                           "reads.",     "slots."};
    for (size_t i = 0; i < sizeof sections / sizeof *sections; i++) {
        if (strncmp(name, sections[i], strlen(sections[i])) == 0) {
            return true;
        }
    }
    return false;
}

static int refuse_keys_of_specification(json_t *parameters)
{
    for (void *it = json_object_iter(parameters); it != NULL; it = json_object_iter_next(parameters, it)) {
        const char *name = json_object_iter_key(it);
        if (is_key_of_specification(name)) {
            return complain_of(
                EXIT_USAGE,
                PROBLEM(.message = PHRASE("%s belongs to pgregent's specification, not to PostgreSQL", name),
                        .hint = "Run \"pgregent spec > spec.yaml\", edit that file, and run "
                                "\"pgregent apply -f spec.yaml\"."));
        }
    }
    return EXIT_DONE;
}

static int read_assignments(const struct cli *cli, json_t *parameters)
{
    for (unsigned i = 1; i < cli->n_arguments; i++) {
        json_t *assignment = config_parse_assignment(cli->arguments[i]);
        if (assignment == NULL) {
            return complain(EXIT_USAGE, "expected NAME=VALUE, not \"%s\"", cli->arguments[i]);
        }
        (void)json_object_update(parameters, assignment); /* The last one counts, as in postgresql.conf. */
        json_decref(assignment);
    }
    return refuse_keys_of_specification(parameters);
}

int run_config_set(struct cli *cli)
{
    if (names_nothing(cli)) {
        return complain(EXIT_USAGE, "nothing to set: give NAME=VALUE, --hba RULE or --ident RULE");
    }
    json_t *parameters = json_object();
    int exit_code = read_assignments(cli, parameters);
    exit_code = exit_code == EXIT_DONE ? config_change(cli, set, parameters) : exit_code;
    json_decref(parameters);
    return exit_code;
}

/* What is not declared is refused: it may be a misspelt name, even that of a cluster. */
static int unset(const struct cli *cli, json_t *declaration, void *data)
{
    json_t *scope = need_scope(cli, declaration);
    (void)data;
    for (unsigned i = 1; i < cli->n_arguments; i++) {
        const char *name = declaration_fold_name(PHRASE("%s", cli->arguments[i]));
        if (json_object_del(json_object_get(scope, "parameters"), name) != 0) {
            return refuse_undeclared(cli, name, name);
        }
    }
    for (size_t i = 0; i < RULE_OPTIONS_NR; i++) {
        const char *rule = cli->options[rule_options[i].option], *section = rule_options[i].section;
        json_t *rules = json_object_get(scope, section);
        size_t n_before = json_array_size(rules);
        while (rule != NULL && config_find_rule(rules, rule) < json_array_size(rules)) {
            (void)json_array_remove(rules, config_find_rule(rules, rule));
        }
        if (rule != NULL && json_array_size(rules) == n_before) {
            return refuse_undeclared(cli, PHRASE("pg_%s.conf", section),
                                     PHRASE("that rule of pg_%s.conf", section));
        }
    }
    return EXIT_DONE;
}

int run_config_unset(struct cli *cli)
{
    return names_nothing(cli)
               ? complain(EXIT_USAGE, "nothing to unset: give NAME, --hba RULE or --ident RULE")
               : config_change(cli, unset, NULL);
}

/* --- get */

static int show_values(const struct cli *cli, const json_t *parameters)
{
    json_t *values = json_object();
    for (unsigned i = 1; i < cli->n_arguments; i++) {
        const char *name = declaration_fold_name(PHRASE("%s", cli->arguments[i]));
        if (json_object_set(values, name, json_object_get(parameters, name)) != 0) {
            json_decref(values);
            return refuse_undeclared(cli, name, name);
        }
    }
    for (unsigned i = print_answer(cli, values) ? cli->n_arguments : 1; i < cli->n_arguments; i++) {
        say_exactly(text_of(values, declaration_fold_name(PHRASE("%s", cli->arguments[i]))));
        say_exactly("\n");
    }
    json_decref(values);
    return EXIT_DONE;
}

int run_config_get(struct cli *cli)
{
    const char *node = cli->options[OPTION_NODE];
    json_t *answer;
    int exit_code = config_read(cli, &answer);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    json_t *declaration = json_object_get(answer, DECLARATION_KEY);
    json_t *shown = node == NULL ? json_incref(declaration) : declaration_for_node(declaration, node);
    if (cli->n_arguments > 1) {
        exit_code = show_values(cli, json_object_get(shown, "parameters"));
    } else if (!print_answer(cli, shown == NULL ? json_null() : shown)) {
        char *text = tree_write(shown);
        say_exactly(text == NULL ? "" : text);
        free(text);
    }
    json_decref(shown);
    json_decref(answer);
    return exit_code;
}

/* --- history and diff */

static void show_version(const json_t *entry)
{
    const char *time = text_of(entry, "time"), *node = text_of(entry, "node"),
               *reason = text_of(entry, "reason");
    char *state = PHRASE("%s", text_of(entry, "state"));
    for (char *c = state; (c = strchr(c, '_')) != NULL;) {
        *c = ' ';
    }
    say_in(stdout, COLOR_BOLD, "version %lld", (long long)number_of(entry, "version"));
    say(" by %s at %.10s %.8s UTC: %s\n", text_of(entry, "operator"), time,
        strlen(time) > 11 ? time + 11 : "", state);
    config_show_differences("  ", json_object_get(entry, "changes"));
    if (*reason != '\0') {
        say("  %s%s", node, *node == '\0' ? "" : ": ");
        say_lines(stdout, reason);
    }
}

int run_config_history(struct cli *cli)
{
    json_t *answer;
    int exit_code = config_read(cli, &answer);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const json_t *history = json_object_get(answer, "history");
    if (!print_answer(cli, history == NULL ? json_null() : history)) {
        JSON_EACH (entry, history) {
            show_version(entry);
        }
        say("%s", json_array_size(history) == 0 ? "no settings have been declared\n" : "");
    }
    json_decref(answer);
    return EXIT_DONE;
}

/* The nodes that lack the declared @version, or wait for a restart. */
static json_t *list_lagging_nodes(const struct cli *cli, const json_t *cluster, int64_t version)
{
    const char *only = cli->options[OPTION_NODE];
    json_t *lagging = json_array();
    JSON_EACH (node, json_object_get(cluster, "nodes")) {
        json_t *pending = json_object_get(node, "pending_restart");
        if ((only == NULL || strcmp(only, text_of(node, "name")) == 0) &&
            ((version > 0 && number_of(node, "settings_version") != version) ||
             json_array_size(pending) > 0)) {
            (void)json_array_append_new(
                lagging, json_pack("{s:s, s:O?, s:o}", "node", text_of(node, "name"), "version",
                                   json_object_get(node, "settings_version"), "pending_restart",
                                   json_is_array(pending) ? json_incref(pending) : json_array()));
        }
    }
    return lagging;
}

static void show_lagging_nodes(const json_t *lagging, int64_t version)
{
    JSON_EACH (node, lagging) {
        if (version > 0 && number_of(node, "version") != version) {
            say("%s has not confirmed version %lld\n", text_of(node, "node"), (long long)version);
        }
        JSON_EACH (name, json_object_get(node, "pending_restart")) {
            say("%s needs a restart for %s\n", text_of(node, "node"),
                json_is_string(name) ? json_string_value(name) : "");
        }
    }
    if (json_array_size(lagging) == 0 && version > 0) {
        say("version %lld of the settings is in effect\n", (long long)version);
    }
}

int run_config_diff(struct cli *cli)
{
    json_t *answer, *cluster;
    int exit_code = config_read(cli, &answer);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    const int64_t version = number_of(answer, "version");
    json_decref(answer);
    exit_code = ask(cli, &cluster, NULL, "/v1/clusters/%s", cli->arguments[0]);
    if (exit_code != EXIT_DONE) {
        return exit_code;
    }
    json_t *lagging = list_lagging_nodes(cli, cluster, version);
    json_t *result = json_pack("{s:s, s:I, s:o}", "cluster", cli->arguments[0], "version",
                               (json_int_t)version, "lagging", lagging);
    drift_add(cli, result);
    if (!print_answer(cli, result)) {
        show_lagging_nodes(lagging, version);
        drift_show(cli, result);
    }
    json_decref(result);
    json_decref(cluster);
    return EXIT_DONE;
}
