/* Inspects the host and decides what to do with it. Nothing here changes anything. */
#include <string.h>

#include "base/container.h"
#include "cluster/old_lookup.h"
#include "cluster/reasons.h"
#include "cluster/declaration.h"
#include "cluster/own_sessions.h"
#include "setup/files/hba.h"
#include "setup/host/network.h"
#include "setup/pooler/console.h"
#include "setup/pooler/pooler.h"
#include "setup/pooler/takeover.h"
#include "setup/postgres/client_access.h"
#include "setup/postgres/command_line.h"
#include "setup/postgres/permission.h"
#include "setup/postgres/server_tls.h"
#include "setup/postgres/server_unit.h"
#include "setup/postgres/tuning.h"
#include "setup/survey/prerequisites.h"
#include "yaml/tree.h"

enum { PASSWORD_BYTES = 24, VERSION_LEAST = 13 };

/* Objects that initdb did not create have OIDs from 16384 on. */
#define HAS_NO_OBJECTS                                                                                       \
    "NOT EXISTS (SELECT FROM (SELECT oid FROM pg_class UNION ALL SELECT oid FROM pg_proc"                    \
    " UNION ALL SELECT oid FROM pg_type UNION ALL SELECT oid FROM pg_namespace"                              \
    " UNION ALL SELECT oid FROM pg_database UNION ALL SELECT oid FROM pg_roles"                              \
    " UNION ALL SELECT oid FROM pg_tablespace) AS objects WHERE oid >= 16384)"                               \
    " AND NOT EXISTS (SELECT FROM pg_largeobject_metadata) AND NOT pg_is_in_recovery()"

#define IDENTIFIER_SQL "SELECT system_identifier FROM pg_control_system()"

int survey_is_bare(struct error *err)
{
    static const char *const paths[] = {CONTROLLER_FILE, AGENT_FILE, CONTROLLER_PASSFILE, CLI_FILE, TLS_DIR,
                                        CA_DIR,          RAFT_DIR};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (path_exists(paths[i]) && (strcmp(paths[i], AGENT_FILE) != 0 || !agent_file_has_only_clone())) {
            return error_report(
                err, ERR_REFUSED,
                PROBLEM(.code = "host_already_set_up",
                        .message = text_printf("%s exists, so this host was set up before", paths[i]),
                        .hint = "To start over, run \"pgregent leave\". After a set-up by hand, move " ETC_DIR
                                " and " RAFT_DIR " away."));
        }
    }
    return path_exists("/run/systemd/system") || container_is_here()
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "host_unsupported", .message = "this host does not run systemd",
                                      .hint = "Set it up by hand, as in docs/reference/manual.md."));
}

static int begin(struct setup *setup, int version, struct error *err)
{
    setup->host = (struct host){.is_founder = setup->host.is_founder,
                                .is_controller = setup->host.is_controller,
                                .site = setup->host.site,
                                .needs_admission = setup->host.needs_admission,
                                .commits_elsewhere = setup->host.commits_elsewhere,
                                .aside = "",
                                .restart = "",
                                .settings = keep_json(json_object())};
    int rv = server_locate(setup, version, err);
    if (rv != ERR_OK) {
        return rv;
    }
    if (strcmp(setup->host.owner, "postgres") != 0) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "wrong_owner",
                    .message = text_printf("%s belongs to %s, but the agent's unit runs as postgres",
                                           setup->host.data_dir, setup->host.owner),
                    .hint = "Set this host up by hand, as in docs/reference/manual.md."));
    }
    return permission_survey(setup, err);
}

static void refuse_if(struct session *session, const char *condition, struct problem problem)
{
    if (session_holds(session, condition)) {
        session->code = error_report(session->err, ERR_REFUSED, problem);
    }
}

/* What would fail later, when the host has already been changed. */
static void check_running_server(struct setup *setup, struct session *session)
{
    struct host *host = &setup->host;
    refuse_if(session, "NOT current_setting('is_superuser')::bool",
              PROBLEM(.code = "local_query_failed", .message = "the local login is not a superuser",
                      .hint = "Set PGUSER to one."));
    refuse_if(session,
              "EXISTS (SELECT FROM pg_stat_activity WHERE application_name LIKE 'Patroni%'"
              " AND usesysid IN (" SUPERUSERS_SQL "))",
              PROBLEM(.code = "server_already_managed", .message = "Patroni is connected to this server",
                      .hint = "Pause and stop it first, as in docs/patroni.md."));
    refuse_if(
        session,
        "NOT current_setting('fsync')::bool OR EXISTS (SELECT FROM (SELECT setting FROM pg_file_settings"
        " WHERE lower(name) = 'synchronous_commit' ORDER BY seqno DESC LIMIT 1) AS last"
        " WHERE lower(setting) NOT IN ('on', 'true', 'yes', '1', 'remote_apply'))",
        PROBLEM(.code = "server_unsupported",
                .message =
                    "fsync or synchronous_commit is not on, so a failover could lose acknowledged commits",
                .hint = "Turn it on and reload."));
    refuse_if(
        session, "current_setting('allow_alter_system', true) = 'off'",
        PROBLEM(.code = "server_unsupported",
                .message = "allow_alter_system is off, so the controllers could not reconfigure this server",
                .hint = "Turn it on and reload."));
    refuse_if(session,
              "EXISTS (SELECT FROM pg_hba_file_rules WHERE error IS NOT NULL AND type IS NULL)"
              " OR NOT EXISTS (SELECT FROM pg_file_settings WHERE applied)",
              PROBLEM(.code = REASON_SERVER_WOULD_NOT_START,
                      .message = "PostgreSQL's configuration files have an error, so it would not restart",
                      .hint = "Look at the column \"error\" of pg_file_settings and pg_hba_file_rules."));
    refuse_if(
        session,
        "current_setting('server_version_num')::int < 140000 AND current_setting('restore_command') <> ''",
        PROBLEM(.code = "server_unsupported",
                .message = "restore_command must be empty on PostgreSQL 13, where a failover cannot clear it",
                .hint = "Remove it and restart the server."));
    if (session->code == ERR_OK) {
        host->config_file = session_setting(session, "config_file");
        host->hba_file = session_setting(session, "hba_file");
        host->ident_file = session_setting(session, "ident_file");
        host->port = (int)session_number(session, "port");
        host->is_delayed = session_number(session, "recovery_min_apply_delay") > 0;
        host->has_archive = *session_setting(session, "restore_command") != '\0';
    }
}

/* --- The first host */

static void check_primary(struct session *session)
{
    refuse_if(session, "pg_is_in_recovery()",
              PROBLEM(.code = "wrong_role", .message = "this server is a standby",
                      .hint = "Run \"pgregent init\" on the primary's host, then \"pgregent join\" here."));
    refuse_if(
        session, "current_setting('pgregent.stamp', true) NOT IN ('', 'none')",
        PROBLEM(.code = "server_already_managed", .message = "a group of controllers manages this server",
                .hint = "To set it up anew, first run \"pgregent forget CLUSTER --release\" on that group."));
    refuse_if(session,
              "EXISTS (SELECT FROM pg_roles WHERE rolname IN ('" CONTROLLER_ROLE "', '" REPLICATION_ROLE
              "'))",
              PROBLEM(.code = "role_exists",
                      .message = "one of the roles " CONTROLLER_ROLE " and " REPLICATION_ROLE
                                 " exists, and its password would be replaced",
                      .hint = "Rename or drop it."));
}

static const char *choose_client_method(struct setup *setup, struct session *session)
{
    const char *roles =
        session_run(session, "SELECT string_agg(rolname, ', ' ORDER BY rolname) FROM pg_authid"
                             " WHERE rolcanlogin AND NOT rolsuper AND rolpassword LIKE 'md5%%'");
    if (*roles == '\0') { /* The method md5 admits both kinds, so the next password works too. */
        return session_holds(session, "current_setting('password_encryption') = 'md5'") ? "md5"
                                                                                        : "scram-sha-256";
    }
    plan_warn(setup,
              PROBLEM(.code = "md5_passwords",
                      .message = text_printf("These roles have MD5 passwords: %.300s.", roles),
                      .detail = "So the method for clients is md5, which uses SCRAM for the other roles."));
    return "md5";
}

static void describe_cluster(struct setup *setup, struct session *session)
{
    struct bundle *bundle = &setup->bundle;
    bundle->version = (int)(session_number(session, "server_version_num") / 10000);
    if (session->code == ERR_OK && bundle->version < VERSION_LEAST) {
        session->code = error_report(
            session->err, ERR_REFUSED,
            PROBLEM(.code = "server_unsupported",
                    .message = text_printf("this is PostgreSQL %d, and pgregent needs %d or later",
                                           bundle->version, VERSION_LEAST)));
    }
    bundle->system_identifier = session_run(session, IDENTIFIER_SQL);
    bundle->verifies = !has_own_certificate(session);
    if (!bundle->verifies) {
        plan_warn(
            setup,
            PROBLEM(.code = "server_certificate_unverified",
                    .message = text_printf("The server keeps its certificate %s.",
                                           session_setting(session, "ssl_cert_file")),
                    .detail = "pgregent encrypts its connections to the "
                              "servers, but does not verify their certificates.",
                    .hint = "Give each other host one of yours, with \"pgregent join --server-cert\"."));
    }
    bundle->endpoints = host_and_port(bundle->address, API_PORT);
    bundle->origin_address = bundle->address;
    bundle->files = keep_json(json_object());
    bundle->settings = keep_json(json_object());
    bundle->hba = bundle->ident = bundle->specification = "";
    bundle->controller_password = random_hex(PASSWORD_BYTES);
    bundle->replication_password = random_hex(PASSWORD_BYTES);
    bundle->pooler_password = random_hex(PASSWORD_BYTES);
    setup->host.defers_adoption =
        session_holds(session, "EXISTS (SELECT FROM pg_stat_replication WHERE sync_state <> 'async')");
}

static void survey_standbys(struct setup *setup, struct session *session)
{
    struct bundle *bundle = &setup->bundle;
    const char **standbys = session_column(session, "SELECT DISTINCT host(client_addr) " FROM_STANDBYS
                                                    " AND client_addr IS NOT NULL");
    for (const char **standby = standbys; *standby != NULL; standby++) {
        if (setup->host.defers_adoption && !network_covers(bundle->networks, *standby)) {
            plan_warn(setup,
                      PROBLEM(.code = "outside_network",
                              .message = text_printf(
                                  "The standby at %s is outside %s, so it cannot be the first to join.",
                                  *standby, bundle->networks),
                              .hint = "Include it with --network."));
        }
    }
    const char *consumers =
        session_run(session, "SELECT string_agg(application_name, ', ') FROM pg_stat_replication"
                             " WHERE sync_state <> 'async' AND pid NOT IN (SELECT pid " FROM_STANDBYS ")");
    if (*consumers != '\0') {
        plan_warn(setup,
                  PROBLEM(.code = "synchronous_consumer_dropped",
                          .message = text_printf("Commits wait for %.200s, which is no standby.", consumers),
                          .detail = "They stop doing so when the first host joins."));
    }
    takeover_choose(setup, standbys,
                    session_holds(session, "(pg_stat_file('patroni.dynamic.json', true)).size IS NOT NULL"));
    const char *method =
        setup->wishes.skips_pooler && bundle->clients == NULL ? "" : choose_client_method(setup, session);
    bundle->client_method = setup->wishes.skips_pooler ? "" : method;
    bundle->direct_method = bundle->clients != NULL ? method : NULL;
}

static const char *suggest_start(const struct setup *setup)
{
    const char *service = setup->host.service;
    const char *script = program_find(server_program(setup, text_printf("%s-setup", service)));
    if (server_has_data(setup)) {
        return server_unit_is_unused(setup) ? "Start it."
                                            : text_printf("Run \"systemctl start %s\".", service);
    }
    /* RHEL's script takes an option where that of PostgreSQL's own RPMs takes a verb. */
    return script == NULL ? "Create a cluster there with initdb, and start it."
                          : text_printf("Run \"%s %sinitdb\" and \"systemctl start %s\".", script,
                                        strcmp(service, "postgresql") == 0 ? "--" : "", service);
}

int survey_founder(struct setup *setup, struct error *err)
{
    int rv = begin(setup, 0, err);
    if (rv != ERR_OK) {
        return rv;
    }
    if (!server_is_running(setup)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "server_not_running",
                    .message = text_printf("PostgreSQL is not running in %s", setup->host.data_dir),
                    .hint = suggest_start(setup)));
    }
    struct session session = session_open(setup, "postgres", err);
    describe_cluster(setup, &session);
    check_primary(&session);
    check_running_server(setup, &session);
    setup->primary_host = setup->bundle.address;
    setup->primary_port = setup->bundle.origin_port = setup->host.port;
    if (session.code == ERR_OK) {
        survey_standbys(setup, &session);
        tune_running_server(setup, &session);
    }
    rv = session_close(&session);
    rv = rv == ERR_OK ? server_check_files(setup, err) : rv;
    rv = rv == ERR_OK ? server_unit_survey(setup, err) : rv;
    rv = rv == ERR_OK ? server_tls_survey(setup, NULL, err) : rv;
    rv = rv == ERR_OK ? pooler_survey(setup, err) : rv;
    rv = rv == ERR_OK ? client_access_survey(setup, NULL, err) : rv;
    rv = rv == ERR_OK ? command_line_survey(setup, err) : rv;
    return rv == ERR_OK ? prerequisites_check(setup, err) : rv;
}

/* --- The other hosts */

static const char *primary_login(const struct setup *setup, const char *ca_file)
{
    const struct bundle *bundle = &setup->bundle;
    bool is_witness = setup->host.is_witness;
    return text_printf(
        "%s %s password=%s connect_timeout=10",
        replication_conninfo(setup, setup->primary_host, setup->primary_port, ca_file),
        is_witness ? "user=" CONTROLLER_ROLE " dbname=postgres" : "replication=true",
        quote_setting(is_witness ? bundle->controller_password : bundle->replication_password));
}

static const char *explain_refusal(const struct setup *setup, const char *ca_file, const char *message)
{
    if (strstr(message, "authentication failed") != NULL) {
        return "If the passwords were changed since the bundle was written, write another.";
    }
    if (network_covers(setup->bundle.networks, setup->bundle.address) ||
        PQping(primary_login(setup, ca_file)) != PQPING_OK) {
        return "Check that it is up, and that no firewall blocks its port.";
    }
    return setup->host.needs_admission
               ? "The primary's agent has to admit this host. See \"journalctl -u pgregent-agent\" there, and "
                 "check that this host connects from its --address."
               : "This host is outside the network of \"pgregent init\". It can join once the controllers are "
                 "upgraded and manage the cluster, which takes a standby inside that network.";
}

/* The caller closes @ret_conn in any case. */
static int log_in(const struct setup *setup, const char *ca_file, PGconn **ret_conn, struct error *err)
{
    PGconn *conn = *ret_conn = PQconnectdb(primary_login(setup, ca_file));
    return PQstatus(conn) == CONNECTION_OK
               ? ERR_OK
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "primary_query_failed",
                                      .message = text_printf("could not log in to the primary: %.300s",
                                                             text_trim(PQerrorMessage(conn))),
                                      .hint = explain_refusal(setup, ca_file, PQerrorMessage(conn))));
}

/* The same, but @ret_conn is NULL for a host that has yet to be admitted. */
static int try_primary(const struct setup *setup, const char *ca_file, PGconn **ret_conn, struct error *err)
{
    *ret_conn = NULL;
    return setup->host.needs_admission && PQping(primary_login(setup, ca_file)) == PQPING_OK
               ? ERR_OK
               : log_in(setup, ca_file, ret_conn, err);
}

int survey_login(const struct setup *setup, const char *ca_file, struct error *err)
{
    PGconn *conn;
    int rv = log_in(setup, ca_file, &conn, err);
    PQfinish(conn);
    return rv;
}

int survey_primary(const struct setup *setup, const char *ca_file, struct error *err)
{
    PGconn *conn;
    int rv = try_primary(setup, ca_file, &conn, err);
    PQfinish(conn);
    return rv;
}

static bool is_unused(const struct setup *setup, struct session *session)
{
    struct session template = session_open(setup, "template1", NULL);
    bool is_empty = session_holds(session, HAS_NO_OBJECTS) && session_holds(&template, HAS_NO_OBJECTS);
    (void)session_close(&template);
    return is_empty;
}

static int refuse_data(const struct setup *setup, const char *what, const char *remedy, struct error *err)
{
    return error_report(
        err, ERR_REFUSED,
        PROBLEM(.code = "data_directory_in_use", .message = text_printf("%s %s", setup->host.data_dir, what),
                .hint = text_printf("%sTo move it aside and copy the primary instead, pass --replace-data.",
                                    remedy)));
}

/* After a restart of the primary, a standby tries to reconnect every 5 s by default. */
static bool comes_to_stream(struct session *session)
{
    enum { LOOKS_MAX = 75 };
    for (unsigned i = 0; i < LOOKS_MAX; i++) {
        if (session_holds(session, "EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')")) {
            return true;
        }
        if (!session_holds(session, "pg_is_in_recovery() AND current_setting('primary_conninfo') <> ''")) {
            return false;
        }
        (void)session_run(session, "SELECT pg_sleep(0.2)");
    }
    return false;
}

/* `init` grants it only if the primary has a restore_command too. */
static void check_archive_grant(struct session *session)
{
    refuse_if(session,
              "EXISTS (SELECT FROM pg_roles WHERE rolname = '" CONTROLLER_ROLE "'"
              " AND NOT has_parameter_privilege(oid, 'restore_command', 'ALTER SYSTEM'))",
              PROBLEM(.code = "restore_command_not_clearable",
                      .message = "this standby has a restore_command, which a failover must be able to clear",
                      .detail = "The privilege for that lets the controllers run programs as the server.",
                      .hint =
                          "Remove the setting, or run this on the primary: GRANT ALTER SYSTEM ON PARAMETER "
                          "restore_command TO " CONTROLLER_ROLE));
}

static int survey_running_joiner(struct setup *setup, struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    bool is_related = strcmp(session_run(&session, IDENTIFIER_SQL), setup->bundle.system_identifier) == 0;
    if (session.code != ERR_OK) {
        return session_close(&session);
    }
    if (!is_related && is_unused(setup, &session)) {
        setup->host.fate = DATA_UNUSED;
        tune_clone(setup, &session);
    } else if (!is_related) {
        session.code = refuse_data(setup, "has the data of another cluster", "", err);
    } else if (path_exists(LEFT_DIR) &&
               session_holds(&session, "pg_is_in_recovery() AND current_setting('primary_conninfo') = ''")) {
        setup->host.fate = DATA_REPLACED; /* As `leave` has left it. */
        tune_clone(setup, NULL);
    } else if (!comes_to_stream(&session)) {
        session.code = refuse_data(setup, "is a copy of this cluster, but not a streaming standby",
                                   "Make it stream from the primary first. ", err);
    } else {
        check_running_server(setup, &session);
        if (setup->host.has_archive && setup->bundle.version >= 15) {
            check_archive_grant(&session);
        }
        if (session.code == ERR_OK) {
            tune_running_server(setup, &session);
        }
    }
    return session_close(&session);
}

/* A standby keeps its own rules, which become the cluster's at a failover. */
static void compare_rules(struct setup *setup)
{
    const char *own = file_text_as(&setup->postgres, setup->host.hba_file);
    const char *missing = hba_find_missing(setup->bundle.hba, own);
    if (missing != NULL) { /* Its options may hold a password. */
        plan_warn(setup, PROBLEM(.code = "clients_locked_out",
                                 .message = text_printf("%s lacks lines that %s has, such as \"%.*s\".",
                                                        setup->host.hba_file, setup->bundle.origin_address,
                                                        (int)strcspn(missing, "="), missing),
                                 .detail = "Clients that need them fail after a failover to this host."));
    }
}

static int survey_data(struct setup *setup, struct error *err)
{
    struct host *host = &setup->host;
    int rv = ERR_OK;
    if (!server_has_data(setup) || setup->wishes.replaces_data) {
        host->fate = server_has_data(setup) ? DATA_REPLACED : DATA_MISSING;
        tune_clone(setup, NULL);
    } else if (server_is_running(setup)) {
        rv = survey_running_joiner(setup, err);
    } else {
        rv = refuse_data(setup, "has data, and its server is not running",
                         "Start it, so that pgregent can look at it. ", err);
    }
    if (rv == ERR_OK && !server_is_running(setup) && network_is_open("127.0.0.1", host->port)) {
        rv = error_report(err, ERR_REFUSED,
                          PROBLEM(.code = "port_in_use",
                                  .message = text_printf("another server listens on port %d", host->port),
                                  .hint = "Stop it."));
    }
    if (host->fate == DATA_UNUSED || host->fate == DATA_REPLACED) {
        host->aside = path_find_free(text_printf("%s.before-pgregent", host->data_dir));
    }
    return rv == ERR_OK ? server_check_files(setup, err) : rv;
}

int survey_joiner(struct setup *setup, const char *ca_file, struct error *err)
{
    PGconn *primary = NULL;
    int rv = begin(setup, setup->bundle.version, err);
    rv = rv == ERR_OK ? try_primary(setup, ca_file, &primary, err) : rv;
    rv = rv == ERR_OK ? survey_data(setup, err) : rv;
    rv = rv == ERR_OK ? server_unit_survey(setup, err) : rv;
    rv = rv == ERR_OK ? server_tls_survey(setup, primary, err) : rv;
    PQfinish(primary);
    if (rv != ERR_OK) {
        return rv;
    }
    if (setup->host.fate == DATA_KEPT) {
        compare_rules(setup);
    }
    takeover_choose(setup, NULL, false);
    const char *login = text_printf("%s replication=false dbname=postgres options=-csearch_path=pg_catalog",
                                    primary_login(setup, ca_file));
    rv = pooler_survey(setup, err);
    rv = rv == ERR_OK ? client_access_survey(setup, login, err) : rv;
    rv = rv == ERR_OK ? command_line_survey(setup, err) : rv;
    rv = rv == ERR_OK ? prerequisites_check(setup, err) : rv;
    return rv == ERR_OK ? prerequisites_check_copy(setup, login, err) : rv;
}

/* --- What the next host gets from this one */

/* JSON is UTF-8, and old files have Latin-1 in their comments. */
static int read_rules(const struct setup *setup, const char *path, const char **ret_text, struct error *err)
{
    int rv = file_get_as(&setup->postgres, path, ret_text, err);
    if (keep_json(json_string(*ret_text)) == NULL) {
        char *text = text_printf("%s", *ret_text);
        bool is_comment = false;
        for (char *at = text; *at != '\0'; at++) {
            is_comment = *at == '#' || (is_comment && *at != '\n');
            if (is_comment && (*at & 0x80) != 0) {
                *at = '?';
            }
        }
        *ret_text = text;
    }
    return rv == ERR_NOT_FOUND ? ERR_OK : rv;
}

int survey_origin(struct setup *setup, struct error *err)
{
    struct bundle *bundle = &setup->bundle;
    struct session session = session_open(setup, "postgres", err);
    bundle->settings = portable_settings(&session);
    bundle->declared = portable_declared_settings(&session);
    bundle->version = (int)(session_number(&session, "server_version_num") / 10000);
    bundle->system_identifier = session_run(&session, IDENTIFIER_SQL);
    bundle->origin_address = bundle->address;
    bundle->origin_port = (int)session_number(&session, "port");
    bundle->specification = first_specification(setup);
    bundle->guards_pooler = strstr(file_text(CONTROLLER_FILE), "\n    guarded: true\n") != NULL;
    if (setup->host.defers_adoption && setup->host.imported != NULL) {
        json_t *section = keep_json(json_pack("{s:O}", DECLARATION_KEY, setup->host.imported));
        bundle->specification =
            text_printf("%s%s", bundle->specification, (char *)keep_memory(tree_write(section)));
    }
    credentials_refresh(bundle);
    const char *lookup_password = user_list_find(file_text(POOLER_USERS), LOOKUP_ROLE);
    bundle->pooler_password = lookup_password != NULL ? lookup_password : bundle->pooler_password;
    const char *hba_file = session_setting(&session, "hba_file");
    const char *ident_file = session_setting(&session, "ident_file");
    int rv = session_close(&session);
    rv = rv == ERR_OK ? read_rules(setup, hba_file, &bundle->hba, err) : rv;
    return rv == ERR_OK ? read_rules(setup, ident_file, &bundle->ident, err) : rv;
}
