/* The steps that put PgBouncer under the control of the pgbouncer hook. */
#include "setup/pooler/pooler.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/pool_lists.h"
#include "setup/files/pooler_ini.h"
#include "setup/pooler/takeover.h"
#include "setup/pooler/user.h"
#include "setup/postgres/server.h"
#include "setup/credentials/company.h"

int pooler_survey(struct setup *setup, struct error *err)
{
    const char *ini = ini_restore(file_text(POOLER_INI));
    if (setup->wishes.skips_pooler || !setup->host.is_controller || *setup->bundle.client_method == '\0') {
        return ERR_OK;
    }
    if (program_find("pgbouncer") == NULL || !path_exists(POOLER_INI)) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "program_missing", .message = "PgBouncer is not installed",
                                    .hint = "Install it, " SKIP_HINT));
    }
    json_t *entries = ini_section(ini, "databases");
    setup->host.pooler = json_object_size(entries) == 0 && !ini_has_include(ini) ? POOLER_NEW : POOLER_OWN;
    if (ini_setting(ini, "auth_file", "")[0] != '/') {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "pooler_unsupported",
                    .message = POOLER_INI " does not itself set auth_file to an absolute path",
                    .hint = "Set it, " SKIP_HINT));
    }
    const char *users = ini_setting(ini, "auth_file", "");
    struct account user = account_choosing(POOLER_INI, &setup->postgres);
    struct stat status;
    if (pooler_user_survey(setup, err) != ERR_OK || file_check_as(&user, users, true, err) != ERR_OK) {
        return ERR_REFUSED;
    }
    if (stat(users, &status) == 0 && (status.st_mode & S_IRWXO) != 0) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "password_exposed",
                    .message = text_printf(
                        "%s is open to every user, and pgregent would add a password to it", users),
                    .hint = "Make it readable only by PgBouncer's user, " SKIP_HINT));
    }
    if (setup->host.pooler == POOLER_NEW && !pooler_is_guarded(setup)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "pooler_unsupported",
                    .message = "the agent could not give PgBouncer its users and databases",
                    .hint = text_printf("Let PgBouncer run as %s, with a "
                                        "unix_socket_dir and without so_reuseport, " SKIP_HINT,
                                        setup->host.owner)));
    }
    return setup->host.pooler == POOLER_OWN ? takeover_survey(setup, ini, err) : ERR_OK;
}

/* --- pgbouncer.ini */

static json_t *choose_settings(const struct setup *setup, const char *ini)
{
    bool is_new = setup->host.pooler == POOLER_NEW, verifies = is_new && setup->bundle.verifies;
    const struct company company = company_read(company_find_roots(&setup->bundle));
    const struct {
        const char *name, *value;
        bool is_always; /* Also for the operator's PgBouncer, unless that sets it. */
    } wanted[] = {
        {"listen_addr", "*", false},
        {"pool_mode", "transaction", false},
        {"ignore_startup_parameters", "extra_float_digits", false}, /* JDBC sends it. */
        /* Or the test of the path would fill an idle log. A login that fails is still logged. */
        {"log_connections", "0", false},
        {"log_disconnections", "0", false},
        {"auth_type", setup->bundle.client_method, false},
        {"client_tls_sslmode", "require", false},
        {"client_tls_cert_file", company.cert, false},
        {"client_tls_key_file", company.key, false},
        /* Otherwise each RELOAD parses the system's CA certificates, and a failover's RESUME waits for that. */
        {"client_tls_ca_file", SERVER_CA_FILE, false},
        {"client_tls_ecdhcurve", "prime256v1", false}, /* PgBouncer would choose the slower secp384r1. */
        /* Not verify-full, which older releases cannot combine with the host list of a read pool. */
        {"server_tls_sslmode",
         verifies ? "verify-ca"
         : is_new ? "require"
                  : "prefer",
         true},
        {"server_tls_ca_file", verifies ? SERVER_CA_FILE : NULL, false},
        {"server_login_retry", "1", true}, /* The default of 15 s would prolong an outage. */
        {"listen_backlog", "4096", false},
        {"log_stats", "0", false}, /* A line every minute, also when idle. SHOW STATS has the figures. */
        /* No tcp_user_timeout: it would also cut a client that pauses in reading. */
        {"tcp_keepidle", "10", false},
        {"tcp_keepintvl", "2", false},
        {"tcp_keepcnt", "8", false},
    };
    json_t *settings = keep_json(json_object());
    for (size_t i = 0; i < sizeof wanted / sizeof wanted[0]; i++) {
        if (is_new || (wanted[i].is_always && ini_setting(ini, wanted[i].name, NULL) == NULL)) {
            (void)json_object_set_new(settings, wanted[i].name, json_string(wanted[i].value));
        }
    }
    if (pooler_user_changes(setup)) {
        pooler_user_add_settings(ini, settings);
    }
    return settings;
}

static bool plan_pooler(struct setup *setup)
{
    const char *ini = ini_restore(file_text(POOLER_INI));
    if (pooler_user_changes(setup)) {
        plan_add(
            setup,
            "Run PgBouncer as %s, so that the agent can guard it, and let it log to the journal: " POOLER_USER_DROP_IN
            ".",
            setup->host.owner);
    }
    if (setup->host.pooler == POOLER_NEW) {
        plan_add(
            setup,
            "Configure and restart PgBouncer, which serves no database yet: port %d on all addresses, TLS, "
            "transaction pooling. It admits every role that has a password, except superusers, "
            "replication roles and their members.",
            pooler_port());
    } else if (setup->host.pooler == POOLER_OWN) {
        plan_add(setup,
                 "Move PgBouncer's entries %s to " POOLER_ROUTES
                 ", where they follow the primary. Reload it with:\n%s",
                 text_list_keys(takeover_entries(setup, ini)),
                 text_trim(pools_format(choose_settings(setup, ini))));
    }
    return setup->host.pooler != POOLER_NONE;
}

/* The hook replaces the file. An entry can hold a password, so only PgBouncer's group may read it. The
 * agent writes to it as a member of that group. */
int pooler_put_file(const struct setup *setup, const char *path, const char *text, struct error *err)
{
    struct account controller;
    if (setup_find_controller(&controller, err) != ERR_OK) {
        return ERR_REFUSED;
    }
    mode_t mode = setup->host.pooler == POOLER_NEW ? 0660 : 0640;
    gid_t group = pooler_group(setup);
    int rv = directory_make(path_parent(POOLER_ROUTES), controller.uid, group, 02750, err);
    return rv == ERR_OK ? file_put(path, text, controller.uid, group, mode, err) : rv;
}

/* The agent adds the other databases, with these routes. */
static const char *first_entries(const struct setup *setup)
{
    const char *route = entry_reroute("", setup->primary_host, setup->primary_port);
    return text_printf(DATABASES_BEGIN "\npostgres = %s\npostgres" READ_SUFFIX
                                       " = %s dbname=postgres\n" DATABASES_END "\n",
                       route, route);
}

static int run_pooler(struct setup *setup, struct error *err)
{
    const char *ini;
    bool is_new = setup->host.pooler == POOLER_NEW;
    int rv = file_get(POOLER_INI, &ini, err);
    if (rv != ERR_OK) {
        return rv;
    }
    ini = ini_restore(ini);
    json_t *moved = takeover_entries(setup, ini), *settings = choose_settings(setup, ini);
    const char *edited = ini_edit(ini, settings, moved, POOLER_ROUTES);
    if (edited == NULL) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "pooler_config_invalid", .message = POOLER_INI " has no [pgbouncer] section"));
    }
    rv = pooler_put_file(setup, POOLER_ROUTES, is_new ? first_entries(setup) : pools_format(moved), err);
    rv = rv == ERR_OK ? file_edit(POOLER_INI, edited, err) : rv;
    rv = rv == ERR_OK && pooler_user_changes(setup) ? pooler_user_change(setup, err) : rv;
    rv = rv == ERR_OK ? SYSTEMCTL(err, "enable", "pgbouncer") : rv;
    return rv == ERR_OK ? SYSTEMCTL(err, is_new ? "restart" : "reload-or-restart", "pgbouncer") : rv;
}

const struct step pooler_step = {STEP_POOLER, plan_pooler, run_pooler, false};

int pooler_lock(int *ret_lock, struct error *err)
{
    *ret_lock = open(path_parent(POOLER_ROUTES), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*ret_lock >= 0 && flock(*ret_lock, LOCK_EX) == 0) {
        return ERR_OK;
    }
    int rv = path_error(err, "lock", path_parent(POOLER_ROUTES));
    if (*ret_lock >= 0) {
        (void)close(*ret_lock);
    }
    return rv;
}

int pooler_edit_routes(const struct setup *setup, const char *(*edit)(const char *), struct error *err)
{
    const char *routes = "";
    int lock, rv = pooler_lock(&lock, err);
    if (rv != ERR_OK) {
        return rv;
    }
    rv = file_get(POOLER_ROUTES, &routes, err);
    rv = rv == ERR_OK ? pooler_put_file(setup, POOLER_ROUTES, edit(routes), err) : rv;
    (void)close(lock);
    return rv;
}

/* --- A read pool for each entry of the operator's PgBouncer. The hook routes them. */

static int find_missing_pools(const struct setup *setup, const char **ret_routes, json_t **ret_missing,
                              struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    const char **databases = session_column(
        &session, "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1");
    int rv = session_close(&session);
    rv = rv == ERR_OK ? file_get(POOLER_ROUTES, ret_routes, err) : rv;
    *ret_missing = rv != ERR_OK ? NULL
                                : pools_missing(ini_section(*ret_routes, "databases"), databases,
                                                ini_section(file_text(POOLER_INI), "databases"));
    return rv;
}

static bool plan_pools(struct setup *setup)
{
    const char *routes;
    json_t *missing;
    if (setup->host.pooler != POOLER_OWN) {
        return false;
    }
    if (!setup_has_done(setup, pools_step.name)) {
        plan_add(setup, "Give each of those entries NAME a read pool NAME" READ_SUFFIX
                        ", which leads to the standbys.");
        return true;
    }
    (void)find_missing_pools(setup, &routes, &missing, NULL);
    if (json_object_size(missing) > 0) {
        plan_add(setup, "Add the pools %s to PgBouncer.", text_list_keys(missing));
    }
    return json_object_size(missing) > 0;
}

static int run_pools(struct setup *setup, struct error *err)
{
    const char *routes = "";
    json_t *missing = NULL;
    int lock, rv = pooler_lock(&lock, err);
    if (rv != ERR_OK) {
        return rv;
    }
    rv = find_missing_pools(setup, &routes, &missing, err);
    rv = rv == ERR_OK ? pooler_put_file(setup, POOLER_ROUTES,
                                        text_printf("%s\n%s", text_trim(routes), pools_format(missing)), err)
                      : rv;
    rv = rv == ERR_OK ? SYSTEMCTL(err, "reload", "pgbouncer") : rv;
    (void)close(lock);
    return rv;
}

const struct step pools_step = {"pools", plan_pools, run_pools, true};
