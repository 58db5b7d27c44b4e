#include "agent/pooler/pool_rules.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/pooler/pool_lists.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/names.h"
#include "base/problem_json.h"
#include "cluster/declaration.h"
#include "cluster/hba.h"
#include "cluster/lockout.h"
#include "cluster/policy.h"
#include "cluster/pooled_rules.h"

/* PostgreSQL has no such database. PgBouncer admits only admin_users and stats_users to it. */
#define CONSOLE_RULES                                                                                        \
    "local pgbouncer all md5\nhost pgbouncer all 0.0.0.0/0 md5\nhost pgbouncer all ::/0 md5\n"

enum { FINDINGS_MAX = 8 };

/* NULL: all. */
static void write_names(FILE *out, const struct names *names)
{
    (void)fputs(names == NULL ? " all" : "", out);
    for (size_t i = 0; names != NULL && i < names->n; i++) {
        (void)fputs(i == 0 ? " \"" : ",\"", out);
        for (const char *at = names->list[i]; *at != '\0'; at++) {
            (void)fprintf(out, "%s%c", *at == '"' ? "\"" : "", *at);
        }
        (void)fputc('"', out);
    }
}

/* Whoever can use PgBouncer's Unix socket can use 127.0.0.1 too, so both get the same answer. */
static void write_lines(FILE *out, const json_t *rule, const struct names *pools, const struct names *roles)
{
    char subnet[PHRASE_SIZE];
    const int n_lines =
        1 + hba_has_client(rule, &(struct hba_client){.address = "127.0.0.1", .has_tls = true});
    for (int i = 0; i < n_lines && (pools == NULL || pools->n > 0) && (roles == NULL || roles->n > 0); i++) {
        (void)fputs(i == 0 ? json_text_at(rule, "type") : "local", out);
        write_names(out, pools);
        write_names(out, roles);
        (void)fprintf(out, "%s %s\n", i == 0 ? PHRASE(" %s", hba_subnet(rule, subnet)) : "",
                      hba_method(rule));
    }
}

/* @pools has the database of each name that a client can ask for; with @are_all false, of some. */
static void write_rule_for(FILE *out, const json_t *rule, json_t *pools, bool are_all,
                           const struct names *roles, const char *role, const json_t *groups)
{
    struct names found = {0};
    const char *name;
    json_t *database;
    json_object_foreach(pools, name, database)
    {
        if (hba_has_database(rule, json_string_value(database), role, groups) ||
            (hba_rejects(rule) && hba_lists(rule, "database", name))) {
            names_add(&found, name);
        }
    }
    write_lines(out, rule, are_all && hba_lists(rule, "database", "all") ? NULL : &found, roles);
    names_release(&found);
}

static void write_rule(FILE *out, const json_t *rule, const json_t *policy, json_t *pools, bool are_all)
{
    struct names roles = {0};
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(policy, "roles"), name, value)
    {
        if (role_is_listable(name) && hba_has_role(rule, name, policy_groups(policy, name))) {
            names_add(&roles, name);
        }
    }
    if (hba_lists(rule, "database", "sameuser") || hba_lists(rule, "database", "samerole") ||
        hba_lists(rule, "database", "samegroup")) {
        for (size_t i = 0; i < roles.n; i++) {
            write_rule_for(out, rule, pools, are_all, &(struct names){1, &roles.list[i]}, roles.list[i],
                           policy_groups(policy, roles.list[i]));
        }
    } else {
        write_rule_for(out, rule, pools, are_all, hba_lists(rule, "user_name", "all") ? NULL : &roles, "",
                       NULL);
    }
    names_release(&roles);
}

/* The entry `*` serves a database under its own name. */
static json_t *list_pools(const json_t *policy, json_t *entries)
{
    json_t *pools = json_object(), *value;
    const char *name;
    json_object_foreach(json_object_get(policy, "databases"), name, value)
    {
        if (role_is_listable(name)) {
            (void)json_object_set_new_nocheck(pools, name, json_string_nocheck(name));
        }
    }
    if (json_object_get(entries, "*") != NULL) {
        (void)json_object_set_new(pools, "template1", json_string("template1"));
    }
    json_object_foreach(entries, name, value)
    {
        (void)json_object_set_nocheck(pools, name, json_object_get(value, "database"));
    }
    return pools;
}

/* Takes @rules over. */
static void write_rules(FILE *out, json_t *rules, enum pool_access access, const json_t *policy,
                        json_t *pools, bool are_all)
{
    json_t *pooled = pooled_rules(rules, access);
    JSON_EACH (rule, pooled) {
        write_rule(out, rule, policy, pools, are_all);
    }
    json_decref(pooled);
    json_decref(rules);
}

static bool is_same_rule(const json_t *a, const json_t *b)
{
    static const char *const keys[] = {"type", "database", "user_name", "auth_method"};
    bool is = strcmp(hba_subnet(a, (char[PHRASE_SIZE]){0}), hba_subnet(b, (char[PHRASE_SIZE]){0})) == 0;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        is &= json_equal(json_object_get(a, keys[i]), json_object_get(b, keys[i]));
    }
    return is;
}

/* A new array of what @policy would have on a standby. */
static json_t *list_standby_rules(const json_t *policy, const json_t *declared)
{
    json_t *rules = json_copy(json_object_get(policy, "rules"));
    size_t n_added = 0;
    JSON_EACH (line, declared) {
        const char *text = json_string_value(line);
        const enum rule_role role = declaration_take_role(&text);
        json_t *rule = hba_parse(text);
        size_t i = n_added;
        if (role == ON_STANDBYS) {
            n_added += json_array_insert(rules, n_added, rule) == 0;
        } else if (role == ON_PRIMARY) {
            while (i < json_array_size(rules) && !is_same_rule(rule, json_array_get(rules, i))) {
                i++;
            }
            (void)json_array_remove(rules, i);
        }
        json_decref(rule);
    }
    return rules;
}

/* The last line keeps their clients from the primary's rules, which follow. */
static void write_standby_pools(FILE *out, const json_t *policy, const json_t *declared,
                                enum pool_access access, json_t *entries)
{
    json_t *pools = json_object(), *entry;
    const char *name;
    json_object_foreach(entries, name, entry)
    {
        if (ends_with(name, "_ro") && json_is_false(json_object_get(entry, "is_on_primary"))) {
            (void)json_object_set_nocheck(pools, name, json_object_get(entry, "database"));
        }
    }
    write_rules(out, list_standby_rules(policy, declared), access, policy, pools, false);
    write_rules(out, json_pack("[o]", hba_parse("host all all all reject")), ACCESS_RULES, policy, pools,
                false);
    json_decref(pools);
}

char *pool_rules_format(const json_t *policy, const json_t *declared, enum pool_access access,
                        json_t *entries)
{
    json_t *pools = list_pools(policy, entries);
    char *text;
    size_t length;
    FILE *out = string_open(&text, &length);
    (void)fputs(CONSOLE_RULES, out);
    if (declared != NULL) {
        write_standby_pools(out, policy, declared, access, entries);
    }
    write_rules(out, json_incref(json_object_get(policy, "rules")), access, policy, pools, true);
    if (fclose(out) != 0) {
        abort();
    }
    json_decref(pools);
    return text;
}

static void add_finding(json_t *findings, struct problem problem)
{
    if (json_array_size(findings) < FINDINGS_MAX) {
        (void)json_array_append_new(findings, problem_encode(problem));
    }
}

json_t *pool_rules_review(const json_t *policy, enum pool_access access, json_t *entries, const char *address)
{
    json_t *findings = json_array(), *rules = json_object_get(policy, "rules"), *entry;
    struct kept_problem why;
    const char *name;
    if (lockout_finds_pooler(policy, NULL, rules, address, &why)) {
        add_finding(findings, problem_borrow(&why));
    }
    for (size_t i = 0; i < json_array_size(rules); i++) {
        if (pooled_rule_is_lost(json_array_get(rules, i), access, &why)) {
            add_finding(findings, problem_borrow(&why));
        }
    }
    json_object_foreach(entries, name, entry)
    {
        const char *database = json_text_at(entry, "database");
        if (strcmp(name, PHRASE("%s_ro", database)) == 0 &&
            json_object_get(json_object_get(policy, "databases"), name) != NULL) {
            add_finding(findings,
                        PROBLEM(.code = "pool_name_taken",
                                .message = PHRASE("PgBouncer does not serve the database %s", name),
                                .detail = PHRASE("That name is the read pool of %s, which has another owner.",
                                                 database),
                                .hint = "Rename the database, or let its clients connect directly."));
        }
    }
    return findings;
}
