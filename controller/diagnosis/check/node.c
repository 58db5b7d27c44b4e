/* Asks one node for everything that the checks need, and reports what is wrong with that node alone. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/passwords.h"
#include "cluster/privileged_roles.h"
#include "cluster/reasons.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/conninfo.h"
#include "controller/diagnosis/check/inspection.h"
#include "controller/diagnosis/check/requirements.h"
#include "controller/diagnosis/snapshot/reader.h"

static const char facts_sql[] =
    "SELECT current_setting('server_version_num'), pg_is_in_recovery(), system_identifier,"
    " pg_postmaster_start_time(), coalesce(nullif(current_setting('pgregent.stamp', true), ''), 'none'),"
    " host(inet_server_addr()), host(inet_client_addr()), pg_conf_load_time(),"
    " (SELECT setting FROM pg_settings WHERE name = 'primary_conninfo'), sender_host, sender_port"
    " FROM pg_control_system() LEFT JOIN pg_stat_wal_receiver ON true";

/* The role of the node's replication login. An adoption replaces a superuser by the specification's role. With
 * the default role, the primary inherits the role of its standbys. The pg_stat views would take long to plan. */
#define REPLICATOR_SQL                                                                                       \
    "SELECT CASE WHEN (SELECT rolsuper FROM pg_roles WHERE rolname = own) THEN specified"                    \
    " WHEN own = 'replicator' AND NOT pg_is_in_recovery() THEN coalesce((SELECT rolname"                     \
    " FROM pg_stat_get_wal_senders() JOIN pg_stat_get_activity(NULL) USING (pid)"                            \
    " JOIN pg_roles ON pg_roles.oid = usesysid"                                                              \
    " WHERE NOT rolsuper AND datid IS NULL AND flush_lsn IS NOT NULL ORDER BY rolname <> own LIMIT 1), own)" \
    " ELSE own END FROM (SELECT %s::name AS own, %s::name AS specified) AS given"

/* Databases, roles and subscriptions whose commits do not wait for a standby's flush: the object, the value
 * and the fix. These catalogs are replicated, so only the primary is asked. */
static const char overrides_sql[] =
    "SELECT concat_ws(' in ', 'role ' || quote_ident(rolname), 'database ' || quote_ident(datname),"
    " CASE WHEN setrole = 0 AND setdatabase = 0 THEN 'all roles' END), split_part(item, '=', 2),"
    " CASE WHEN setrole = 0 AND setdatabase <> 0 THEN 'ALTER DATABASE ' || quote_ident(datname)"
    " ELSE 'ALTER ROLE ' || coalesce(quote_ident(rolname), 'ALL')"
    " || coalesce(' IN DATABASE ' || quote_ident(datname), '') END || ' RESET synchronous_commit;'"
    " FROM pg_db_role_setting CROSS JOIN unnest(setconfig) AS item LEFT JOIN pg_roles AS r ON r.oid = setrole"
    " LEFT JOIN pg_database AS d ON d.oid = setdatabase"
    " WHERE item ~* '^synchronous_commit=' AND lower(split_part(item, '=', 2)) NOT IN " DURABLE_VALUES
    " UNION ALL SELECT 'subscription ' || quote_ident(subname), subsynccommit,"
    " 'ALTER SUBSCRIPTION ' || quote_ident(subname) || ' SET (synchronous_commit = on);'"
    " FROM pg_subscription WHERE subenabled AND lower(subsynccommit) NOT IN " DURABLE_VALUES
    " ORDER BY 1 LIMIT 20";

/* The pooled route hands a server connection on with the advisory locks that a client has taken for its session. The
 * poolers are known only by the addresses of the nodes. Reading the lock table disturbs other sessions. */
static const char left_locks_sql[] =
    "WITH activity AS MATERIALIZED (SELECT * FROM pg_stat_get_activity(NULL))"
    " SELECT DISTINCT holder.pid, host(holder.client_addr) FROM activity AS holder JOIN (SELECT"
    " unnest(pg_blocking_pids(pid)) AS pid FROM activity WHERE wait_event = 'advisory') AS blocker USING (pid)"
    " WHERE holder.state = 'idle' AND holder.state_change < now() - interval '5 s'"
    " AND holder.application_name NOT LIKE 'pgregent%' AND holder.client_addr IN (SELECT inet_server_addr() UNION"
    " SELECT client_addr FROM activity WHERE backend_type = 'walsender') LIMIT 5";

/* The owner of a database is probably an application's role, unless initdb has made it. */
static const char barred_owners_sql[] =
    "SELECT rolname FROM pg_roles WHERE rolcanlogin AND oid <> 10 AND oid IN (SELECT datdba FROM pg_database)"
    " AND oid IN (" PRIVILEGED_ROLES_IN("pg_roles") ") ORDER BY 1 LIMIT 5";

/* The tests of the routes use the database postgres, which is the application's only if it has tables. If none of the
 * application's databases can be written to, this says why for one of them. */
static const char closed_databases_sql[] =
    "WITH used AS (SELECT datname, CASE WHEN NOT datallowconn OR datconnlimit = 0 THEN 'allows no connections'"
    " WHEN EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) AS item WHERE setdatabase = d.oid AND setrole = 0"
    " AND item ~* '^default_transaction_read_only=(on|t|y|1)') THEN 'has default_transaction_read_only on'"
    " WHEN datacl IS NOT NULL THEN (SELECT 'grants CONNECT to no ordinary role' FROM pg_roles WHERE rolcanlogin AND oid <> 10"
    " AND rolname NOT LIKE 'pgregent%' HAVING NOT bool_or(has_database_privilege(oid, d.oid, 'CONNECT'))) END AS why"
    " FROM pg_database AS d WHERE NOT datistemplate AND CASE WHEN datname = 'postgres' THEN datname <> current_database()"
    " OR EXISTS (SELECT FROM pg_class WHERE oid >= 16384 AND relkind = 'r') ELSE true END)"
    " SELECT datname, why FROM used WHERE NOT EXISTS (SELECT FROM used WHERE why IS NULL) ORDER BY 1 LIMIT 1";

static const char senders_sql[] =
    "SELECT application_name, host(client_addr) FROM pg_stat_replication WHERE state IN ('streaming', 'catchup')";

static struct facts *facts_of(const struct action *action)
{
    return &action->inspection->nodes[action->command.node];
}

static unsigned count_nodes(const struct record *record)
{
    unsigned n = 0;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        n += record->nodes[i].spec.name[0] != '\0';
    }
    return n;
}

/* One row, with a column for each requirement. Each scan of pg_settings costs a millisecond, so they share one. */
static void ask(struct action *action, const struct requirement *table, int next)
{
    const struct settings *settings = &action->record.settings;
    char sql[SQL_SIZE - 1024];
    char replicator[2 * sizeof settings->replication_user + 8],
        rewinder[2 * sizeof settings->rewind_user + 8];
    size_t used = 0;
    for (const struct requirement *it = table; it->condition != NULL; it++) {
        used +=
            (size_t)snprintf(sql + used, sizeof sql - used, "%s%s", it == table ? "" : ", ", it->condition);
        assert(used < sizeof sql);
    }
    (void)pg_literal_format(facts_of(action)->replicator, replicator, sizeof replicator);
    (void)pg_literal_format(settings->rewind_user, rewinder, sizeof rewinder);
    action_ask(
        action, action->look, next,
        "WITH pg_settings AS MATERIALIZED (TABLE pg_catalog.pg_settings)"
        " SELECT %s FROM (SELECT %u AS nodes, %" PRIu32 " AS acks, '%s' AS node, %s::name AS replicator,"
        " %s::name AS rewinder, %s AS may_lead, %s AS may_sync,"
        " current_setting('server_version_num')::int AS version) AS given",
        sql, count_nodes(&action->record), settings->acks, action->spec->name, replicator, rewinder,
        action->spec->promote == PROMOTE_NEVER ? "false" : "true", action->spec->sync ? "true" : "false");
}

static void ask_for_replicator(struct action *action, int next)
{
    char user[64], own[2 * sizeof user + 8], specified[2 * sizeof user + 8];
    (void)pg_literal_format(conninfo_user(&action->record, action_text(action, 0, 8), user, sizeof user), own,
                            sizeof own);
    (void)pg_literal_format(action->record.settings.replication_user, specified, sizeof specified);
    action_ask(action, action->look, next, REPLICATOR_SQL, own, specified);
}

static void add_outcome(struct action *action, const struct requirement *it, enum outcome outcome)
{
    if (outcome == MET) {
        finding_add(action, PASSED, action->command.node, "%s", it->passed);
    } else if (outcome == UNMET) {
        finding_add_script(finding_add(action, FINDING(it->level, it->effects, it->code),
                                       action->command.node, "%s", it->failed),
                           action, it->fix);
    }
}

static void add_answers(struct action *action, const struct requirement *table)
{
    for (int i = 0; table[i].condition != NULL; i++) {
        bool applies = i >= PQnfields(action->answer) || PQntuples(action->answer) == 0 ||
                       !PQgetisnull(action->answer, 0, i);
        add_outcome(action, &table[i], action_true(action, 0, i) ? MET : applies ? UNMET : MOOT);
    }
}

static void take_snapshot(struct action *action)
{
    struct facts *facts = facts_of(action);
    facts->snapshot = reader_take_snapshot(action);
    facts->is_read = true;
    for (const struct requirement *it = required_files; it->judge != NULL; it++) {
        add_outcome(action, it, it->judge((struct files){&facts->snapshot, action->spec, it->parameter}));
    }
    for (unsigned i = 0; i < SETTING_NR; i++) {
        const struct file_line line = snapshot_line(&facts->snapshot, setting_names[i]);
        facts->settings[i].is_set = *line.file != '\0';
        facts->settings[i].is_ours = line_is_from_alter_system(line);
        (void)text_format(facts->settings[i].value, CONNINFO_SIZE, "%s", line.value);
    }
}

/* PostgreSQL does not tell a wrong password from a missing role, so the fix covers both. */
static void explain_password(const struct action *action, struct finding *finding)
{
    const struct settings *login = &action->record.settings;
    const char *passfile = action->executor->options.passfile;
    bool is_missing = strstr(action->error.message, "no password supplied") != NULL;
    finding_set_fix(
        finding,
        is_missing
            ? "-- %s has no line for %s:%" PRIu32 ":%s:%s. Add one on every controller.\n"
            : "-- The password is wrong, or the role is missing. The password is from the first line of\n"
              "-- %s that fits %s:%" PRIu32 ":%s:%s. Check it on every controller.\n",
        *passfile == '\0' ? "The .pgpass of this controller's user" : passfile, action->spec->host,
        action->spec->port, login->login_dbname, login->login_user);
    finding_add_script(finding, action, role_script);
}

static void add_failure(struct action *action)
{
    const struct error *err = &action->error;
    /* Without an SQLSTATE it is libpq that refuses, for want of a password. */
    bool is_login =
        err->code == ERR_REJECTED && (err->sqlstate[0] == '\0' || strncmp(err->sqlstate, "28", 2) == 0);
    bool is_missing_database = strcmp(err->sqlstate, "3D000") == 0;
    bool is_denied = strcmp(err->sqlstate, "42501") == 0;
    bool is_refused = is_login || is_missing_database || is_denied;
    const unsigned effects = EFFECT_UNUSABLE | EFFECT_NO_LOGIN;
    struct finding *finding = finding_add(
        action,
        is_refused ? FINDING(FINDING_ERROR, effects, .code = REASON_LOGIN_REFUSED)
                   : FINDING(FINDING_ERROR, effects, .code = "node_silent"),
        action->command.node, "%s: %.200s", is_refused ? "login refused" : "no answer", err->message);
    finding->is_silent = !is_refused;
    if (is_login && strstr(err->message, "pg_hba") != NULL) {
        finding_add_script(
            finding, action,
            "Add a line for every controller to pg_hba.conf, and reload:"
            " host DATABASE @ ADDRESS/32 scram-sha-256. Repeating \"pgregent init\" or \"pgregent join\" on a host puts back all lines of pgregent's roles.");
    } else if (is_login && strstr(err->message, "certificate") != NULL && *err->sqlstate == '\0') {
        finding_set_fix(
            finding,
            "The server's certificate must be valid, name this address, and be from a CA in"
            " ~/.postgresql/root.crt of the controller's user. Put the previous one back and reload. To"
            " change to another CA, use \"pgregent rotate certificates --server-ca\".");
    } else if (is_login) {
        explain_password(action, finding);
    } else if (is_missing_database) {
        finding_set_fix(
            finding,
            "If the database was dropped, create it again. On hosts from init, the primary's agent does that within seconds. Otherwise correct login.dbname in the specification.");
    } else if (is_denied && strstr(err->message, "Permission denied") != NULL) {
        finding_set_fix(finding, "Correct the owner and the mode of the data directory and its files.");
    } else if (is_denied) {
        finding_add_script(finding, action, "ALTER ROLE @ REPLICATION; GRANT CONNECT ON DATABASE ... TO @;");
    } else {
        finding_set_fix(finding,
                        "Check that PostgreSQL is running, that listen_addresses covers this address,"
                        " that a WAL sender is free, and that no firewall blocks the connection.");
    }
}

static void take_facts(struct action *action)
{
    struct facts *facts = facts_of(action);
    const char *stamp = action_text(action, 0, 4);
    facts->is_known = true;
    facts->version = (uint32_t)strtoul(action_text(action, 0, 0), NULL, 10);
    facts->in_recovery = action_true(action, 0, 1);
    facts->system_identifier = strtoull(action_text(action, 0, 2), NULL, 10);
    (void)snprintf(facts->started, sizeof facts->started, "%s", action_text(action, 0, 3));
    (void)snprintf(facts->server_address, sizeof facts->server_address, "%s", action_text(action, 0, 5));
    (void)snprintf(facts->controller_address, sizeof facts->controller_address, "%s",
                   action_text(action, 0, 6));
    (void)snprintf(facts->login.node, sizeof facts->login.node, "%s", action->spec->name);
    (void)snprintf(facts->login.loaded, sizeof facts->login.loaded, "%s", action_text(action, 0, 7));
    (void)snprintf(facts->sender_host, sizeof facts->sender_host, "%s", action_text(action, 0, 9));
    facts->sender_port = (uint32_t)strtoul(action_text(action, 0, 10), NULL, 10);
    if (!stamp_parse(stamp, &facts->stamp) || is_foreign(action, &facts->stamp)) {
        finding_set_fix(finding_add(action, FINDING(FINDING_ERROR, EFFECT_UNUSABLE, .code = "foreign_stamp"),
                                    action->command.node,
                                    "another controller group manages this node: pgregent.stamp is %.180s",
                                    stamp),
                        "If those controllers are gone for good, run \"pgregent apply --take-over GROUP\"."
                        " GROUP is the first part of the stamp.");
    } else if (is_of_another_cluster(action, &facts->stamp)) {
        finding_set_fix(finding_add(action, FINDING(FINDING_ERROR, EFFECT_UNUSABLE, .code = "foreign_stamp"),
                                    action->command.node, "it belongs to cluster %s", facts->stamp.cluster),
                        "Run \"pgregent forget %s --release\". If that cluster is no longer managed:"
                        " ALTER SYSTEM SET pgregent.stamp = 'none'; SELECT pg_reload_conf();",
                        facts->stamp.cluster);
    }
}

static void take_overrides(struct action *action)
{
    for (int row = 0; action->record.settings.acks > 0 && row < PQntuples(action->answer); row++) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "weak_durability"),
                        action->command.node,
                        "synchronous_commit is %.20s for %.150s, so a failover can lose its commits",
                        action_text(action, row, 1), action_text(action, row, 0)),
            "%s", action_text(action, row, 2));
    }
}

static void take_left_locks(struct action *action)
{
    for (int row = 0; action->record.settings.n_frontends > 0 && row < PQntuples(action->answer); row++) {
        finding_set_fix(
            finding_add(
                action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = "lock_left_in_pool"),
                action->command.node,
                "sessions wait for an advisory lock that an idle connection from %s holds, probably PgBouncer's",
                action_text(action, row, 1)),
            "Take the locks of a session, as migrations do, only over the direct route. To release this one:"
            " SELECT pg_terminate_backend(%s);",
            action_text(action, row, 0));
    }
}

static void take_barred_owners(struct action *action)
{
    const struct settings *settings = &action->record.settings;
    const bool has_own_poolers =
        settings->n_frontends > 0 && strcmp(settings->replication_user, INIT_REPLICATION_ROLE) == 0;
    for (int row = 0; has_own_poolers && row < PQntuples(action->answer); row++) {
        finding_set_fix(
            finding_add(
                action, FINDING(FINDING_WARNING, 0, .code = "role_not_pooled"), action->command.node,
                "role %s has SUPERUSER, REPLICATION or similar rights, so a PgBouncer from init refuses it as if its password were wrong",
                action_text(action, row, 0)),
            "Connect it directly to PostgreSQL, or revoke those rights, including any that it has as a member of another role.");
    }
}

static void take_closed_databases(struct action *action)
{
    if (PQntuples(action->answer) > 0) {
        finding_set_fix(
            finding_add(action, FINDING(FINDING_WARNING, EFFECT_SHOWN, .code = REASON_CLIENTS_REFUSED),
                        action->command.node, "database %s %s, and no other takes an application's writes",
                        action_text(action, 0, 0), action_text(action, 0, 1)),
            "Undo that with ALTER DATABASE or GRANT, unless it is intended.");
    }
}

/* A standby streams as NAME before the adoption and as NAME_e<epoch> after it. */
static void take_senders(struct action *action)
{
    for (int row = 0; row < PQntuples(action->answer); row++) {
        char name[64];
        (void)snprintf(name, sizeof name, "%s", action_text(action, row, 0));
        char *suffix = strrchr(name, '_');
        if (record_find(&action->record, name) == NO_NODE && suffix != NULL && suffix[1] == 'e') {
            *suffix = '\0';
        }
        uint32_t node = record_find(&action->record, name);
        if (node != NO_NODE) {
            (void)snprintf(action->inspection->nodes[node].standby_address, ADDRESS_SIZE, "%s",
                           action_text(action, row, 1));
        }
    }
}

static void run_primary_questions(struct action *action, int step)
{
    enum { START, OVERRIDES, LOCKS, OWNERS, DATABASES, SENDERS };
    switch (step) {
    case START: action_ask(action, action->look, OVERRIDES, "%s", overrides_sql); return;
    case OVERRIDES:
        take_overrides(action);
        action_ask(action, action->look, LOCKS, "%s", left_locks_sql);
        return;
    case LOCKS:
        take_left_locks(action);
        action_ask(action, action->look, OWNERS, "%s", barred_owners_sql);
        return;
    case OWNERS:
        take_barred_owners(action);
        action_ask(action, action->look, DATABASES, "%s", closed_databases_sql);
        return;
    case DATABASES:
        take_closed_databases(action);
        action_ask(action, action->look, SENDERS, "%s", senders_sql);
        return;
    case SENDERS:
        take_senders(action);
        action_return(action);
        return;
    default: return;
    }
}

static const struct requirement *rights_for(const struct facts *facts)
{
    return facts->version >= 150000 ? required_rights : required_old_rights;
}

void run_inspection(struct action *action, int step)
{
    enum { START, ASK, SEEN, REPLICATOR, RIGHTS, SETTINGS, ASK_FILES, FILES, CANCELS, ACCESS, DONE, FAILED };
    struct facts *facts = facts_of(action);
    action_rescue(action, FAILED);
    switch (step) {
    case START: action_open(action, action->spec, ASK); return;
    case ASK: action_ask(action, action->look, SEEN, "%s", facts_sql); return;
    case SEEN:
        take_facts(action);
        check_server_certificate(action);
        ask_for_replicator(action, REPLICATOR);
        return;
    case REPLICATOR:
        (void)snprintf(facts->replicator, sizeof facts->replicator, "%s", action_text(action, 0, 0));
        ask(action, rights_for(facts), RIGHTS);
        return;
    case RIGHTS:
        add_answers(action, rights_for(facts));
        ask(action, required_settings, SETTINGS);
        return;
    case SETTINGS:
        add_answers(action, required_settings);
        if (facts->in_recovery) {
            action_go(action, ASK_FILES);
        } else {
            action_call(action, run_primary_questions, ASK_FILES);
        }
        return;
    case ASK_FILES: action_call(action, run_read_snapshot, FILES); return;
    case FILES:
        take_snapshot(action);
        action_call(action, run_read_slots, CANCELS);
        return;
    case CANCELS: action_call(action, run_nocancel, ACCESS); return;
    case ACCESS: action_call(action, run_access, DONE); return;
    case DONE: action_return(action); return;
    case FAILED:
        /* A missing privilege was reported above, unless it is the one to log in. */
        if (strcmp(action->error.sqlstate, "42501") != 0 || !facts->is_known) {
            add_failure(action);
        }
        action_return(action);
        return;
    default: return;
    }
}
