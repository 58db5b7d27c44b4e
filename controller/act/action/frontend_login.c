#include "controller/act/action/frontend_login.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cluster/probe_role.h"

enum { LIBPQ_WITH_REQUIRE_AUTH = 160000 };

static bool has_option(const struct pg_conninfo *dsn, const char *keyword, const char *value)
{
    const char *given = pg_conninfo_get(dsn, keyword);
    return given != NULL && strcmp(given, value) == 0;
}

bool probe_role_find_passfile(const struct executor_options *options, const char *cluster, char *ret_path,
                              size_t size)
{
    const char *slash = strrchr(options->passfile, '/');
    if (slash == NULL) {
        return false;
    }
    (void)snprintf(ret_path, size, "%.*s/" PROBE_PASSFILE_FORMAT, (int)(slash - options->passfile),
                   options->passfile, cluster);
    return access(ret_path, F_OK) == 0;
}

static bool use_probe_role(const struct executor_options *options, const struct settings *settings,
                           struct pg_conninfo dsn, struct frontend_login *login)
{
    /* PgBouncer has no channel binding. */
    bool refuses_clear = options->requires_binding && PQlibVersion() >= LIBPQ_WITH_REQUIRE_AUTH;
    return probe_role_find_passfile(options, settings->cluster, login->passfile, sizeof login->passfile) &&
           pg_conninfo_set(&dsn, "user", PROBE_ROLE) && pg_conninfo_set(&dsn, "passfile", login->passfile) &&
           (!refuses_clear || pg_conninfo_set(&dsn, "require_auth", "!password,!md5")) &&
           pg_conninfo_format(&dsn, login->dsn, sizeof login->dsn);
}

struct pg_target frontend_login_choose(const struct executor_options *options,
                                       const struct settings *settings, const struct frontend_spec *frontend,
                                       bool may_use_probe_role, struct frontend_login *ret_login)
{
    struct pg_conninfo dsn;
    bool names_own_role =
        pg_conninfo_parse(frontend->dsn, &dsn) && has_option(&dsn, "user", settings->login_user);
    bool has_stand_in = names_own_role && has_option(&dsn, "dbname", PROBE_DATABASE);
    ret_login->is_from_init = has_stand_in && strcmp(settings->replication_user, INIT_REPLICATION_ROLE) == 0;
    ret_login->is_probe_role =
        has_stand_in && may_use_probe_role && use_probe_role(options, settings, dsn, ret_login);
    ret_login->is_own_role = names_own_role && !ret_login->is_probe_role;
    const char *user = ret_login->is_probe_role ? PROBE_ROLE : pg_conninfo_get(&dsn, "user");
    (void)snprintf(ret_login->user, sizeof ret_login->user, "%s", user == NULL ? "" : user);
    return (struct pg_target){.dsn = ret_login->is_probe_role ? ret_login->dsn : frontend->dsn,
                              .passfile = options->passfile,
                              .requires_binding = options->requires_binding && ret_login->is_own_role};
}

/* PgBouncer gives its own errors one SQLSTATE, and is not translated. libpq's errors have none. */
bool frontend_login_was_denied(const struct error *err)
{
    return err->code == ERR_REJECTED &&
           (strstr(err->message, "authentication failed") != NULL ||
            strstr(err->message, "login rejected") != NULL || strstr(err->message, "no such user") != NULL ||
            (err->sqlstate[0] == '\0' && strstr(err->message, "channel binding") != NULL));
}
