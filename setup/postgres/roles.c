/* The steps that run SQL on the primary: pgregent's roles and their privileges. */
#include "cluster/grants.h"
#include "cluster/policy.h"
#include "setup/credentials/verifier.h"
#include "setup/postgres/server.h"

static bool plan_roles(struct setup *setup)
{
    if (setup->host.is_founder) {
        plan_add(
            setup, "Create the roles " CONTROLLER_ROLE "%s and " REPLICATION_ROLE ", with random passwords.",
            setup->bundle.version < 15 ? " (a superuser, as this version requires)"
            : setup->host.has_archive  ? " (which may set restore_command, and so run programs as the server)"
                                       : "");
        plan_add(setup, "Exempt pgregent's probes from pgaudit, log_statement and the logging of durations. "
                        "Its changes are still logged.");
    }
    if (setup->host.is_founder && setup->bundle.version < 15) {
        plan_add(setup, "Let the agent store the parameter pgregent.collation_version in each database.");
    }
    return setup->host.is_founder;
}

static void grant_for_version(const struct setup *setup, struct session *session)
{
    const struct bundle *bundle = &setup->bundle;
    if (bundle->version >= 14) {
        (void)session_run(session, GRANTS_FROM_14_SQL);
    }
    if (bundle->version >= 15) {
        (void)session_run(session, GRANTS_FROM_15_SQL);
    }
    if (bundle->version >= 15 && setup->host.has_archive) {
        (void)session_run(session, GRANT_FOR_ARCHIVE_SQL);
    }
    if (bundle->version >= 17) {
        (void)session_run(session, GRANTS_FROM_17_SQL);
    }
}

static int run_roles(struct setup *setup, struct error *err)
{
    const struct bundle *bundle = &setup->bundle;
    struct session session = session_open(setup, "postgres", err);
    (void)session_run(&session, "BEGIN");
    session_put_role(&session, CONTROLLER_ROLE,
                     bundle->version < 15 ? "REPLICATION SUPERUSER" : "REPLICATION",
                     verifier_format(bundle->controller_password));
    session_put_role(&session, REPLICATION_ROLE, "REPLICATION",
                     verifier_format(bundle->replication_password));
    (void)session_run(&session, GRANTS_SQL);
    if (*bundle->client_method != '\0') {
        (void)session_run(&session, POLICY_GRANTS_SQL);
    }
    grant_for_version(setup, &session);
    (void)session_run(&session, "%s COMMIT", session_run(&session, "%s", MISSING_EXEMPTIONS_SQL));
    return session_close(&session);
}

const struct step roles_step = {"roles", plan_roles, run_roles, false};

static bool plan_application(struct setup *setup)
{
    if (setup->wishes.application != NULL) {
        plan_add(setup, "Create the role %s and its database.", setup->wishes.application);
    }
    return setup->wishes.application != NULL;
}

/* A person may have chosen this password, so libpq hashes it, with all its iterations. */
static int run_application(struct setup *setup, struct error *err)
{
    const char *name = setup->wishes.application;
    struct session session = session_open(setup, "postgres", err);
    if (session_holds(&session,
                      text_printf("NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '%s')", name))) {
        const char *verifier = keep_memory(
            PQencryptPasswordConn(session.conn, setup->wishes.application_password, name, "scram-sha-256"));
        session_put_role(&session, name, "", verifier);
    }
    if (session_holds(&session,
                      text_printf("NOT EXISTS (SELECT FROM pg_database WHERE datname = '%s')", name))) {
        (void)session_run(&session, "CREATE DATABASE \"%s\" OWNER \"%s\"", name, name);
    }
    return session_close(&session);
}

const struct step application_step = {"application", plan_application, run_application, false};

int roles_update_privileges(const struct setup *setup, struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    if (session_holds(&session, "NOT pg_is_in_recovery()")) {
        grant_for_version(setup, &session);
    }
    return session_close(&session);
}

/* --- For a cluster of an earlier release, on the primary's host */

static bool plan_grant(struct setup *setup)
{
    if (*setup->bundle.client_method == '\0' || !setup_has_done(setup, STEP_AGENT)) {
        return false;
    }
    struct session session = session_open(setup, "postgres", NULL);
    bool is_needed =
        session_holds(&session, "NOT pg_is_in_recovery() AND NOT has_function_privilege('" REPLICATION_ROLE
                                "', 'pg_hba_file_rules()', 'EXECUTE')");
    (void)session_close(&session);
    if (is_needed) {
        plan_add(setup, "Let " REPLICATION_ROLE " read the roles, rules and sessions, for PgBouncer.");
    }
    return is_needed;
}

static int run_grant(struct setup *setup, struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    (void)session_run(&session, POLICY_GRANTS_SQL);
    return session_close(&session);
}

const struct step grant_step = {"grant", plan_grant, run_grant, true};
