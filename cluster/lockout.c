#include "cluster/lockout.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "cluster/hba.h"
#include "cluster/policy.h"
#include "cluster/pooled_rules.h"
#include "cluster/probe_role.h"

#define MORE ", and more"

static char *printable(char *text)
{
    for (char *at = text; *at != '\0'; at++) {
        *at = *at >= ' ' && *at <= '~' ? *at : (char)'?';
    }
    return text;
}

/* --- PgBouncer's own logins */

struct sides {
    json_t *front; /* PgBouncer's rules for remote clients. */
    json_t *back;  /* The server's rules for PgBouncer. */
};

static struct sides find_sides(const json_t *rules, const char *address)
{
    const struct hba_client pooler = {.address = address, .host_name = HBA_ANY_NAME, .has_tls = true};
    struct sides sides = {pooled_rules(rules, ACCESS_RULES), hba_filter(rules, &pooler)};
    for (size_t i = json_array_size(sides.front); i-- > 0;) {
        const json_t *rule = json_array_get(sides.front, i);
        if (pooled_rule_is_loopback(rule) || json_text_is(rule, "type", "hostnossl") ||
            (strchr(json_text_at(rule, "address"), ':') == NULL) != (strchr(address, ':') == NULL)) {
            (void)json_array_remove(sides.front, i);
        }
    }
    return sides;
}

static bool has_md5(const json_t *policy, const char *role)
{
    return json_is_true(json_object_get(json_object_get(json_object_get(policy, "roles"), role), "has_md5"));
}

static bool needs_other_password(const json_t *policy, const json_t *rule, const char *role)
{
    return has_md5(policy, role) && strcmp(hba_method(rule), "scram-sha-256") == 0;
}

static bool is_admitted_somewhere(const json_t *policy, const json_t *rules, const char *database,
                                  const char *role)
{
    const json_t *groups = policy_groups(policy, role);
    json_t *earlier = json_array();
    bool is = false;
    for (size_t i = 0; !is && i < json_array_size(rules); i++) {
        json_t *rule = json_array_get(rules, i);
        if (hba_has_database(rule, database, role, groups) && hba_has_role(rule, role, groups)) {
            is = !hba_rejects(rule) && !needs_other_password(policy, rule, role);
            JSON_EACH (above, earlier) {
                is &= !hba_covers(above, rule);
            }
            (void)json_array_append(earlier, rule);
        }
    }
    json_decref(earlier);
    return is;
}

/* PgBouncer has no password in plain text for the method `password`. */
static bool is_cut(const json_t *policy, const struct sides *sides, const char *database, const char *role)
{
    const json_t *rule = hba_find(sides->back, database, role, policy_groups(policy, role));
    const bool is_probe = strcmp(role, PROBE_ROLE) == 0;
    return (!hba_takes_password(rule) || strcmp(hba_method(rule), "password") == 0 ||
            needs_other_password(policy, rule, role)) &&
           (is_probe ? strcmp(database, PROBE_DATABASE) == 0
                     : is_admitted_somewhere(policy, sides->front, database, role));
}

struct search {
    const json_t *policy;
    struct sides before, after;
    json_t *all; /* The rules of both. */
    const char *address;
};

/* Names that the same rules match fare alike, so one of each kind is enough. There can be a million pairs. */
static bool is_first_of_kind(const struct search *search, json_t *kinds, const char *name, bool is_role)
{
    char *kind = allocate(json_array_size(search->all) + 2);
    kind[json_array_size(search->all)] = "-+"[is_role && has_md5(search->policy, name)];
    for (size_t i = 0; i < json_array_size(search->all); i++) {
        const json_t *rule = json_array_get(search->all, i);
        kind[i] = "-+"[is_role ? hba_has_role(rule, name, policy_groups(search->policy, name))
                               : hba_has_database(rule, name, "", NULL)];
    }
    const bool is_first = json_object_get(kinds, kind) == NULL;
    if (is_first) {
        (void)json_object_set_new(kinds, kind, json_string_nocheck(name));
    }
    free(kind);
    return is_first;
}

static bool finds_pair(const struct search *search, const char *database, const char *role,
                       struct kept_problem *ret_why)
{
    char text[PHRASE_SIZE];
    const json_t *groups = policy_groups(search->policy, role);
    if (!is_cut(search->policy, &search->after, database, role) ||
        (search->before.back != NULL && is_cut(search->policy, &search->before, database, role))) {
        return false;
    }
    const json_t *rule = hba_find(search->after.back, database, role, groups);
    problem_keep(
        ret_why,
        PROBLEM(.code = "pooler_locked_out",
                .message = printable(
                    PHRASE("%s keeps the PgBouncer at %s from logging in as %s to database %s",
                           rule == NULL ? "pg_hba.conf" : PHRASE("the rule \"%s\"", hba_format(rule, text)),
                           search->address, role, database)),
                .detail =
                    needs_other_password(search->policy, rule, role)
                        ? "The role has an MD5 password, and PostgreSQL sees its pooled clients at the address of PgBouncer."
                        : "PostgreSQL sees the address of PgBouncer, which applies the rules to its own clients.",
                .hint = PHRASE("Admit each database host%s, as with \"hostssl all all %s/%d %s\". "
                               "The pooled roles and " PROBE_ROLE " are enough.",
                               rule == NULL ? "" : " above that rule", search->address,
                               strchr(search->address, ':') == NULL ? 32 : 128,
                               has_md5(search->policy, role) ? "md5" : "scram-sha-256")));
    return true;
}

/* For sameuser and samerole. */
static bool finds_namesake(const struct search *search, const char *role, struct kept_problem *ret_why)
{
    const json_t *groups = policy_groups(search->policy, role);
    JSON_EACH (group, groups) {
        const char *name = json_string_value(group);
        if (json_object_get(json_object_get(search->policy, "databases"), name) != NULL &&
            finds_pair(search, name, role, ret_why)) {
            return true;
        }
    }
    return false;
}

static bool finds_role(const struct search *search, json_t *databases, struct kept_problem *ret_why)
{
    json_t *kinds = json_object(), *role, *database;
    const char *name, *kind;
    bool is_found = false;
    json_object_foreach(json_object_get(search->policy, "roles"), name, role)
    {
        if (is_found || !json_is_true(json_object_get(role, "is_pooled")) || strcmp(name, PROBE_ROLE) == 0) {
            continue;
        }
        json_t *samples = is_first_of_kind(search, kinds, name, true) ? databases : NULL;
        is_found = finds_namesake(search, name, ret_why);
        json_object_foreach(samples, kind, database)
        {
            is_found = is_found || finds_pair(search, json_string_value(database), name, ret_why);
        }
    }
    json_decref(kinds);
    return is_found;
}

bool lockout_finds_pooler(const json_t *policy, const json_t *before, const json_t *rules,
                          const char *address, struct kept_problem *ret_why)
{
    const struct search search = {.policy = policy,
                                  .before = before != NULL ? find_sides(before, address) : (struct sides){0},
                                  .after = find_sides(rules, address),
                                  .all = json_array(),
                                  .address = address};
    json_t *const lists[] = {search.before.front, search.before.back, search.after.front, search.after.back};
    json_t *databases = json_object(), *value;
    const char *name;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        (void)json_array_extend(search.all, lists[i]);
    }
    json_object_foreach(json_object_get(policy, "databases"), name, value)
    {
        (void)is_first_of_kind(&search, databases, name, false);
    }
    const bool is_found =
        finds_role(&search, databases, ret_why) || finds_pair(&search, PROBE_DATABASE, PROBE_ROLE, ret_why);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        json_decref(lists[i]);
    }
    json_decref(search.all);
    json_decref(databases);
    return is_found;
}

/* --- Connected clients */

void lockout_add_login(json_t *logins, const char *role, const char *database, const char *address,
                       bool has_tls)
{
    (void)json_object_set_new_nocheck(
        logins,
        PHRASE("%s from %s to database %s%s", role, *address != '\0' ? address : "the Unix socket", database,
               has_tls || *address == '\0' ? "" : " without TLS"),
        json_pack("{s:o, s:o, s:s, s:b}", "role", json_string_nocheck(role), "database",
                  json_string_nocheck(database), "address", address, "tls", has_tls));
}

json_t *lockout_read_clients(PGconn *console, json_t *readers, pg_patience_cb keeps_waiting, void *data)
{
    struct error err;
    PGresult *entries = pg_blocking_run(console, "SHOW DATABASES", keeps_waiting, data, &err);
    PGresult *clients =
        entries == NULL ? NULL : pg_blocking_run(console, "SHOW CLIENTS", keeps_waiting, data, &err);
    json_t *logins = json_object(), *databases = json_object();
    for (int row = 0; row < PQntuples(entries); row++) {
        (void)json_object_set_new_nocheck(databases, pg_cell(entries, row, "name"),
                                          json_string_nocheck(pg_cell(entries, row, "database")));
    }
    for (int row = 0; row < PQntuples(clients); row++) {
        const char *pool = pg_cell(clients, row, "database"), *address = pg_cell(clients, row, "addr");
        const bool is_local = starts_with(address, "unix");
        if (strcmp(pool, "pgbouncer") != 0) {
            lockout_add_login(readers != NULL && ends_with(pool, "_ro") ? readers : logins,
                              pg_cell(clients, row, "user"), json_text_at(databases, pool),
                              is_local ? "127.0.0.1" : address,
                              is_local || *pg_cell(clients, row, "tls") != '\0');
        }
    }
    json_decref(databases);
    PQclear(entries);
    PQclear(clients);
    return logins;
}

static const json_t *find_rule(const json_t *policy, const json_t *rules, const json_t *login)
{
    const char *role = json_text_at(login, "role"), *address = json_text_at(login, "address");
    json_t *own =
        hba_filter(rules, &(struct hba_client){.address = *address != '\0' ? address : NULL,
                                               .host_name = HBA_ANY_NAME,
                                               .has_tls = json_is_true(json_object_get(login, "tls"))});
    const json_t *rule = hba_find(own, json_text_at(login, "database"), role, policy_groups(policy, role));
    json_decref(own);
    return rule;
}

/* A client that has logged in by one method need not have what another asks for. */
static bool still_passes(const json_t *before, const json_t *after)
{
    const bool needs_certificate =
        hba_has_option(after, "clientcert=") && !hba_has_option(before, "clientcert=");
    return !needs_certificate &&
           (strcmp(hba_method(before), hba_method(after)) == 0 || strcmp(hba_method(after), "trust") == 0 ||
            (hba_takes_password(before) && hba_takes_password(after) &&
             strcmp(hba_method(before), "trust") != 0));
}

static bool rejects_by_name(const json_t *rule)
{
    char subnet[PHRASE_SIZE];
    rule = json_object_get(rule, "source") != NULL ? json_object_get(rule, "source") : rule;
    (void)hba_subnet(rule, subnet);
    const bool is_exact = (*subnet == '\0' || strcmp(subnet, "all") == 0 || strchr(subnet, '/') != NULL) &&
                          !hba_has_foreign_pattern(rule, "user_name") &&
                          !hba_has_foreign_pattern(rule, "database");
    return rule != NULL && hba_rejects(rule) && is_exact &&
           (!hba_lists(rule, "user_name", "all") ||
            ends_with(subnet, strchr(subnet, ':') == NULL ? "/32" : "/128"));
}

static void add_lockout(struct lockouts *lockouts, const char *login)
{
    const size_t used = strlen(lockouts->list), room = sizeof lockouts->list - used;
    const char *item = printable(PHRASE("%s%s", lockouts->n++ > 0 ? ", " : "", login));
    if (!ends_with(lockouts->list, MORE)) {
        (void)text_format(lockouts->list + used, room, "%s",
                          strlen(item) + sizeof MORE <= room ? item : MORE);
    }
}

void lockout_find_clients(const json_t *policy, const json_t *before, const json_t *after, json_t *logins,
                          struct lockouts *others, struct lockouts *named)
{
    const char *description;
    json_t *login;
    json_object_foreach(logins, description, login)
    {
        const json_t *old = find_rule(policy, before, login), *new = find_rule(policy, after, login);
        if (!hba_rejects(old) && !still_passes(old, new)) {
            add_lockout(rejects_by_name(new) ? named : others, description);
        }
    }
}
