#include "setup/pooler/takeover_logins.h"

#include <netdb.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "cluster/hba.h"
#include "setup/files/login.h"
#include "setup/files/pooler_ini.h"
#include "setup/pooler/pooler.h"
#include "setup/postgres/server.h"

#define RULES_SQL "SELECT to_json(rule) FROM pg_hba_file_rules AS rule WHERE type IS NOT NULL"

/* Not pg_has_role(), for which a superuser is in every group. */
#define ROLES_SQL                                                                                            \
    "SELECT json_build_object('name', rolname, 'stored', rolpassword, 'groups', (WITH RECURSIVE up(id) AS"   \
    " (SELECT login.oid UNION SELECT roleid FROM pg_auth_members JOIN up ON member = id)"                    \
    " SELECT json_agg(pg_get_userbyid(id)) FROM up))"                                                        \
    " FROM pg_authid AS login WHERE rolcanlogin AND rolname !~ '^pgregent(_|$)' ORDER BY rolname"

struct comparison {
    const struct setup *setup;
    json_t *settings;    /* [pgbouncer] */
    const char *sslmode; /* Towards servers; "": the default. */
    const char *auth_type;
    bool relays_passwords; /* It checks them elsewhere than in auth_file, and passes them on. */
    const char *user;      /* The system user that it runs as. */
    json_t *rules, *roles; /* A role also has "held": the enum secret of auth_file, if it is in there. */
    const char **databases;
    bool has_tls, has_host_names;
    json_t *admitted; /* Roles that gain access, as keys. */
    /* The entry at hand, with the rules for its connections now and afterwards. */
    const char *name, *forced_user, *password, *auth_user, *auth_database;
    json_t *before, *after;
};

static const char *setting(const struct comparison *it, const char *name, const char *fallback)
{
    return *json_text_at(it->settings, name) != '\0' ? json_text_at(it->settings, name) : fallback;
}

static const char *option(const char *entry, const char *name, const char *fallback)
{
    return entry_option(entry, name) != NULL ? entry_option(entry, name) : fallback;
}

/* --- The facts */

static json_t *read_rows(struct session *session, const char *sql)
{
    json_t *rows = keep_json(json_array());
    for (const char **row = session_column(session, "%s", sql); *row != NULL; row++) {
        (void)json_array_append_new(rows, json_loads(*row, 0, NULL));
    }
    return rows;
}

static int read_facts(struct comparison *it, struct error *err)
{
    const struct setup *setup = it->setup;
    struct account account = account_choosing(POOLER_INI, &setup->postgres);
    struct session session = session_open(setup, "postgres", err);
    const char *text;
    it->rules = read_rows(&session, RULES_SQL);
    it->roles = read_rows(&session, ROLES_SQL);
    it->databases = session_column(&session, "SELECT datname FROM pg_database WHERE datallowconn ORDER BY 1");
    it->has_tls = session_holds(&session, "current_setting('ssl')::bool");
    it->has_host_names = session_holds(&session, "EXISTS (SELECT FROM pg_hba_file_rules WHERE netmask IS NULL"
                                                 " AND address NOT IN ('all', 'samehost', 'samenet'))");
    it->user = setting(it, "user", unit_property("pgbouncer", "User"));
    (void)file_get_as(&account, setting(it, "auth_file", POOLER_USERS), &text, NULL);
    json_t *users = login_read_users(text);
    JSON_EACH (role, it->roles) {
        const char *name = json_text_at(role, "name");
        if (json_object_get(users, name) != NULL) {
            enum secret held = login_classify(name, json_text_at(users, name), json_text_at(role, "stored"));
            (void)json_object_set_new(role, "held", json_integer(held));
        }
    }
    return session_close(&session);
}

/* NULL: it has none, or no rule needs it. Without a name server, the lookup takes many seconds. */
static const char *find_host_name(const struct comparison *it, const char *address)
{
    struct addrinfo *found = NULL;
    char name[NI_MAXHOST];
    if (!it->has_host_names ||
        getaddrinfo(address, NULL, &(struct addrinfo){.ai_flags = AI_NUMERICHOST}, &found) != 0) {
        return NULL;
    }
    int rv = getnameinfo(found->ai_addr, found->ai_addrlen, name, sizeof name, NULL, 0, NI_NAMEREQD);
    freeaddrinfo(found);
    return rv == 0 ? text_printf("%s", name) : NULL;
}

static json_t *rules_before(const struct comparison *it, const char *source)
{
    const struct hba_client client = {.address = *source == '\0' ? NULL : source,
                                      .host_name = *source == '\0' ? NULL : find_host_name(it, source),
                                      .has_tls = it->has_tls && strcmp(it->sslmode, "disable") != 0,
                                      .is_same_host = true};
    struct hba_client plain = client;
    plain.has_tls = false;
    json_t *rules = keep_json(hba_filter(it->rules, &client));
    if (*it->sslmode == '\0') { /* That means no TLS before PgBouncer 1.20. */
        (void)json_array_extend(rules, keep_json(hba_filter(it->rules, &plain)));
    }
    return rules;
}

/* With the rule that access_step puts last. */
static json_t *rules_after(const struct comparison *it, bool is_same_host)
{
    const struct bundle *bundle = &it->setup->bundle;
    const struct hba_client client = {.address = bundle->address,
                                      .host_name = find_host_name(it, bundle->address),
                                      .has_tls = strcmp(it->sslmode, "disable") != 0,
                                      .is_same_host = is_same_host};
    json_t *rules = keep_json(hba_filter(it->rules, &client));
    if (client.has_tls) {
        (void)json_array_append_new(rules, json_pack("{s:[s], s:[s], s:s}", "database", "all", "user_name",
                                                     "all", "auth_method", bundle->client_method));
    }
    return rules;
}

/* --- The comparison */

static const char *advise(const struct comparison *it, const char *role, const json_t *after)
{
    int line = (int)json_count_at(after, "line_number");
    if (after == NULL) {
        return "Set server_tls_sslmode = prefer in " POOLER_INI;
    }
    if (!login_asks_password(after) || hba_has_option(after, "clientcert=")) {
        return text_printf("Admit it from %s above line %d, on every host", it->setup->bundle.address, line);
    }
    bool is_in_entry = strcmp(it->forced_user, role) == 0 && it->password != NULL;
    return text_printf("Give the role a password with \\password, and put it in plain text into %.60s",
                       is_in_entry ? "the entry" : setting(it, "auth_file", POOLER_USERS));
}

static int compare_login(struct comparison *it, const struct login *login, const json_t *role,
                         const char *database, struct error *err)
{
    const char *name = json_text_at(role, "name");
    const json_t *before = hba_find(it->before, database, name, json_object_get(role, "groups"));
    const json_t *after = hba_find(it->after, database, name, json_object_get(role, "groups"));
    if (strcmp(hba_method(before), hba_method(after)) == 0 &&
        json_array_size(json_object_get(after, "options")) == 0) {
        return ERR_OK;
    }
    if (!login_may_work(login, before)) {
        if (login_may_work(login, after)) {
            (void)json_object_set_new(it->admitted, name, json_true());
        }
        return ERR_OK;
    }
    if (login_survives(login, before, after)) {
        return ERR_OK;
    }
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "clients_locked_out",
                .message = text_printf(
                    "PgBouncer's entry %.40s could no longer log in as %.40s once it follows the primary",
                    it->name, name),
                .detail =
                    text_printf("Line %d of pg_hba.conf admits it by %s. From %s, %s would apply.",
                                (int)json_count_at(before, "line_number"), hba_method(before),
                                it->setup->bundle.address, after == NULL ? "no line" : hba_method(after)),
                .hint = text_printf("%s, " SKIP_HINT, advise(it, name, after))));
}

/* An entry logs in as its auth_user, and as its forced user or else as any role that a client can name. */
static int compare_role(struct comparison *it, const json_t *role, const char *database, struct error *err)
{
    const char *name = json_text_at(role, "name"), *stored = json_text_at(role, "stored");
    struct login login = {.held = (enum secret)json_count_at(role, "held"),
                          .stored = login_classify(name, stored, stored),
                          .auth_type = "",
                          .is_system_user = strcmp(name, it->user) == 0};
    const char *auth_database = it->auth_database != NULL ? it->auth_database : database;
    int rv = strcmp(name, it->auth_user) == 0 ? compare_login(it, &login, role, auth_database, err) : ERR_OK;
    bool logs_in = strcmp(name, it->forced_user) == 0;
    if (logs_in && it->password != NULL) {
        login.held = login_classify(name, it->password, stored);
    } else if (*it->forced_user == '\0') {
        login.auth_type = it->auth_type;
        logs_in = json_object_get(role, "held") != NULL || it->relays_passwords;
        if (!logs_in && *it->auth_user != '\0') { /* By auth_query. */
            login.held = login.stored;
            logs_in =
                *stored != '\0' || strcmp(it->auth_type, "trust") == 0 || strcmp(it->auth_type, "cert") == 0;
        }
    }
    return rv == ERR_OK && logs_in ? compare_login(it, &login, role, database, err) : rv;
}

static int compare_entry(struct comparison *it, const char *entry, struct error *err)
{
    const char *name = entry_option(text_printf("name=%s", it->name), "name"); /* Without its quotes. */
    const char *only = option(entry, "dbname", strcmp(name, "*") == 0 ? NULL : name);
    it->forced_user = option(entry, "user", "");
    it->password = option(entry, "password", NULL);
    it->auth_user = option(entry, "auth_user", setting(it, "auth_user", ""));
    it->auth_database = option(entry, "auth_dbname", setting(it, "auth_dbname", NULL));
    int rv = ERR_OK;
    for (const char **database = it->databases; *database != NULL; database++) {
        bool is_served = only == NULL || strcmp(only, *database) == 0;
        for (size_t i = 0; is_served && rv == ERR_OK && i < json_array_size(it->roles); i++) {
            rv = compare_role(it, json_array_get(it->roles, i), *database, err);
        }
    }
    return rv;
}

int takeover_check_logins(struct setup *setup, const char *ini, json_t *sources, struct error *err)
{
    struct comparison it = {
        .setup = setup, .settings = ini_section(ini, "pgbouncer"), .admitted = keep_json(json_object())};
    it.sslmode = setting(&it, "server_tls_sslmode", "");
    it.auth_type = setting(&it, "auth_type", "md5");
    it.relays_passwords = text_lists("pam,ldap", it.auth_type);
    json_t *entries = ini_section(ini, "databases"), *source;
    int rv = read_facts(&it, err);
    /* The primary is on this host at times, and on another at others. */
    json_t *const afters[] = {rules_after(&it, true), rules_after(&it, false)};
    json_object_foreach(sources, it.name, source)
    {
        it.before = rules_before(&it, json_string_value(source));
        for (size_t i = 0; rv == ERR_OK && i < sizeof afters / sizeof afters[0]; i++) {
            it.after = afters[i];
            rv = compare_entry(&it, json_text_at(entries, it.name), err);
        }
    }
    if (json_object_size(it.admitted) > 0) {
        plan_warn(setup, PROBLEM(.code = "access_widened",
                                 .message = text_printf("pg_hba.conf has kept these roles from logging in "
                                                        "through PgBouncer, but admits them from %s: %.300s.",
                                                        setup->bundle.address, text_list_keys(it.admitted)),
                                 .hint = "To keep them out, first add a line that rejects them."));
    }
    return rv;
}
