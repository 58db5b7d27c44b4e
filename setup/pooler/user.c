#include "setup/pooler/user.h"

#include <string.h>

#include "base/container.h"
#include "setup/files/pooler_ini.h"
#include "setup/pooler/pooler.h"

#define PACKAGE_USER "pgbouncer"

const char *pooler_user(void)
{
    return container_is_here() ? "postgres" : unit_property("pgbouncer", "User");
}

static bool has_package_user(void)
{
    return strcmp(pooler_user(), PACKAGE_USER) == 0;
}

gid_t pooler_group(const struct setup *setup)
{
    struct account user;
    return setup->host.pooler == POOLER_OWN && has_package_user() && account_find(PACKAGE_USER, &user)
               ? user.gid
               : setup->postgres.gid;
}

/* The drop-in is there after an interrupted run, and after `leave` on the last host. */
bool pooler_user_changes(const struct setup *setup)
{
    return setup->host.pooler == POOLER_NEW && !setup_has_done(setup, STEP_POOLER) &&
           (path_exists(POOLER_USER_DROP_IN) || has_package_user());
}

const char *pooler_guard_obstacle(const struct setup *setup)
{
    bool has_other_user = strcmp(pooler_user(), setup->host.owner) != 0 && !pooler_user_changes(setup);
    return has_other_user            ? "it runs as another user than PostgreSQL"
           : pooler_socket() == NULL ? "it has no single Unix socket"
                                     : NULL;
}

bool pooler_is_guarded(const struct setup *setup)
{
    return setup->host.pooler != POOLER_NONE && pooler_guard_obstacle(setup) == NULL;
}

/* As that of Ubuntu 22.04. systemd then knows neither its user nor its process. */
static bool has_only_init_script(void)
{
    return !container_is_here() && starts_with(unit_property("pgbouncer", "SourcePath"), "/etc/init.d/");
}

int pooler_user_survey(const struct setup *setup, struct error *err)
{
    if (setup->host.pooler == POOLER_NEW && !setup_has_done(setup, STEP_POOLER) && has_only_init_script()) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "pooler_unsupported", .message = "PgBouncer has no systemd unit",
                    .detail = "The agent needs one to guard PgBouncer and to keep its users.",
                    .hint = "Install a newer PgBouncer from PostgreSQL's own apt repository, " SKIP_HINT));
    }
    /* Otherwise root could not give the routes to the controller's user. */
    if (has_package_user() && !path_is_fixed_by_root(POOLER_INI)) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "pooler_unsupported", .message = "another user than root can change " POOLER_DIR,
                    .hint = "Run \"chown root: " POOLER_DIR "; chmod 755 " POOLER_DIR "\", " SKIP_HINT));
    }
    if (!pooler_user_changes(setup)) {
        return ERR_OK;
    }
    if (account_choosing(POOLER_INI, &setup->postgres).uid != 0 ||
        file_check_as(&setup->postgres, POOLER_INI, false, NULL) != ERR_OK ||
        strcmp(pooler_auth_file(), POOLER_USERS) != 0) {
        return error_report(
            err, ERR_REFUSED,
            PROBLEM(.code = "pooler_unsupported",
                    .message = text_printf("PgBouncer could not run as %s, which the agent needs",
                                           setup->host.owner),
                    .hint = "Let " POOLER_INI " belong to root, have mode 644, and name " POOLER_USERS
                            " as auth_file, " SKIP_HINT));
    }
    return ERR_OK;
}

/* The package's directories for the log and the pid stay its user's, since each upgrade would take them back. */
void pooler_user_add_settings(const char *ini, json_t *settings)
{
    (void)json_object_set_new(settings, "logfile", json_string(""));
    (void)json_object_set_new(settings, "pidfile", json_string(""));
    (void)json_object_set_new(settings, "unix_socket_dir", json_string("/run/postgresql"));
    /* The agent lists every role in the auth_file, so one called "stats" would get the console. */
    if (strcmp(ini_setting(ini, "stats_users", ""), "stats, postgres") == 0) {
        (void)json_object_set_new(settings, "stats_users", json_string(""));
    }
}

/* The package has no auth_file. Its user can read this one too, for after `leave`. */
static int write_auth_file(const struct setup *setup, struct error *err)
{
    struct account former = setup->postgres;
    const char *users;
    (void)account_find(PACKAGE_USER, &former);
    int rv = file_get(POOLER_USERS, &users, err);
    return rv == ERR_OK || rv == ERR_NOT_FOUND
               ? file_put(POOLER_USERS, users, setup->postgres.uid, former.gid, 0640, err)
               : rv;
}

int pooler_user_change(const struct setup *setup, struct error *err)
{
    const char *drop_in =
        text_printf("# Written by pgregent init or join. The agent needs PgBouncer to run as its own user.\n"
                    "[Service]\nUser=%s\nGroup=\n",
                    setup->host.owner);
    int rv = write_auth_file(setup, err);
    rv = rv == ERR_OK ? directory_make(path_parent(POOLER_USER_DROP_IN), 0, 0, 0755, err) : rv;
    rv = rv == ERR_OK ? file_put(POOLER_USER_DROP_IN, drop_in, 0, 0, 0644, err) : rv;
    return rv == ERR_OK ? SYSTEMCTL(err, "daemon-reload") : rv;
}

int pooler_user_restore(struct error *err)
{
    int rv = drop_in_remove(POOLER_USER_DROP_IN, err);
    return rv == ERR_OK ? SYSTEMCTL(err, "daemon-reload") : rv;
}
