/* The step that hands PgBouncer's rules and limits to the agent. It compares what is there with what should be, so it also
 * converts a host of an earlier release. The agent then fills the files in, and reloads PgBouncer. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/lockout.h"
#include "cluster/pool_lists.h"
#include "cluster/pooled_rules.h"
#include "setup/pooler/console.h"
#include "setup/postgres/client_access.h"
#include "setup/postgres/server.h"

#define INCLUDE "%include " POOLER_LIMITS "\n"

enum { DEFAULT_CONNECTIONS = 97 };

/* --- The limits */

/* Release 0.3.0 wrote these for a server with @connections. They stay together if the operator has edited one. */
static const char *remove_fixed_sizes(const char *ini, long connections)
{
    const long share = (connections - 10) / 3 < 2 ? 2 : (connections - 10) / 3;
    return block_replace(
        ini, "settings",
        text_printf("default_pool_size = %ld\nmax_db_connections = %ld\nmax_user_connections = %ld\n",
                    share / 2 < 20 ? share / 2 : 20, share, share),
        "");
}

const char *pooler_include_limits(const char *ini, long connections)
{
    if (strstr(ini, POOLER_LIMITS) != NULL) {
        return ini;
    }
    ini = block_replace(ini, "settings", "", INCLUDE);
    ini = block_replace(ini, "settings", "max_client_conn = 800\n", "");
    ini = block_replace(ini, "settings", "server_idle_timeout = 3\n", "");
    return remove_fixed_sizes(remove_fixed_sizes(ini, connections), DEFAULT_CONNECTIONS);
}

static bool lacks_limits(void)
{
    const char *ini = file_text(POOLER_INI);
    return strcmp(pooler_include_limits(ini, 0), ini) != 0 ||
           (strstr(ini, INCLUDE) != NULL && !path_exists(POOLER_LIMITS));
}

/* Without its heading, so that the agent rewrites it and reloads. */
static int write_limits(const struct setup *setup, struct error *err)
{
    char text[PHRASE_SIZE];
    struct session session = session_open(setup, "postgres", NULL);
    const long found = strtol(session_run(&session, "SELECT" POOL_CONNECTIONS_SQL), NULL, 10);
    const struct pool_settings settings = {
        .connections = session_close(&session) == ERR_OK ? found : DEFAULT_CONNECTIONS};
    (void)pool_limits_format(&settings, text);
    int rv = pooler_put_file(setup, POOLER_LIMITS, text + strcspn(text, "\n") + 1, err);
    return rv == ERR_OK ? file_edit(POOLER_INI,
                                    pooler_include_limits(file_text(POOLER_INI), settings.connections), err)
                        : rv;
}

/* --- The rules */

/* The lines of console_step that admit every client. NULL: the operator has replaced them. */
static const char *find_open_rules(const char *text)
{
    for (char **method = text_split("scram-sha-256,md5", ','); *method != NULL; method++) {
        const char *lines = pooler_rules_for_all("all", *method);
        if (strstr(text, text_printf("\n%s", lines)) != NULL) {
            return lines;
        }
    }
    return NULL;
}

static json_t *read_clients(const struct setup *setup)
{
    const char *socket = pooler_socket();
    act_as(&setup->postgres);
    PGconn *console =
        PQconnectdb(text_printf("host=%s port=%s user=pgbouncer dbname=pgbouncer connect_timeout=5",
                                quote_setting(path_parent(socket)), strrchr(socket, '.') + 1));
    act_as(&root_account);
    json_t *logins = keep_json(lockout_read_clients(console, NULL, NULL, NULL));
    PQfinish(console);
    return logins;
}

/* Of a PgBouncer that has admitted every client so far. */
static bool finds_obstacle(const struct setup *setup, struct problem *ret_why)
{
    struct lockouts lockouts = {0};
    *ret_why = PROBLEM(.code = "rule_not_pooled",
                       .message = "PgBouncer keeps its own rules instead of those of pg_hba.conf.");
    if (path_exists(POOLER_HBA) && find_open_rules(file_text(POOLER_HBA)) == NULL) {
        ret_why->detail = "Its rules in " POOLER_HBA " were edited.";
        ret_why->hint = "Move them to pg_hba.conf, delete that file, and run this command again.";
        return true;
    }
    struct session session = session_open(setup, "postgres", NULL);
    const json_t *policy = client_access_read(session.conn);
    (void)session_close(&session);
    lockout_find_clients(policy, keep_json(pooled_rules(NULL, ACCESS_OPEN)),
                         keep_json(pooled_rules(json_object_get(policy, "rules"), ACCESS_REJECTS)),
                         read_clients(setup), &lockouts, &lockouts);
    ret_why->detail = policy == NULL
                          ? "PostgreSQL is not running, or pg_hba.conf has an error."
                          : text_printf("pg_hba.conf rejects these of its clients: %s.", lockouts.list);
    ret_why->hint = "Change that, and run this command again.";
    return policy == NULL || lockouts.n > 0;
}

static bool lacks_rules(void)
{
    return strstr(file_text(POOLER_HBA), RULES_BEGIN) == NULL;
}

/* A new PgBouncer under a policy admits nobody until the agent has copied that. */
static int write_rules(const struct setup *setup, struct error *err)
{
    const char *text = file_text(POOLER_HBA), *open = find_open_rules(text);
    const bool is_open = pooler_is_of_old_release(setup) || client_access_mode(setup) == ACCESS_REJECTS;
    if (open != NULL && lacks_rules()) {
        text = text_replace(text, open, text_printf(RULES_BEGIN "\n%s" RULES_END "\n", is_open ? open : ""));
    }
    return *text == '\0' ? ERR_OK : pooler_put_rules(setup, text, err);
}

/* --- The step */

static bool plan_policy(struct setup *setup)
{
    struct problem why;
    if (setup->host.pooler != POOLER_NEW || pooler_socket() == NULL) {
        return false;
    }
    if (!pooler_is_of_old_release(setup)) {
        if (!setup_has_done(setup, policy_step.name)) {
            plan_add(
                setup,
                "Let the agent fit PgBouncer's pools to max_connections, and give it the rules of pg_hba.conf.%s",
                client_access_mode(setup) == ACCESS_RULES
                    ? ""
                    : text_printf(" Port %d also admits ANY ADDRESS that no rule matches%s.", pooler_port(),
                                  setup->host.is_founder ? ", unless you pass --clients" : ""));
        }
        return !setup_has_done(setup, policy_step.name);
    }
    const bool is_hindered = lacks_rules() && finds_obstacle(setup, &why);
    if (is_hindered) {
        plan_warn(setup, why);
    } else if (lacks_rules()) {
        plan_add(
            setup,
            "Let PgBouncer refuse the clients that a rule of pg_hba.conf rejects. None of them is connected now.");
    }
    if (lacks_limits()) {
        plan_add(
            setup,
            "Let the agent fit PgBouncer's pools to max_connections. Limits that you have edited in " POOLER_INI
            " stay.");
    }
    return lacks_limits() || (lacks_rules() && !is_hindered);
}

static int run_policy(struct setup *setup, struct error *err)
{
    struct problem why;
    const bool writes_rules =
        !pooler_is_of_old_release(setup) || (lacks_rules() && !finds_obstacle(setup, &why));
    int lock, rv = pooler_lock(&lock, err);
    if (rv != ERR_OK) {
        return rv;
    }
    rv = lacks_limits() ? write_limits(setup, err) : ERR_OK;
    rv = rv == ERR_OK && writes_rules ? write_rules(setup, err) : rv;
    (void)close(lock);
    return rv;
}

const struct step policy_step = {"policy", plan_policy, run_policy, true};
