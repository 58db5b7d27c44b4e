#include "cluster/way_back.h"

#include <string.h>

#include "base/json_each.h"
#include "base/names.h"
#include "cluster/declaration.h"
#include "cluster/hba.h"

bool way_back_is_guard(const char *name)
{
    static const char names[] = " ssl password_encryption scram_iterations authentication_timeout"
                                " oauth_validator_libraries pgbouncer.access ";
    return starts_with(name, "ssl_") || starts_with(name, "krb_") ||
           strstr(names, PHRASE(" %s ", name)) != NULL;
}

unsigned way_back_blames(const char *reason)
{
    /* From PostgreSQL 16 on, a failed start gives the path of hba_file, which may have any name. */
    static const char *const rules[] = {"pg_hba", "could not load /", "authentication failed", NULL};
    static const char *const parameters[] = {
        "ssl_",        "krb_",          "certificate file", "private key",     "cipher",    "ECDH",
        "group names", "DH parameters", "SSL protocol",     "SSL certificate", "SSL error", NULL};
    return (contains_any(reason, rules) ? GUARDS_RULES : 0) |
           (contains_any(reason, parameters) ? GUARDS_PARAMETERS : 0);
}

/* --- Rules that may be at fault */

/* A new array of @lines, parsed, with null for a comment. The role is the third field in pg_ident.conf too. */
static json_t *parse(const json_t *lines)
{
    json_t *rules = json_array();
    JSON_EACH (line, lines) {
        const char *text = json_string_value(line);
        const enum rule_role role = declaration_take_role(&text);
        json_t *rule = hba_parse(text);
        (void)json_object_set_new(rule, "on", json_integer(role));
        (void)json_array_append_new(rules, rule != NULL ? rule : json_null());
    }
    return rules;
}

static bool has(const json_t *list, const json_t *item)
{
    size_t i = 0;
    while (i < json_array_size(list) && !json_equal(json_array_get(list, i), item)) {
        i++;
    }
    return i < json_array_size(list);
}

static bool is_single_role(const char *word)
{
    return strcmp(word, "all") != 0 && strpbrk(word, "+/@\\") == NULL;
}

static bool spares_own_logins(const json_t *rule, const char *reason)
{
    const json_t *roles = json_object_get(rule, "user_name");
    bool does = json_array_size(roles) > 0 && !hba_lists(rule, "database", "replication");
    for (size_t i = 0; does && i < json_array_size(roles); i++) {
        const char *role = json_string_value(json_array_get(roles, i));
        does = is_single_role(role) && !starts_with(role, "pgregent") && strcmp(role, "postgres") != 0 &&
               strstr(reason, PHRASE("\"%s\"", role)) == NULL;
    }
    return does;
}

static bool admits(const json_t *rule)
{
    return json_is_object(rule) && !hba_rejects(rule);
}

/* Whether one of the first @n of @rules may admit a role that @other names. */
static bool may_admit(const json_t *rules, size_t n, const json_t *other)
{
    bool may = false;
    for (size_t i = 0; i < n; i++) {
        const json_t *rule = json_array_get(rules, i), *roles = json_object_get(rule, "user_name");
        for (size_t k = 0; admits(rule) && k < json_array_size(roles); k++) {
            const char *role = json_string_value(json_array_get(roles, k));
            may |= !is_single_role(role) || hba_lists(other, "user_name", role);
        }
    }
    return may;
}

/* A new array of the members of @rules that @others lacks. */
static json_t *subtract(const json_t *rules, const json_t *others)
{
    json_t *rest = json_array();
    JSON_EACH (rule, rules) {
        if (!has(others, rule)) {
            (void)json_array_append(rest, rule);
        }
    }
    return rest;
}

static bool has_reject(const json_t *rules)
{
    size_t i = 0;
    while (i < json_array_size(rules) && !hba_rejects(json_array_get(rules, i))) {
        i++;
    }
    return i < json_array_size(rules);
}

/* The result must not refuse a client whom both lists admit. So a new `reject` stays only if no rule above it makes an
 * exception, and a rule stays removed only if nothing was meant to take its place. */
static json_t *keep_restrictions(const json_t *good_lines, const json_t *failed_lines, const char *reason)
{
    json_t *good = parse(good_lines), *failed = parse(failed_lines), *lines = json_array();
    json_t *added = subtract(failed, good), *removed = subtract(good, failed);
    for (size_t i = 0; i < json_array_size(failed); i++) {
        const json_t *rule = json_array_get(failed, i);
        if (has(added, rule) && hba_rejects(rule) && spares_own_logins(rule, reason) &&
            !may_admit(failed, i, rule)) {
            (void)json_array_append(lines, json_array_get(failed_lines, i));
        }
    }
    for (size_t i = 0; i < json_array_size(good); i++) {
        const json_t *rule = json_array_get(good, i);
        if (!has(removed, rule) || has_reject(removed) || !spares_own_logins(rule, reason) ||
            may_admit(added, json_array_size(added), rule)) {
            (void)json_array_append(lines, json_array_get(good_lines, i));
        }
    }
    json_decref(good);
    json_decref(failed);
    json_decref(added);
    json_decref(removed);
    return lines;
}

/* --- The whole */

/* A new object of the parameters of @scope that are guards, or of those that are not. */
static json_t *select_parameters(const json_t *scope, bool are_guards)
{
    json_t *selected = json_object(), *value;
    const char *name;
    json_object_foreach(json_object_get(scope, "parameters"), name, value)
    {
        if (way_back_is_guard(name) == are_guards) {
            (void)json_object_set(selected, name, value);
        }
    }
    return selected;
}

static json_t *compose_scope(const json_t *good, const json_t *failed, unsigned kept, const char *reason)
{
    static const char *const sections[] = {"hba", "ident"};
    json_t *parameters = select_parameters(good, false);
    json_t *guards = select_parameters((kept & GUARDS_PARAMETERS) != 0 ? failed : good, true);
    (void)json_object_update(parameters, guards);
    json_decref(guards);
    json_t *scope = json_pack("{s:o}", "parameters", parameters);
    for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
        const json_t *lines = json_object_get(failed, sections[i]);
        (void)json_object_set_new(scope, sections[i],
                                  (kept & GUARDS_RULES) == 0
                                      ? keep_restrictions(json_object_get(good, sections[i]), lines, reason)
                                  : lines != NULL ? json_deep_copy(lines)
                                                  : json_array());
    }
    return scope;
}

json_t *way_back_compose(const json_t *good, const json_t *failed, unsigned kept, const char *reason)
{
    json_t *result = compose_scope(good, failed, kept, reason), *nodes = json_object();
    json_t *good_nodes = json_object_get(good, "nodes"), *failed_nodes = json_object_get(failed, "nodes");
    (void)json_object_update(nodes, good_nodes);
    (void)json_object_update(nodes, failed_nodes);
    for (void *at = json_object_iter(nodes); at != NULL; at = json_object_iter_next(nodes, at)) {
        const char *node = json_object_iter_key(at);
        (void)json_object_iter_set_new(nodes, at,
                                       compose_scope(json_object_get(good_nodes, node),
                                                     json_object_get(failed_nodes, node), kept, reason));
    }
    if (json_object_size(nodes) > 0) {
        (void)json_object_set(result, "nodes", nodes);
    }
    json_decref(nodes);
    for (enum rule_role role = 0; role < ON_ANY; role++) {
        const char *name = rule_role_names[role];
        const json_t *before = json_object_get(good, name), *after = json_object_get(failed, name);
        if (before != NULL || after != NULL) {
            json_t *scope = compose_scope(before, after, kept, reason);
            (void)json_object_set_new(result, name, json_pack("{s:O}", "hba", json_object_get(scope, "hba")));
            json_decref(scope);
        }
    }
    return result;
}
