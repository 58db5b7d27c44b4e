/* The step that makes the controller of an earlier release require channel binding, as a new one does. */
#include <string.h>

#include "setup/postgres/server.h"

#define LOGIN_KEY      "\npostgres: {"
#define HOOK_LOGIN_KEY "PGBOUNCER_SERVER_LOGIN: user="

/* The operator may have given the role another method since, and the controller would then be locked out. */
static bool can_bind(const struct setup *setup, const char *host, int port)
{
    const char *password = setup->bundle.controller_password;
    credentials_reread(CONTROLLER_PASSFILE, CONTROLLER_ROLE, &password);
    PGconn *conn = PQconnectdb(text_printf(
        "host=%s port=%d user=" CONTROLLER_ROLE " password=%s dbname=postgres replication=database"
        " sslmode=require sslrootcert=/nonexistent channel_binding=require connect_timeout=10",
        quote_setting(host), port, quote_setting(password)));
    bool can = PQstatus(conn) == CONNECTION_OK;
    PQfinish(conn);
    return can;
}

static bool plan_binding(struct setup *setup)
{
    const char *yaml;
    if (!setup_has_done(setup, STEP_CONTROLLER) || file_get(CONTROLLER_FILE, &yaml, NULL) != ERR_OK ||
        strstr(yaml, "channel_binding:") != NULL) {
        return false;
    }
    if (strstr(yaml, LOGIN_KEY) == NULL || !can_bind(setup, setup->bundle.address, setup->host.port) ||
        !can_bind(setup, setup->primary_host, setup->primary_port)) {
        plan_warn(setup,
                  PROBLEM(.code = "password_exposed",
                          .message = "A server can ask this controller for its clear password.",
                          .hint = "When every node admits " CONTROLLER_ROLE " by scram-sha-256 over TLS, set "
                                  "postgres.channel_binding to require in " CONTROLLER_FILE "."));
        return false;
    }
    plan_add(setup,
             "Let the controller log in to PostgreSQL only by SCRAM with channel binding, and restart it.");
    return true;
}

static int run_binding(struct setup *setup, struct error *err)
{
    const char *yaml;
    int rv = file_get(CONTROLLER_FILE, &yaml, err);
    yaml = text_replace(yaml, LOGIN_KEY, LOGIN_KEY "channel_binding: require, ");
    yaml = text_replace(yaml, HOOK_LOGIN_KEY, "PGBOUNCER_SERVER_LOGIN: channel_binding=require user=");
    rv = rv == ERR_OK ? file_edit(CONTROLLER_FILE, yaml, err) : rv;
    /* The first run of that step restarts it anyway. */
    return rv == ERR_OK && setup_has_done(setup, STEP_UNITS) ? SYSTEMCTL(err, "restart", "pgregentd") : rv;
}

const struct step binding_step = {"binding", plan_binding, run_binding, true};
