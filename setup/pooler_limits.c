/* The limits and timeouts of PgBouncer, and the step that gives them to one that release 0.2.0 has set up. */
#include <string.h>

#include "setup/pooler.h"
#include "setup/pooler_ini.h"
#include "setup/server.h"
#include "setup/units.h"

#define BLOCK_BEGIN "# BEGIN pgregent settings\n"
#define BLOCK_END   "# END pgregent settings\n"

enum {
    POOLERS = 3,
    SPARE_CONNECTIONS = 10, /* For the agents, a rejoin and the tests of the poolers. */
    POOL_SIZE_MAX = 20,     /* PgBouncer's default. */
};

/* PgBouncer has no limit for the sum of its pools. A role on any databases, a database with any roles, and any two
 * pools each stay within this PgBouncer's share. */
json_t *pooler_limits(long connections)
{
    long share = (connections - SPARE_CONNECTIONS) / POOLERS;
    share = share < 2 ? 2 : share;
    return keep_json(json_pack("{s:o, s:o, s:o, s:s}", "default_pool_size",
                               json_sprintf("%ld", share / 2 < POOL_SIZE_MAX ? share / 2 : POOL_SIZE_MAX),
                               "max_db_connections", json_sprintf("%ld", share), "max_user_connections",
                               json_sprintf("%ld", share),
                               /* DROP DATABASE, a rename and a copy wait 5 s for other sessions to end. */
                               "server_idle_timeout", "3"));
}

int pooler_add_limits(const struct setup *setup, const char *ini, json_t *settings, struct error *err)
{
    struct session session = session_open(setup, "postgres", err);
    json_t *limits = pooler_limits(session_number(&session, "max_connections") -
                                   session_number(&session, "superuser_reserved_connections") -
                                   session_number(&session, "reserved_connections"));
    json_t *own = ini_section(ini, "pgbouncer"), *value;
    const char *name;
    json_object_foreach(limits, name, value)
    {
        if (json_object_get(own, name) == NULL) {
            (void)json_object_set(settings, name, value);
        }
    }
    return session_close(&session);
}

/* --- Release 0.2.0 */

/* Its timeouts cut a client that paused for two seconds. Lines that the operator has edited stay. */
static const char *replace_timeouts(const struct setup *setup, const char *ini, const char *further)
{
    const char *begin = strstr(ini, BLOCK_BEGIN), *end = begin == NULL ? NULL : strstr(begin, BLOCK_END);
    if (end == NULL) {
        return ini;
    }
    bool is_new = setup->host.pooler == POOLER_NEW;
    const char *block = text_printf("%.*s", (int)(end - begin), begin);
    block = text_replace(block, "\ntcp_user_timeout = 2000\n", "\n");
    block = text_replace(block, "\nserver_connect_timeout = 5\n", "\n");
    block = text_replace(block, "\ntcp_keepidle = 1\n", is_new ? "\ntcp_keepidle = 10\n" : "\n");
    block = text_replace(block, "\ntcp_keepintvl = 1\n", is_new ? "\ntcp_keepintvl = 10\n" : "\n");
    return text_printf("%.*s%s%s%s", (int)(begin - ini), ini, block, further, end);
}

bool pooler_is_of_old_release(const struct setup *setup)
{
    return setup_has_done(setup, controller_step.name);
}

/* By lists_step, which comes next. */
static bool will_restart(const struct setup *setup)
{
    return setup->host.pooler == POOLER_NEW && units_guard_pooler(setup);
}

static int find_limits(const struct setup *setup, const char *ini, const char **ret_lines, struct error *err)
{
    json_t *settings = keep_json(json_object());
    int rv = setup->host.pooler == POOLER_NEW ? pooler_add_limits(setup, ini, settings, err) : ERR_OK;
    *ret_lines = rv == ERR_OK ? pools_format(settings) : "";
    return rv;
}

static bool plan_limits(struct setup *setup)
{
    const char *ini, *limits;
    if (setup->host.pooler == POOLER_NONE || !pooler_is_of_old_release(setup)) {
        return setup->host.pooler != POOLER_NONE; /* So that it is recorded as done. */
    }
    (void)file_get(POOLER_INI, &ini, NULL);
    (void)find_limits(setup, ini, &limits, NULL);
    plan_add(setup, "Remove the short timeouts of release 0.2.0 from " POOLER_INI "%s%s",
             *limits == '\0' ? "." : ", and add:\n", text_trim(limits));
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
    const char *ini, *limits;
    if (!pooler_is_of_old_release(setup)) {
        return ERR_OK;
    }
    int rv = file_get(POOLER_INI, &ini, err);
    rv = rv == ERR_OK ? find_limits(setup, ini, &limits, err) : rv;
    rv = rv == ERR_OK ? file_edit(POOLER_INI, replace_timeouts(setup, ini, limits), err) : rv;
    return rv == ERR_OK && !will_restart(setup) ? SYSTEMCTL(err, "try-reload-or-restart", "pgbouncer") : rv;
}

const struct step limits_step = {"limits", plan_limits, run_limits, false};
