/* The steps of `pgregent leave` for PostgreSQL. They edit files instead of running ALTER SYSTEM, since the server may
 * be down or fenced, and may start only once they are done. */
#include <string.h>
#include <unistd.h>

#include "base/failpoint.h"
#include "cluster/declared_files.h"
#include "cluster/old_lookup.h"
#include "cluster/probe_role.h"
#include "setup/files/undo.h"
#include "setup/leave/leave.h"
#include "setup/postgres/server.h"

#define OWN_ROLES "'" CONTROLLER_ROLE "', '" REPLICATION_ROLE "', '" LOOKUP_ROLE "', '" PROBE_ROLE "'"
#define OWN_SLOTS "pg_replication_slots WHERE slot_type = 'physical' AND starts_with(slot_name, 'pgregent_')"
#define ROLES_SQL                                                                                            \
    "SELECT string_agg(rolname, ', ') FROM pg_roles WHERE rolname IN (" OWN_ROLES ")"                        \
    " AND oid %s IN (SELECT refobjid FROM pg_shdepend WHERE deptype = 'o')"

enum { POLL_US = 20000, POLL_TRIES = 1500 };

static const char *data_file(const struct leave *leave, const char *name)
{
    return text_printf("%s/%s", leave->setup.host.data_dir, name);
}

static bool is_readable(const struct leave *leave, const char *path)
{
    const char *text;
    return file_get_as(&leave->setup.postgres, path, &text, NULL) == ERR_OK;
}

static const char *auto_setting(const struct leave *leave, const char *name)
{
    const char *text = file_text_as(&leave->setup.postgres, data_file(leave, "postgresql.auto.conf"));
    return setting_find(text, name);
}

/* As the files have it now. "" if they cannot be read. */
static const char *file_setting(const struct leave *leave, const char *name)
{
    const char *value;
    return server_ask_setting(&leave->setup, name, &value, NULL) == ERR_OK ? value : "";
}

/* --- What the server shows */

bool leave_has_copy(const struct leave *leave)
{
    const struct setup *setup = &leave->setup;
    struct account owner;
    return account_owning(setup->host.data_dir, &owner) && owner.uid == setup->postgres.uid &&
           is_readable(leave, data_file(leave, "PG_VERSION")) &&
           (!leave->has_state || setup->host.fate == DATA_KEPT || setup_has_done(setup, STEP_CLONE));
}

bool leave_is_standby(const struct leave *leave)
{
    return is_readable(leave, data_file(leave, "standby.signal"));
}

bool leave_knows_other_nodes(const struct leave *leave)
{
    bool knows = *auto_setting(leave, "pgregent.stamp") != '\0' &&
                 *auto_setting(leave, "synchronous_standby_names") != '\0';
    act_as(&leave->setup.postgres);
    for (char **slot = list_directory(data_file(leave, "pg_replslot")); slot != NULL && *slot != NULL;
         slot++) {
        knows |= starts_with(*slot, "pgregent_");
    }
    act_as(&root_account);
    return knows;
}

const char *leave_find_followers(const struct leave *leave)
{
    return server_ask(&leave->setup,
                      "SELECT string_agg(DISTINCT host(client_addr), ', ') FROM pg_stat_replication"
                      " WHERE usename = '" REPLICATION_ROLE "'");
}

bool leave_owns_upstream(const struct leave *leave)
{
    return *auto_setting(leave, "pgregent.stamp") != '\0' ||
           strstr(auto_setting(leave, "primary_conninfo"), REPLICATION_ROLE) != NULL;
}

/* --- postgresql.conf and postgresql.auto.conf */

/* A release keeps the list. It goes once no standby on it is left. */
static bool owns_standby_names(const struct leave *leave)
{
    const struct setup *setup = &leave->setup;
    return *auto_setting(leave, "pgregent.stamp") != '\0' ||
           (leave->outcome == OUTCOME_ALONE && setup_has_done(setup, "node") &&
            !setup->host.defers_adoption &&
            strcmp(
                server_ask(&leave->setup, "SELECT count(*) FROM pg_stat_replication WHERE sync_priority > 0"),
                "0") == 0);
}

static bool plan_settings(struct leave *leave)
{
    struct setup *setup = &leave->setup;
    const char *fate =
        leave->outcome == OUTCOME_UNTOUCHED ? text_printf("%s stays as it is.", setup->host.data_dir)
        : leave->outcome == OUTCOME_ALONE
            ? text_printf("PostgreSQL stays the primary%s.",
                          owns_standby_names(leave) ? ", and its commits wait for no standby" : "")
        : leave->outcome == OUTCOME_DEMOTED
            ? "RESTART PostgreSQL as a read-only standby that follows no primary, since another node may be the primary."
        : leave_owns_upstream(leave)
            ? "PostgreSQL keeps its data as a read-only standby, and STOPS FOLLOWING the primary."
            : "PostgreSQL stays a standby, and primary_conninfo stays as it is.";
    plan_add(
        setup,
        "Remove pgregent's settings from %s and postgresql.auto.conf. Your changes stay, and so do settings "
        "that need a restart.\n%s",
        setup->host.config_file, fate);
    return true;
}

static int put_in_data(const struct leave *leave, const char *name, const char *text, struct error *err)
{
    const struct account *postgres = &leave->setup.postgres;
    return file_put(data_file(leave, name), text, postgres->uid, postgres->gid, 0600, err);
}

/* The fence and the list keep a replaced primary from committing, so it stops before they go. */
static int demote(const struct leave *leave, struct error *err)
{
    int rv = put_in_data(leave, "standby.signal", "", err);
    (void)FAILPOINT("leave.demoting");
    return rv == ERR_OK ? server_stop(&leave->setup, err) : rv;
}

/* An empty value keeps one in postgresql.conf from coming back into force. See reset_if_unset(). */
static int undo_auto_file(const struct leave *leave, struct error *err)
{
    const char *text;
    bool detaches = leave->outcome == OUTCOME_DEMOTED || leave_owns_upstream(leave);
    bool frees = owns_standby_names(leave);
    int rv = file_get_as(&leave->setup.postgres, data_file(leave, "postgresql.auto.conf"), &text, err);
    if (rv != ERR_OK && rv != ERR_NOT_FOUND) {
        return rv;
    }
    text = text_printf("%s%s%s", undo_auto_settings(text, detaches, frees),
                       detaches ? "primary_conninfo = ''\n" : "",
                       frees ? "synchronous_standby_names = ''\n" : "");
    return put_in_data(leave, "postgresql.auto.conf", text, err);
}

static bool is_usable(const struct leave *leave, const char *setting)
{
    const char *path = file_setting(leave, setting);
    return !starts_with(path, ETC_DIR "/") &&
           is_readable(leave, *path == '/' ? path : data_file(leave, path));
}

/* The server goes back to the certificate that it had, if it can. A copy of the primary keeps TLS in any case. */
static int keep_certificate(const struct leave *leave, const char *text, struct error *err)
{
    const struct setup *setup = &leave->setup;
    const char *ssl = file_setting(leave, "ssl"),
               *stem = text_printf("%s/standalone", path_parent(setup->host.config_file));
    bool is_needed = strcmp(ssl, "on") == 0
                         ? !is_usable(leave, "ssl_cert_file") || !is_usable(leave, "ssl_key_file")
                         : leave->outcome != OUTCOME_UNTOUCHED && setup->host.fate != DATA_KEPT;
    if (!is_needed) {
        return ERR_OK;
    }
    int rv = leave_copy_certificate(leave, stem, err);
    return rv != ERR_OK ? rv
                        : file_edit_as(&setup->postgres, setup->host.config_file,
                                       text_printf("%sssl = on\nssl_cert_file = %s\nssl_key_file = %s\n",
                                                   text, quote_setting(text_printf("%s.crt", stem)),
                                                   quote_setting(text_printf("%s.key", stem))),
                                       err);
}

/* The declared parameters stay in force, as lines of postgresql.conf. Updates @text, which is that file's. */
static int keep_declared(const struct setup *setup, const char **text, struct error *err)
{
    const char *parameters, *path = text_printf("%s/" DECLARED_FILE, path_parent(setup->host.config_file));
    if (strstr(*text, DECLARED_INCLUDE) == NULL) {
        return ERR_OK;
    }
    int rv = file_get_as(&setup->postgres, path, &parameters, err);
    if (rv != ERR_OK && rv != ERR_NOT_FOUND) {
        return rv;
    }
    *text = undo_declared_settings(*text, parameters);
    rv = file_edit_as(&setup->postgres, setup->host.config_file, *text, err);
    if (rv == ERR_OK) {
        act_as(&setup->postgres);
        (void)unlink(path); /* Nothing includes it any more. */
        act_as(&root_account);
    }
    return rv;
}

static int undo_main_file(const struct leave *leave, struct error *err)
{
    const struct setup *setup = &leave->setup;
    const char *text;
    int rv = file_get_as(&setup->postgres, setup->host.config_file, &text, err);
    if (rv != ERR_OK) {
        return rv == ERR_NOT_FOUND ? ERR_OK : rv;
    }
    rv = keep_declared(setup, &text, err);
    json_t *written = setup->host.settings == NULL ? NULL : keep_json(json_copy(setup->host.settings)),
           *value;
    const char *name;
    json_object_foreach(setup->host.carried, name, value) /* These are the operator's. */
    {
        (void)json_object_del(written, name);
    }
    text = undo_settings(text, written, setup->host.fate != DATA_KEPT);
    rv = rv == ERR_OK ? file_edit_as(&setup->postgres, setup->host.config_file, text, err) : rv;
    return rv == ERR_OK ? keep_certificate(leave, text, err) : rv;
}

/* A standby whose repair was interrupted may never become consistent, so it gets only the time that pg_ctl waits. */
static void start_standby(const struct setup *setup)
{
    const struct host *host = &setup->host;
    if (*host->service != '\0') {
        (void)SYSTEMCTL(NULL, "restart", host->service);
    } else {
        (void)PG_CTL(setup, NULL, "start", "-D", path_parent(host->config_file), "-l",
                     text_printf("%s/server.log", host->data_dir));
    }
}

/* A running server reads the files only in the step for pg_hba.conf, when PgBouncer no longer needs the old ones. */
static int run_settings(struct leave *leave, struct error *err)
{
    int rv = leave->outcome == OUTCOME_DEMOTED ? demote(leave, err) : ERR_OK;
    rv = rv == ERR_OK && leave->outcome != OUTCOME_UNTOUCHED ? undo_auto_file(leave, err) : rv;
    rv = rv == ERR_OK ? undo_main_file(leave, err) : rv;
    if (rv != ERR_OK || leave->outcome == OUTCOME_UNTOUCHED || server_is_running(&leave->setup)) {
        return rv;
    }
    if (leave->outcome == OUTCOME_ALONE) {
        return server_launch(&leave->setup, err);
    }
    start_standby(&leave->setup);
    return ERR_OK;
}

const struct leave_step leave_settings_step = {"settings", plan_settings, run_settings};

/* --- pg_hba.conf */

static bool plan_access(struct leave *leave)
{
    plan_add(
        &leave->setup,
        "Remove pgregent's lines from %s, also the one that admits all roles from the hosts' network. Reload "
        "PostgreSQL.",
        leave->setup.host.hba_file);
    if (leave->outcome == OUTCOME_ALONE && *leave->setup.bundle.client_method != '\0') {
        plan_warn(
            &leave->setup,
            PROBLEM(.code = "clients_locked_out",
                    .message = text_printf("Clients from %s that only pgregent's line "
                                           "admits can no longer log in to PostgreSQL.",
                                           leave->setup.bundle.networks),
                    .detail = "That includes your own PgBouncer on a host that has left.",
                    .hint = text_printf("First add lines for them to %s.", leave->setup.host.hba_file)));
    }
    return true;
}

static int run_access(struct leave *leave, struct error *err)
{
    const struct setup *setup = &leave->setup;
    const char *text;
    int rv = file_get_as(&setup->postgres, setup->host.hba_file, &text, err);
    rv = rv == ERR_OK          ? file_edit_as(&setup->postgres, setup->host.hba_file,
                                              undo_rules(text, setup->bundle.networks), err)
         : rv == ERR_NOT_FOUND ? ERR_OK
                               : rv;
    if (rv == ERR_OK && file_get_as(&setup->postgres, setup->host.ident_file, &text, NULL) == ERR_OK) {
        rv = file_edit_as(&setup->postgres, setup->host.ident_file, undo_declared_rules(text), err);
    }
    return rv == ERR_OK ? server_reread(setup, err) : rv;
}

const struct leave_step leave_access_step = {"access", plan_access, run_access};

/* --- Slots and roles */

static bool plan_objects(struct leave *leave)
{
    struct setup *setup = &leave->setup;
    const char *followers = leave->outcome == OUTCOME_ALONE ? leave_find_followers(leave) : "";
    if (leave->outcome != OUTCOME_UNTOUCHED) {
        plan_add(setup, "Drop pgregent's replication slots%s.",
                 leave->outcome == OUTCOME_ALONE ? " and roles" : " on this server");
    }
    if (*followers != '\0') {
        plan_warn(setup,
                  PROBLEM(.code = "replication_ends",
                          .message = text_printf(
                              "This ends the replication to %s, which logs in as " REPLICATION_ROLE ".",
                              followers)));
    }
    return leave->outcome != OUTCOME_UNTOUCHED;
}

/* The server may be starting, or still fenced until it has reloaded. */
static struct session await_session(const struct setup *setup, struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    for (int i = 0; session.code != ERR_OK && i < POLL_TRIES && server_is_running(setup); i++) {
        (void)session_close(&session);
        (void)usleep(POLL_US);
        session = session_open(setup, "postgres", err);
    }
    return session;
}

/* Until @query, which ends processes, finds none. */
static void end_processes(struct session *session, const char *query)
{
    for (int i = 0; i < POLL_TRIES && *session_run(session, "%s", query) != '\0'; i++) {
        (void)usleep(POLL_US);
    }
}

/* An empty value in postgresql.auto.conf would override what the operator sets later. */
static void reset_if_unset(struct session *session, const char *name)
{
    if (session_holds(session,
                      text_printf("bool_and(setting = '') FROM pg_file_settings WHERE name = '%s'", name))) {
        (void)session_run(session, "ALTER SYSTEM RESET %s", name);
    }
}

static void drop_slots(struct leave *leave, struct session *session)
{
    end_processes(session, "SELECT pg_terminate_backend(active_pid) FROM " OWN_SLOTS " AND active");
    (void)session_run(session, "SELECT pg_drop_replication_slot(slot_name) FROM " OWN_SLOTS);
    const char *idle = session_run(session, "SELECT string_agg(slot_name, ', ') FROM pg_replication_slots"
                                            " WHERE NOT active AND restart_lsn IS NOT NULL");
    if (*idle != '\0') {
        plan_warn(&leave->setup,
                  PROBLEM(.code = "leftovers_remain",
                          .message = text_printf("These slots are not in use, and retain WAL: %.300s.", idle),
                          .hint = "Drop those that you do not need."));
    }
}

/* A role that owns something stays: dropping that loses data, and a superuser must not adopt its functions. */
static void drop_roles(struct leave *leave, struct session *session)
{
    for (const char **role =
             session_column(session, "SELECT rolname FROM pg_roles WHERE rolname IN (" OWN_ROLES ")");
         *role != NULL; role++) {
        (void)session_run(session, "ALTER ROLE %s NOLOGIN", *role);
    }
    end_processes(session,
                  "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename IN (" OWN_ROLES ")");
    const char *owners = session_run(session, ROLES_SQL, ""), *roles = session_run(session, ROLES_SQL, "NOT");
    bool has_lookup = session_holds(session, "to_regrole('" LOOKUP_ROLE "') IS NOT NULL");
    if (*owners != '\0') {
        plan_warn(&leave->setup,
                  PROBLEM(.code = "leftovers_remain",
                          .message = text_printf("These roles own objects, so they stay, without LOGIN: %s.",
                                                 owners)));
    }
    const char **database = session_column(
        session,
        "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND (%s OR datname = 'postgres' OR"
        " oid IN (SELECT dbid FROM pg_shdepend JOIN pg_roles ON pg_roles.oid = refobjid WHERE rolname IN (" OWN_ROLES
        ")))",
        has_lookup ? "true" : "false");
    for (; session->code == ERR_OK && *roles != '\0' && *database != NULL; database++) {
        struct session inside = session_open(&leave->setup, *database, session->err);
        (void)session_run(&inside, "%s; DROP OWNED BY %s", has_lookup ? LOOKUP_DROP_SQL : "SET ROLE NONE",
                          roles);
        session->code = session_close(&inside);
    }
    if (*roles != '\0') {
        (void)session_run(session, "DROP ROLE %s", roles);
    }
}

static int run_objects(struct leave *leave, struct error *err)
{
    struct session session = await_session(&leave->setup, err);
    if (session.code != ERR_OK && leave->outcome != OUTCOME_ALONE) {
        plan_warn(&leave->setup,
                  PROBLEM(.code = "leftovers_remain",
                          .message = "PostgreSQL does not accept connections; see its log.",
                          .hint = "Once it does, drop its replication slots that begin with pgregent_."));
        (void)session_close(&session);
        return ERR_OK;
    }
    reset_if_unset(&session, "primary_conninfo");
    reset_if_unset(&session, "synchronous_standby_names");
    if (leave->outcome == OUTCOME_ALONE) {
        drop_roles(leave, &session);
    }
    drop_slots(leave, &session);
    return session_close(&session);
}

const struct leave_step leave_objects_step = {"objects", plan_objects, run_objects};
