/* The steps that run SQL on the primary: pgregent's roles, and PgBouncer's password lookup. */
#include <string.h>

#include "setup/pooler.h"
#include "setup/server.h"
#include "setup/verifier.h"

/* The same as in docs/manual.md, with its optional grants. */
static const char controller_grants[] =
    "GRANT pg_monitor, pg_signal_backend, pg_checkpoint TO " CONTROLLER_ROLE ";"
    "GRANT EXECUTE ON FUNCTION pg_promote(boolean, integer), pg_reload_conf(), pg_wal_replay_resume(),"
    " pg_show_all_file_settings(), pg_hba_file_rules(), pg_switch_wal() TO " CONTROLLER_ROLE ";"
    "GRANT SELECT ON pg_file_settings, pg_hba_file_rules TO " CONTROLLER_ROLE ";"
    "GRANT ALTER SYSTEM ON PARAMETER pgregent.stamp, primary_conninfo, primary_slot_name,"
    " synchronous_standby_names, wal_receiver_timeout, wal_receiver_status_interval,"
    " wal_retrieve_retry_interval, recovery_min_apply_delay, max_standby_streaming_delay,"
    " default_transaction_read_only, session_preload_libraries, max_connections, max_prepared_transactions,"
    " max_locks_per_transaction, max_wal_senders, max_worker_processes TO " CONTROLLER_ROLE;

static const char failover_slot_grants[] =
    "GRANT ALTER SYSTEM ON PARAMETER synchronized_standby_slots TO " CONTROLLER_ROLE ";"
    "GRANT EXECUTE ON FUNCTION pg_log_standby_snapshot() TO " CONTROLLER_ROLE ";"
    "ALTER ROLE " CONTROLLER_ROLE " SET transaction_timeout = 0;"
    "ALTER ROLE " CONTROLLER_ROLE " SET event_triggers = off";

static const char common_grants[] =
    "GRANT CONNECT ON DATABASE postgres TO " CONTROLLER_ROLE ", " REPLICATION_ROLE ";"
    "ALTER ROLE " CONTROLLER_ROLE " SET session_preload_libraries = 'plpgsql';"
    "GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),"
    " pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO " REPLICATION_ROLE;

/* Superusers and replication roles do not get through PgBouncer, and its role cannot read their verifiers. The
 * owner of a database must not supply the schema or the function: it would answer for other roles. */
static const char lookup_sql[] =
    "CREATE SCHEMA " LOOKUP_SCHEMA ";"
    "CREATE FUNCTION " LOOKUP_FUNCTION "(name) RETURNS TABLE (usename name, passwd text)"
    " LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS"
    " 'SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1 AND rolcanlogin AND NOT rolsuper"
    " AND NOT rolreplication AND (rolvaliduntil > now()) IS NOT false';"
    "REVOKE ALL ON FUNCTION " LOOKUP_FUNCTION " FROM PUBLIC;"
    "GRANT USAGE ON SCHEMA " LOOKUP_SCHEMA " TO " POOLER_ROLE ";"
    "GRANT EXECUTE ON FUNCTION " LOOKUP_FUNCTION " TO " POOLER_ROLE ";"
    "DO $$BEGIN EXECUTE format('GRANT CONNECT ON DATABASE %I TO " POOLER_ROLE "', current_database()); END$$";

static bool plan_roles(struct setup *setup)
{
    if (setup->host.is_founder) {
        plan_add(setup,
                 "Create the roles " CONTROLLER_ROLE "%s, " REPLICATION_ROLE " and " POOLER_ROLE
                 ", with random passwords.",
                 setup->bundle.version < 15 ? " (a superuser, as this version requires)"
                 : setup->host.has_archive
                     ? " (which may set restore_command, and so run programs as the server)"
                     : "");
    }
    return setup->host.is_founder;
}

/* The server gets only the verifier. */
static void create_role(struct session *session, const char *name, const char *options, const char *password)
{
    bool exists = session_holds(session, text_printf("to_regrole('%s') IS NOT NULL", name));
    (void)session_run(session, "%s ROLE %s LOGIN %s PASSWORD %s", exists ? "ALTER" : "CREATE", name, options,
                      session_literal(session, verifier_format(password)));
}

static int run_roles(struct setup *setup, struct error *err)
{
    const struct bundle *bundle = &setup->bundle;
    struct session session = session_open(setup, "postgres", err);
    (void)session_run(&session, "BEGIN");
    create_role(&session, CONTROLLER_ROLE, bundle->version < 15 ? "REPLICATION SUPERUSER" : "REPLICATION",
                bundle->controller_password);
    create_role(&session, REPLICATION_ROLE, "REPLICATION", bundle->replication_password);
    create_role(&session, POOLER_ROLE, "", bundle->pooler_password);
    (void)session_run(&session, "%s", common_grants);
    if (bundle->version >= 14) {
        (void)session_run(&session, "ALTER ROLE " CONTROLLER_ROLE " SET idle_session_timeout = 0");
    }
    if (bundle->version >= 15) {
        (void)session_run(&session, "%s", controller_grants);
    }
    if (bundle->version >= 15 && setup->host.has_archive) {
        (void)session_run(&session, "GRANT ALTER SYSTEM ON PARAMETER restore_command TO " CONTROLLER_ROLE);
    }
    if (bundle->version >= 17) {
        (void)session_run(&session, "%s", failover_slot_grants);
    }
    (void)session_run(&session, "COMMIT");
    return session_close(&session);
}

const struct step roles_step = {"roles", plan_roles, run_roles, false};

/* --- PgBouncer before 1.20 runs auth_query in the client's database, so each one needs the function. */

#define SCHEMA_OWNER_SQL                                                                                         \
    "SELECT rolsuper FROM pg_namespace JOIN pg_roles ON pg_roles.oid = nspowner WHERE nspname = '" LOOKUP_SCHEMA \
    "'"

/* Names the databases that lack it in @ret_names, and creates it there if @creates. */
static int visit_databases(struct setup *setup, bool creates, const char **ret_names, struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    const char **database =
        session_column(&session, "SELECT datname FROM pg_database WHERE datallowconn"
                                 " AND datconnlimit <> -2 AND NOT pg_is_in_recovery() ORDER BY 1");
    int rv = session_close(&session);
    *ret_names = "";
    for (; rv == ERR_OK && *database != NULL; database++) {
        session = session_open(setup, *database, err);
        const char *is_superusers = session_run(&session, SCHEMA_OWNER_SQL);
        if (*is_superusers == 'f' && !creates) {
            plan_warn(setup,
                      "The schema " LOOKUP_SCHEMA
                      " in database %s does not belong to a superuser, so its owner "
                      "decides who passes PgBouncer. Drop it, and run this command again.",
                      *database);
        }
        if (*is_superusers == '\0' && session.code == ERR_OK) {
            *ret_names = text_printf("%s%s%s", *ret_names, **ret_names == '\0' ? "" : ", ", *database);
            if (creates) {
                (void)session_run(&session, "%s", lookup_sql);
            }
        }
        rv = session_close(&session);
    }
    return rv;
}

static bool plan_lookup(struct setup *setup)
{
    const char *names = "";
    bool is_first = setup->host.is_founder && !setup_has_done(setup, lookup_step.name);
    if (*setup->bundle.client_method == '\0' || (!is_first && !setup_has_done(setup, restart_step.name))) {
        return false;
    }
    (void)visit_databases(setup, false, &names, NULL);
    if (is_first || *names != '\0') {
        plan_add(setup,
                 "Create the function " LOOKUP_FUNCTION ", with which PgBouncer checks passwords, in %s.",
                 *names == '\0' ? "each database" : names);
    }
    return is_first || *names != '\0';
}

static int run_lookup(struct setup *setup, struct error *err)
{
    const char *names;
    return visit_databases(setup, true, &names, err);
}

const struct step lookup_step = {"lookup", plan_lookup, run_lookup, true};
