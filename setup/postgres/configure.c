/* The steps that change postgresql.conf and pg_hba.conf, and put them into effect. */
#include <string.h>
#include <unistd.h>

#include "base/json_stream.h"
#include "cluster/declared_files.h"
#include "cluster/nocancel.h"
#include "setup/files/undo.h"
#include "setup/postgres/client_access.h"
#include "setup/postgres/exposure.h"
#include "setup/postgres/server.h"
#include "setup/postgres/tuning.h"

enum { POLL_US = 20000, RELOAD_TRIES = 1500 };

/* --- postgresql.conf */

static const char *list_settings(json_t *settings, const char *before, const char *after)
{
    struct text text;
    const char *name;
    json_t *value;
    text_begin(&text);
    json_object_foreach(settings, name, value)
    {
        text_add(&text, "%s%s = %s%s", before, name, quote_setting(json_string_value(value)), after);
    }
    return text_end(&text);
}

static bool plan_settings(struct setup *setup)
{
    plan_add(setup, "Add to %s%s:%s", setup->host.config_file,
             setup->host.fate == DATA_KEPT ? "" : " the cluster's settings and this host's own",
             list_settings(setup->host.settings, "\n", ""));
    if (json_text_is(setup->host.settings, NOCANCEL_ENABLED, "on")) {
        plan_add(setup,
                 "Let the agent add the library " NOCANCEL_NAME " to session_preload_libraries. A commit "
                 "that waits for a standby can then not be cancelled, which would report it as done.");
    }
    if (json_object_size(setup->host.carried) > 0) {
        plan_add(setup, "Keep what only the server's command line has, by those lines: %s.",
                 text_list_keys(setup->host.carried));
    }
    if (setup->host.fate != DATA_KEPT && json_object_size(setup->bundle.declared) > 0) {
        plan_add(setup, "Write the declared parameters to " DECLARED_FILE " beside it:%s",
                 list_settings(setup->bundle.declared, "\n", ""));
    }
    return true;
}

/* These two are in the data directory by default. Their full paths would keep that from being moved. */
static bool is_default_path(const char *name, const char *file)
{
    bool is_default = text_lists("hba_file,ident_file", name) && *setting_find(file, name) == '\0';
    const char *others = block_remove(block_remove(file, DECLARED_BLOCK), NOCANCEL_BLOCK);
    for (char **kind = text_split("include,include_dir,include_if_exists", ','); *kind != NULL; kind++) {
        is_default &= *setting_find(others, *kind) == '\0';
    }
    return is_default;
}

/* A postgresql.conf that has come with the data has the cluster's settings already. Repeating them in the block would
 * override the operator's later edits above it. */
static json_t *find_missing_settings(const struct host *host, const char *file)
{
    json_t *missing = keep_json(json_object()), *value;
    bool is_copied =
        host->fate != DATA_KEPT && starts_with(host->config_file, text_printf("%s/", host->data_dir));
    const char *name;
    json_object_foreach(host->settings, name, value)
    {
        const char *present = is_copied && !setting_is_local(name) ? setting_find(file, name) : "";
        bool is_present = *present != '\0' && strcmp(present, json_string_value(value)) == 0;
        if (!is_present && !(is_copied && is_default_path(name, file))) {
            (void)json_object_set(missing, name, value);
        }
    }
    return missing;
}

/* At the end, so that they override the lines above and what those include. Only the declared parameters
 * follow. A copy needs those to start, if they raise a limit such as max_connections. */
static int run_settings(struct setup *setup, struct error *err)
{
    const char *old;
    int rv = file_get_as(&setup->postgres, setup->host.config_file, &old, err);
    if (rv != ERR_OK && (rv != ERR_NOT_FOUND || setup->host.fate == DATA_KEPT)) {
        return rv;
    }
    const char *rest = block_remove(old, "settings"),
               *declared = block_format(DECLARED_BLOCK, DECLARED_INCLUDE);
    bool is_copy = setup->host.fate != DATA_KEPT;
    bool includes = is_copy ? json_object_size(setup->bundle.declared) > 0 : strstr(rest, declared) != NULL;
    rv = is_copy && includes
             ? file_put(text_printf("%s/" DECLARED_FILE, path_parent(setup->host.config_file)),
                        list_settings(setup->bundle.declared, "", "\n"), setup->postgres.uid,
                        setup->postgres.gid, 0600, err)
             : ERR_OK;
    return rv != ERR_OK
               ? rv
               : file_edit_as(
                     &setup->postgres, setup->host.config_file,
                     text_printf(
                         "%s%s%s", block_remove(rest, DECLARED_BLOCK),
                         block_format("settings",
                                      list_settings(find_missing_settings(&setup->host, rest), "", "\n")),
                         includes ? declared : ""),
                     err);
}

const struct step settings_step = {"settings", plan_settings, run_settings, false};

/* --- pg_hba.conf */

static const char *list_rules(const struct setup *setup, const char *who, const char *method)
{
    struct text text;
    text_begin(&text);
    for (char **network = text_split(setup->bundle.networks, ','); *network != NULL; network++) {
        text_add(&text, "hostssl %s %s %s\n", who, *network, method);
    }
    return text_end(&text);
}

static const char *own_rules(const struct setup *setup)
{
    return text_printf("%s%s",
                       list_rules(setup, "all " CONTROLLER_ROLE "," REPLICATION_ROLE, "scram-sha-256"),
                       list_rules(setup, "replication " REPLICATION_ROLE, "scram-sha-256"));
}

static bool refers_to_files(const char *rules)
{
    for (char **line = text_split(rules, '\n'); *line != NULL; line++) {
        (*line)[strcspn(*line, "#")] = '\0';
        if (starts_with(text_trim(*line), "include") || strstr(*line, " @") != NULL ||
            strstr(*line, "\t@") != NULL) {
            return true;
        }
    }
    return false;
}

static bool plan_access(struct setup *setup)
{
    const struct host *host = &setup->host;
    exposure_warn(setup);
    if (host->fate != DATA_KEPT) {
        plan_add(setup, "Replace %s and %s by those of %s.", host->hba_file, host->ident_file,
                 setup->bundle.origin_address);
        if (refers_to_files(setup->bundle.hba) || refers_to_files(setup->bundle.ident)) {
            plan_warn(setup, PROBLEM(.code = "server_file_missing",
                                     .message = "pg_hba.conf or pg_ident.conf refers to other files.",
                                     .hint = text_printf("Copy those from %s first.",
                                                         setup->bundle.origin_address)));
        }
        return true;
    }
    const char *clients = text_trim(client_access_rules(&setup->bundle));
    plan_add(setup, "Add to %s, above your rules:\n%s%s%s", host->hba_file, text_trim(own_rules(setup)),
             *clients == '\0'
                 ? ""
                 : "\nand below them, for clients. This admits every role that has or gets a password:\n",
             clients);
    return true;
}

static int run_access(struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    if (host->fate != DATA_KEPT) {
        int rv = file_edit_as(&setup->postgres, host->hba_file, setup->bundle.hba, err);
        return rv == ERR_OK ? file_edit_as(&setup->postgres, host->ident_file, setup->bundle.ident, err) : rv;
    }
    const char *old, *clients = client_access_rules(&setup->bundle);
    int rv = file_get_as(&setup->postgres, host->hba_file, &old, err);
    return rv != ERR_OK ? rv
                        : file_edit_as(&setup->postgres, host->hba_file,
                                       text_printf("%s%s%s", block_format("roles", own_rules(setup)),
                                                   block_remove(block_remove(old, "roles"), "clients"),
                                                   *clients == '\0' ? "" : block_format("clients", clients)),
                                       err);
}

const struct step access_step = {STEP_ACCESS, plan_access, run_access, false};

/* An operator or a tool may have replaced the file since. Rules of their own for the roles are left alone. */
static bool plan_own_rules(struct setup *setup)
{
    const char *hba;
    if (!setup_has_done(setup, STEP_ACCESS) ||
        file_get_as(&setup->postgres, setup->host.hba_file, &hba, NULL) != ERR_OK ||
        strstr(hba, REPLICATION_ROLE) != NULL || refers_to_files(hba)) {
        return false;
    }
    plan_add(setup, "Put back into %s, above your rules, and reload:\n%s", setup->host.hba_file,
             text_trim(own_rules(setup)));
    return true;
}

static int run_own_rules(struct setup *setup, struct error *err)
{
    const char *path = setup->host.hba_file, *old;
    int rv = file_get_as(&setup->postgres, path, &old, err);
    rv = rv != ERR_OK ? rv
                      : file_edit_as(&setup->postgres, path,
                                     text_printf("%s%s", block_format("roles", own_rules(setup)),
                                                 block_remove(old, "roles")),
                                     err);
    return rv == ERR_OK ? server_reread(setup, err) : rv;
}

const struct step own_rules_step = {"own_rules", plan_own_rules, run_own_rules, true};

/* --- Reload, restart or start */

static bool plan_restart(struct setup *setup)
{
    const struct host *host = &setup->host;
    if (host->fate != DATA_KEPT) {
        plan_add(setup, "Start PostgreSQL as a standby.");
    } else if (*host->restart == '\0') {
        plan_add(setup, "Reload PostgreSQL. It needs no restart.");
    } else {
        plan_add(setup, "RESTART the %s, which disconnects its clients, to %s.",
                 host->is_founder ? "primary" : "standby", host->restart);
    }
    return true;
}

/* The postmaster has reloaded when this session has, since it passes the signal on. */
static void reload(struct session *session)
{
    const char *before = session_run(session, "SELECT pg_conf_load_time(), pg_reload_conf()");
    for (int i = 0; i < RELOAD_TRIES && session->code == ERR_OK &&
                    strcmp(session_run(session, "SELECT pg_conf_load_time()"), before) == 0;
         i++) {
        (void)usleep(POLL_US);
    }
}

/* A reload reports no error, and applies nothing if a file has one. */
static int verify_settings(const struct setup *setup, struct error *err)
{
    json_t *failed = keep_json(json_object());
    struct session session = session_open(setup, "postgres", err);
    for (const char **name = session_column(
             &session,
             "SELECT name FROM (SELECT DISTINCT ON (lower(name)) lower(name) AS name, applied"
             " FROM pg_file_settings WHERE name IS NOT NULL ORDER BY lower(name), seqno DESC) AS last"
             " WHERE NOT applied");
         *name != NULL; name++) {
        if (json_object_get(setup->host.settings, *name) != NULL) {
            (void)json_object_set_new(failed, *name, json_true());
        }
    }
    int rv = session_close(&session);
    return rv != ERR_OK || json_object_size(failed) == 0
               ? rv
               : error_report(err, ERR_REJECTED,
                              PROBLEM(.code = "setting_overridden",
                                      .message = text_printf("PostgreSQL has not put %.300s into effect",
                                                             text_list_keys(failed)),
                                      .hint = "Look at the column \"error\" of pg_file_settings."));
}

static int run_restart(struct setup *setup, struct error *err)
{
    const struct host *host = &setup->host;
    int rv = server_enable(setup, err);
    rv = rv == ERR_OK ? server_launch(setup, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    struct session session = session_open(setup, "postgres", err);
    if (host->fate == DATA_KEPT) {
        reset_overrides(&session, host->settings);
    }
    reload(&session);
    /* An interrupted run may have restarted it already. A command line hides a pending restart. */
    bool needs_restart = (*host->restart != '\0' || host->fate != DATA_KEPT) &&
                         (session_holds(&session, "EXISTS (SELECT FROM pg_settings WHERE pending_restart)") ||
                          (host->fate == DATA_KEPT && !server_is_in_service(setup)));
    if (needs_restart) {
        (void)session_run(&session, "CHECKPOINT"); /* While clients can still work. */
    }
    rv = session_close(&session);
    rv = rv == ERR_OK && needs_restart ? server_restart(setup, err) : rv;
    return rv == ERR_OK && host->fate == DATA_KEPT ? verify_settings(setup, err) : rv;
}

const struct step restart_step = {STEP_RESTART, plan_restart, run_restart, false};

/* --- How the server logs in to a primary */

static bool plan_login(struct setup *setup)
{
    if (setup->host.fate == DATA_KEPT) {
        plan_add(setup, setup->host.is_founder
                            ? "Set primary_conninfo to log in as " REPLICATION_ROLE
                              ", for when this server is a standby."
                            : "Set primary_conninfo to stream from the primary as " REPLICATION_ROLE ".");
    }
    return setup->host.fate == DATA_KEPT;
}

static int run_login(struct setup *setup, struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    /* The primary may list a standby under its present name in synchronous_standby_names. */
    const char *name =
        session_run(&session, "SELECT substring(conninfo FROM '(?:^| )application_name=(\\S+)')"
                              " FROM pg_stat_wal_receiver");
    const char *conninfo =
        replication_conninfo(setup, setup->host.is_founder ? "/pgregent_detached" : setup->primary_host,
                             setup->primary_port, SERVER_CA_FILE);
    if (*name != '\0' && *name != '\'') {
        conninfo = text_printf("%s application_name=%s", conninfo, quote_setting(name));
    }
    (void)session_run(&session, "ALTER SYSTEM SET primary_conninfo = %s",
                      session_literal(&session, text_printf("%s" STANDBY_OPTIONS, conninfo)));
    reload(&session);
    return session_close(&session);
}

const struct step login_step = {"login", plan_login, run_login, false};
