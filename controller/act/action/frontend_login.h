/* How a controller logs in through a frontend. On hosts from `pgregent init`, the dsn names the controllers' own role,
 * which PgBouncer does not admit. The probe role stands in for it. */
#ifndef ACTION_FRONTEND_LOGIN_H
#define ACTION_FRONTEND_LOGIN_H

#include "base/pg_conninfo.h"
#include "base/pg_target.h"
#include "controller/act/action/options.h"

struct frontend_login {
    char dsn[PG_CONNINFO_TEXT_SIZE];
    char user[64];
    char passfile[PATH_SIZE_MAX + 2 * NAME_SIZE];
    bool is_own_role, is_probe_role;
    bool is_from_init; /* The frontend is one that `init` or `join` has added. */
};

/* Where this controller has the password of the probe role. false: it has none. */
bool probe_role_find_passfile(const struct executor_options *options, const char *cluster, char *ret_path,
                              size_t size);

/* With @may_use_probe_role, that role stands in if this controller has its passfile. The target borrows @ret_login. */
struct pg_target frontend_login_choose(const struct executor_options *options,
                                       const struct settings *settings, const struct frontend_spec *frontend,
                                       bool may_use_probe_role, struct frontend_login *ret_login);

/* Whether a login failed over its role or password, and so says nothing about where the frontend leads. */
bool frontend_login_was_denied(const struct error *err);

#endif
