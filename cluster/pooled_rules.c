#include "cluster/pooled_rules.h"

#include "base/json_each.h"
#include "base/json_stream.h"
#include "cluster/hba.h"

static const char *const fields[] = {"database", "user_name"};

static bool lists_only(const json_t *rule, const char *field, const char *word)
{
    return hba_lists(rule, field, word) && json_array_size(json_object_get(rule, field)) == 1;
}

static bool can_match_clients(const json_t *rule)
{
    return !json_text_is(rule, "type", "local") && !json_text_is(rule, "type", "hostgssenc") &&
           !lists_only(rule, "database", "replication");
}

bool pooled_rule_is_loopback(const json_t *rule)
{
    return json_text_is(rule, "netmask", "")
               ? json_text_is(rule, "address", "localhost") || json_text_is(rule, "address", "samehost")
               : starts_with(json_text_at(rule, "address"), "127.") || json_text_is(rule, "address", "::1");
}

static bool has_known_address(const json_t *rule)
{
    return !json_text_is(rule, "netmask", "") || json_text_is(rule, "address", "all") ||
           pooled_rule_is_loopback(rule);
}

static bool has_known_clients(const json_t *rule)
{
    return has_known_address(rule) && !hba_has_foreign_pattern(rule, fields[0]) &&
           !hba_has_foreign_pattern(rule, fields[1]);
}

static void add_at(json_t *pooled, json_t *rule, const char *address, const char *netmask)
{
    json_t *copy = json_copy(rule);
    (void)json_object_set_new(copy, "address", json_string(address));
    (void)json_object_set_new(copy, "netmask", json_string(netmask));
    (void)json_array_append_new(pooled, copy);
}

/* What is not known about its clients is widened to all. */
static void add(json_t *pooled, json_t *source, const char *method)
{
    json_t *rule = json_copy(source);
    (void)json_object_del(rule, "options");
    (void)json_object_set(rule, "source", source);
    (void)json_object_set_new(rule, "auth_method", json_string(method));
    if (json_text_is(rule, "type", "hostnogssenc")) {
        (void)json_object_set_new(rule, "type", json_string("host"));
    }
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if (hba_has_foreign_pattern(rule, fields[i])) {
            (void)json_object_set_new(rule, fields[i], json_pack("[s]", "all"));
        }
    }
    if (!json_text_is(rule, "netmask", "")) {
        (void)json_array_append(pooled, rule);
    } else if (pooled_rule_is_loopback(rule)) {
        add_at(pooled, rule, "127.0.0.1", "255.255.255.255");
        add_at(pooled, rule, "::1", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff");
    } else {
        add_at(pooled, rule, "0.0.0.0", "0.0.0.0");
        add_at(pooled, rule, "::", "::");
    }
    json_decref(rule);
}

/* md5 admits both kinds of password. */
static const char *find_usual_method(const json_t *rules)
{
    JSON_EACH (rule, rules) {
        if (can_match_clients(rule) && json_text_is(rule, "auth_method", "md5")) {
            return "md5";
        }
    }
    return "scram-sha-256";
}

json_t *pooled_rules(const json_t *rules, enum pool_access access)
{
    const bool is_lenient = access == ACCESS_REJECTS;
    const char *usual = find_usual_method(rules);
    json_t *pooled = json_array();
    JSON_EACH (rule, rules) {
        const bool admits = is_lenient ? !hba_rejects(rule) : hba_takes_password(rule);
        const bool keeps_method = !is_lenient && json_text_is(rule, "auth_method", "scram-sha-256");
        if (can_match_clients(rule) && (has_known_clients(rule) || admits == is_lenient)) {
            add(pooled, rule, !admits ? "reject" : keeps_method ? hba_method(rule) : usual);
        }
    }
    if (access != ACCESS_RULES) {
        json_t *rule = hba_parse("host all all all md5");
        (void)json_object_set_new(rule, "auth_method", json_string(usual));
        add_at(pooled, rule, "0.0.0.0", "0.0.0.0");
        add_at(pooled, rule, "::", "::");
        json_decref(rule);
    }
    return pooled;
}

bool pooled_rule_is_lost(const json_t *rule, enum pool_access access, struct kept_problem *ret_why)
{
    char text[PHRASE_SIZE];
    const bool is_known = has_known_clients(rule), admits = hba_takes_password(rule);
    if (!can_match_clients(rule) || pooled_rule_is_loopback(rule) ||
        lists_only(rule, "user_name", "postgres") || (is_known && (admits || hba_rejects(rule))) ||
        (admits && access == ACCESS_REJECTS)) {
        return false;
    }
    const char *cause = is_known                  ? "It checks only passwords that PostgreSQL stores"
                        : has_known_address(rule) ? "It cannot evaluate that regular expression"
                                                  : "It knows only IP addresses and subnets";
    const char *effect = access == ACCESS_REJECTS ? "With " POOL_ACCESS
                                                    " = rejects, it admits those clients by password"
                         : admits   ? "The rule admits no client there"
                         : is_known ? "It refuses those clients"
                                    : "It refuses every client that the rule could match";
    problem_keep(
        ret_why,
        PROBLEM(.code = "rule_not_pooled",
                .message = PHRASE("PgBouncer cannot apply the rule \"%s\"", hba_format(rule, text)),
                .detail = PHRASE("%s. %s.", cause, effect),
                .hint = "Use a subnet and a password in the rule, or let its clients connect directly."));
    return true;
}
