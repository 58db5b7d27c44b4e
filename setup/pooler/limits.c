/* The step that corrects the timeouts of a PgBouncer that release 0.2.0 has set up. */
#include "setup/pooler/pooler.h"
#include "setup/pooler/user.h"

/* Its timeouts cut a client that paused for two seconds. Lines that the operator has edited stay. */
static const char *replace_timeouts(const struct setup *setup, const char *ini)
{
    bool is_new = setup->host.pooler == POOLER_NEW;
    ini = block_replace(ini, "settings", "tcp_user_timeout = 2000\n", "");
    ini = block_replace(ini, "settings", "server_connect_timeout = 5\n", "");
    ini = block_replace(ini, "settings", "tcp_keepidle = 1\n", is_new ? "tcp_keepidle = 10\n" : "");
    return block_replace(ini, "settings", "tcp_keepintvl = 1\n",
                         is_new ? "tcp_keepintvl = 2\ntcp_keepcnt = 8\n" : "");
}

bool pooler_is_of_old_release(const struct setup *setup)
{
    return setup_has_done(setup, STEP_CONTROLLER);
}

/* By lists_step, which comes next. */
static bool will_restart(const struct setup *setup)
{
    return setup->host.pooler == POOLER_NEW && pooler_is_guarded(setup);
}

static bool plan_limits(struct setup *setup)
{
    if (setup->host.pooler == POOLER_NONE || !pooler_is_of_old_release(setup)) {
        return setup->host.pooler != POOLER_NONE; /* So that it is recorded as done. */
    }
    plan_add(setup, "Remove the short timeouts of release 0.2.0 from " POOLER_INI ".");
    if (!will_restart(setup)) { /* Clients inherit it from the listening socket. */
        plan_warn(
            setup,
            PROBLEM(.code = "pooler_needs_restart",
                    .message =
                        "A PgBouncer that has started with tcp_user_timeout keeps it until you restart it."));
    }
    return true;
}

static int run_limits(struct setup *setup, struct error *err)
{
    const char *ini;
    if (!pooler_is_of_old_release(setup)) {
        return ERR_OK;
    }
    int rv = file_get(POOLER_INI, &ini, err);
    rv = rv == ERR_OK ? file_edit(POOLER_INI, replace_timeouts(setup, ini), err) : rv;
    return rv == ERR_OK && !will_restart(setup) ? SYSTEMCTL(err, "try-reload-or-restart", "pgbouncer") : rv;
}

const struct step limits_step = {"limits", plan_limits, run_limits, false};
