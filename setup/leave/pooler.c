/* The step of `pgregent leave` for PgBouncer.
 *
 * The operator's own gets its entries back. One that pgregent has configured keeps serving on the last host. On another
 * host it closes its port, so that clients move on to a PgBouncer that follows failovers. */
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/json_stream.h"
#include "cluster/pool_lists.h"
#include "setup/files/pooler_ini.h"
#include "setup/files/undo.h"
#include "setup/host/network.h"
#include "setup/leave/leave.h"
#include "setup/pooler/pooler.h"
#include "setup/pooler/takeover.h"
#include "setup/pooler/user.h"
#include "setup/postgres/server.h"

#define STANDALONE   POOLER_DIR "/standalone"
#define POOLER_RULES POOLER_DIR "/pgregent_hba.conf"
#define LOOPBACK     "127.0.0.1"

/* Whom the password lookup of release 0.2.0 admitted. */
#define USERS_SQL                                                                                            \
    "SELECT format('\"%%s\" \"%%s\"', replace(rolname, '\"', '\"\"'), rolpassword) FROM pg_authid AS a"      \
    " WHERE rolcanlogin AND rolname !~ '[[:cntrl:]]' AND length(rolpassword) < 512"                          \
    " AND rolpassword ~ '^[-$:+/=0-9A-Za-z]+$' AND (rolvaliduntil > now()) IS NOT false"                     \
    " AND NOT EXISTS (SELECT FROM pg_authid AS b WHERE (b.rolsuper OR b.rolreplication)"                     \
    " AND pg_has_role(a.oid, b.oid, 'MEMBER')) ORDER BY 1"

static bool stands_alone(const struct leave *leave)
{
    return leave->setup.host.pooler == POOLER_NEW && leave->outcome == OUTCOME_ALONE &&
           strstr(file_text(POOLER_INI), "# BEGIN pgregent") != NULL;
}

/* Entries that the operator has added to pgregent's PgBouncer rely on its settings and roles. */
static bool has_added_entries(const struct leave *leave, const char *ini)
{
    return leave->setup.host.pooler == POOLER_NEW && json_object_size(ini_section(ini, "databases")) > 0;
}

/* Their file goes with the routes. Without the agent, only a short timeout lets DROP DATABASE pass. */
static json_t *keep_limits(json_t *settings, const char *ini)
{
    json_t *limits = ini_section(file_text(POOLER_LIMITS), "databases"), *value;
    const char *key;
    json_object_foreach(limits, key, value)
    {
        if (text_lists("max_client_conn,default_pool_size,server_idle_timeout", key) &&
            ini_setting(ini, key, NULL) == NULL) {
            put_text(settings, key, strcmp(key, "server_idle_timeout") == 0 ? "3" : json_string_value(value));
        }
    }
    return settings;
}

/* Takes the files of ETC_DIR out of @settings. The server's own certificate need not be from pgregent's CA any more. */
static int move_certificate(const struct leave *leave, json_t *settings, struct error *err)
{
    const char *certificate = json_string_value(json_object_get(settings, "client_tls_cert_file"));
    const char *ca = json_string_value(json_object_get(settings, "server_tls_ca_file"));
    if (ca == NULL || starts_with(ca, ETC_DIR "/")) {
        (void)json_object_del(settings, "server_tls_ca_file");
        put_text(settings, "server_tls_sslmode", "prefer");
    }
    if (starts_with(json_text_at(settings, "client_tls_ca_file"), ETC_DIR "/")) {
        (void)json_object_del(settings, "client_tls_ca_file");
    }
    if (certificate == NULL || !starts_with(certificate, ETC_DIR "/")) {
        return ERR_OK;
    }
    put_text(settings, "client_tls_cert_file", STANDALONE ".crt");
    put_text(settings, "client_tls_key_file", STANDALONE ".key");
    return leave_copy_certificate(leave, STANDALONE, err);
}

/* --- The way to the local server */

/* Over loopback if the operator's rules admit that, so that pg_hba.conf needs no line of ours. */
static const char *find_local_host(const struct setup *setup)
{
    return network_is_open(LOOPBACK, setup->host.port) && strcmp(setup->bundle.client_method, "md5") != 0 &&
                   rules_admit(file_text_as(&setup->postgres, setup->host.hba_file), LOOPBACK "/32")
               ? LOOPBACK
               : setup->bundle.address;
}

static int admit(const struct setup *setup, const char *address, struct error *err)
{
    const char *rules = file_text_as(&setup->postgres, setup->host.hba_file);
    const char *network = text_printf("%s/%d", address, strchr(address, ':') == NULL ? 32 : 128);
    return rules_admit(rules, network)
               ? ERR_OK
               : file_edit_as(&setup->postgres, setup->host.hba_file,
                              text_printf("%s\nhost all all %s %s # For PgBouncer.\n", text_trim(rules),
                                          network, setup->bundle.client_method),
                              err);
}

/* --- The operator's PgBouncer */

static bool is_generated(const char *name, const char *entry, json_t *routes)
{
    size_t length = strlen(name), suffix = strlen(READ_SUFFIX);
    const char *wildcard = json_string_value(json_object_get(routes, "*"));
    return (length > suffix && strcmp(name + length - suffix, READ_SUFFIX) == 0) ||
           (wildcard != NULL && strcmp(entry, wildcard) == 0);
}

/* Whether the operator's entry @name leads where @route does: to this server if it stays the primary. */
static bool leads_to_primary(const struct leave *leave, const char *restored, const char *name,
                             const char *route)
{
    struct setup setup = leave->setup;
    setup.primary_host = "";
    setup.host.keeps_local_pools = false;
    bool is_local = json_object_get(takeover_entries(&setup, restored), name) != NULL;
    if (leave->outcome == OUTCOME_ALONE || entry_option(route, "host") == NULL) {
        return is_local;
    }
    setup.primary_host = entry_option(route, "host");
    setup.primary_port =
        entry_option(route, "port") == NULL ? 0 : (int)strtol(entry_option(route, "port"), NULL, 10);
    return !is_local && json_object_get(takeover_entries(&setup, restored), name) != NULL;
}

/* The entries that cannot go back as they were: they would not lead to the primary, or were changed or added. */
static json_t *find_changed_entries(const struct leave *leave, const char *restored)
{
    const struct setup *setup = &leave->setup;
    json_t *routes = ini_section(file_text(POOLER_ROUTES), "databases"), *changed = keep_json(json_object()),
           *value;
    json_t *originals = ini_section(restored, "databases");
    const char *name;
    json_object_foreach(routes, name, value)
    {
        const char *route = json_string_value(value),
                   *original = json_string_value(json_object_get(originals, name));
        bool is_back = original == NULL
                           ? is_generated(name, route, routes)
                           : strcmp(entry_reroute(original, "", 0), entry_reroute(route, "", 0)) == 0 &&
                                 leads_to_primary(leave, restored, name, route);
        if (!is_back) {
            put_text(changed, name,
                     leave->outcome == OUTCOME_ALONE
                         ? entry_reroute(route, find_local_host(setup), setup->host.port)
                         : route);
        }
    }
    return changed;
}

static int restore_ini(const struct leave *leave, const char *ini, struct error *err)
{
    const char *restored = ini_restore(ini);
    bool is_new = leave->setup.host.pooler == POOLER_NEW;
    json_t *entries = is_new ? NULL : find_changed_entries(leave, restored);
    bool keeps_settings = strcmp(ini, restored) != 0 && has_added_entries(leave, restored);
    json_t *settings = undo_pooler_settings(ini, !keeps_settings);
    int rv = keeps_settings ? move_certificate(leave, keep_limits(settings, ini), err) : ERR_OK;
    if (rv == ERR_OK && leave->outcome == OUTCOME_ALONE && json_object_size(entries) > 0) {
        rv = admit(&leave->setup, find_local_host(&leave->setup), err);
    } else if (json_object_size(entries) > 0 && ini_setting(restored, "server_tls_sslmode", NULL) == NULL) {
        /* The primary admits this host only with TLS, which PgBouncer before 1.20 does not try by default. */
        put_text(settings, "server_tls_sslmode", ini_setting(ini, "server_tls_sslmode", "prefer"));
    }
    return rv == ERR_OK
               ? file_edit(POOLER_INI,
                           ini_assign(ini_assign(restored, "pgbouncer", settings), "databases", entries), err)
               : rv;
}

/* --- pgregent's PgBouncer on the last host. It keeps its blocks, by which a later `init` knows it for its own. */

static int write_standalone_ini(const struct leave *leave, const char *ini, struct error *err)
{
    const struct setup *setup = &leave->setup;
    const char *host = find_local_host(setup), *name;
    json_t *routes = ini_section(file_text(POOLER_ROUTES), "databases"), *entries = keep_json(json_object()),
           *value;
    put_text(entries, "*", entry_reroute("", host, setup->host.port));
    json_object_foreach(routes, name, value)
    {
        if (*name != '\'' ||
            (name[1] != '\0' && name[strlen(name) - 1] == '\'')) { /* Else it holds an =, and * serves it. */
            put_text(entries, name, entry_reroute(json_string_value(value), host, setup->host.port));
        }
    }
    json_t *settings = keep_limits(undo_pooler_settings(ini, false), ini);
    int rv = move_certificate(leave, settings, err);
    rv = rv == ERR_OK ? admit(setup, host, err) : rv;
    rv = rv == ERR_OK ? file_put(STANDALONE ".ini", pools_format(entries), setup->postgres.uid,
                                 setup->postgres.gid, 0640, err)
                      : rv;
    const char *edited = ini_edit(ini_restore(ini), settings, NULL, STANDALONE ".ini");
    return rv == ERR_OK && edited != NULL ? file_edit(POOLER_INI, edited, err) : rv;
}

/* --- Its users */

static int add_roles(const struct setup *setup, const char **users, struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    struct text text;
    text_begin(&text);
    /* First, so that a line of the operator's for the same role wins. */
    text_add(&text, USERS_BEGIN "\n");
    for (const char **line = session_column(&session, USERS_SQL); *line != NULL; line++) {
        text_add(&text, "%s\n", *line);
    }
    text_add(&text, USERS_END "\n%s", *users);
    *users = text_end(&text);
    return session_close(&session);
}

/* A running PgBouncer gives a user who leaves its auth_file the empty password. So it is down while that changes. */
static int restart_with_users(const struct leave *leave, bool is_alone, struct error *err)
{
    bool keeps_roles = is_alone || has_added_entries(leave, file_text(POOLER_INI));
    const struct account user = account_choosing(POOLER_INI, &leave->setup.postgres);
    const char *path =
        json_string_value(json_object_get(ini_section(file_text(POOLER_INI), "pgbouncer"), "auth_file"));
    const char *users = "";
    int rv = path == NULL ? ERR_NOT_FOUND : file_get_as(&user, path, &users, err);
    bool has_file = rv == ERR_OK;
    rv = rv == ERR_NOT_FOUND ? ERR_OK : rv;
    if (rv == ERR_OK && is_alone && strstr(users, USERS_BEGIN) == NULL) {
        rv = add_roles(&leave->setup, &users, err);
    }
    rv = rv == ERR_OK ? SYSTEMCTL(err, "stop", "pgbouncer") : rv;
    rv = rv == ERR_OK && has_file ? file_edit_as(&user, path, undo_users(users, keeps_roles), err) : rv;
    if (rv == ERR_OK && leave->setup.host.pooler == POOLER_NEW &&
        !keeps_roles) { /* It has its old settings. */
        rv = pooler_user_restore(err);
    }
    (void)FAILPOINT("leave.pooler.stopped");
    (void)SYSTEMCTL(NULL, "reset-failed", "pgbouncer");
    return rv == ERR_OK ? SYSTEMCTL(err, "start", "pgbouncer") : rv;
}

/* --- The step */

/* The routes are the first thing that set-up writes, and the last that this step removes. */
static bool has_pooler(const struct leave *leave)
{
    return leave->setup.host.pooler != POOLER_NONE && path_exists(path_parent(POOLER_ROUTES)) &&
           path_exists(POOLER_INI) && program_find("pgbouncer") != NULL;
}

static bool plan_pooler(struct leave *leave)
{
    struct setup *setup = &leave->setup;
    if (!has_pooler(leave)) {
        return false;
    }
    if (stands_alone(leave)) {
        plan_add(setup, "RESTART PgBouncer with fixed routes to this server, in " STANDALONE
                        ".ini. It keeps admitting "
                        "today's roles. Add new roles and passwords to its auth_file yourself.");
    } else if (setup->host.pooler == POOLER_NEW) {
        plan_add(
            setup,
            "RESTART PgBouncer with the configuration that it had before. Its clients have to use the other "
            "hosts.");
    } else {
        json_t *changed = find_changed_entries(leave, ini_restore(file_text(POOLER_INI)));
        plan_add(
            setup,
            "RESTART PgBouncer with its own entries and users, and without the read pools NAME" READ_SUFFIX
            ".");
        if (json_object_size(changed) > 0 && leave->outcome != OUTCOME_ALONE) {
            plan_warn(setup, PROBLEM(.code = "pooler_does_not_follow",
                                     .message = "PgBouncer's entries keep leading to the present "
                                                "primary, and follow no failover any more."));
        }
    }
    return true;
}

/* The operator may have edited it. */
static int move_away(const char *path, const char *target, struct error *err)
{
    return account_run(&root_account, ARGUMENTS("mv", "--no-target-directory", path, target), NULL, err);
}

static int run_pooler(struct leave *leave, struct error *err)
{
    const char *ini;
    bool is_alone = stands_alone(leave);
    int rv = file_get(POOLER_INI, &ini, err);
    rv = rv != ERR_OK ? rv : is_alone ? write_standalone_ini(leave, ini, err) : restore_ini(leave, ini, err);
    rv = rv == ERR_OK ? restart_with_users(leave, is_alone, err) : rv;
    if (rv == ERR_OK && path_exists(POOLER_RULES) && strstr(file_text(POOLER_INI), POOLER_RULES) == NULL) {
        rv = move_away(POOLER_RULES, ETC_DIR "/pgbouncer_hba.conf", err);
    }
    return rv == ERR_OK ? move_away(path_parent(POOLER_ROUTES), ETC_DIR "/pgbouncer", err) : rv;
}

const struct leave_step leave_pooler_step = {"pooler", plan_pooler, run_pooler};
