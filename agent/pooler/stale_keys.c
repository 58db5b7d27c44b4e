/* PgBouncer before 1.24 cannot disconnect one client, so query_wait_timeout is lowered for a moment. A query that fails
 * in this way has not run. */
#include "agent/pooler/stale_keys.h"

#include <stdlib.h>
#include <string.h>

#include "agent/pooler/console.h"
#include "agent/pooler/undo.h"
#include "agent/pooler/pool_files.h"
#include "base/pg_blocking.h"
#include "base/text.h"

enum {
    STUCK_MS = 1000,
    LOWERED_MS = 400, /* PgBouncer looks for timeouts three times a second. */
};

static struct {
    const struct agent *agent;
    json_t *verifiers;
    /* The roles whose key may be useless, each with the time of its newest server connection; null before a look. */
    json_t *watched;
    bool is_busy;
    char restore[96];
} stale;

void stale_keys_note_roles(json_t *roles)
{
    const char *name;
    json_t *verifier;
    if (roles == stale.verifiers) {
        return;
    }
    stale.watched = stale.watched != NULL ? stale.watched : json_object();
    json_object_foreach(roles, name, verifier)
    {
        const json_t *before = json_object_get(stale.verifiers, name);
        if (before != NULL && !json_equal(before, verifier)) {
            (void)json_object_set_new_nocheck(stale.watched, name, json_null());
        }
    }
    json_decref(stale.verifiers);
    stale.verifiers = json_incref(roles);
}

/* --- The timeout. The keeper restores it. */

static bool note_undo(uint64_t due_in_ms)
{
    return undo_write(UNDO_WAIT_TIMEOUT, json_pack("[s]", stale.restore), due_in_ms);
}

static void on_lowered(const PGresult *result, const struct error *err)
{
    (void)result;
    (void)note_undo(err == NULL ? LOWERED_MS : 0);
    stale.is_busy = false;
}

static void on_config(const PGresult *result, const struct error *err)
{
    const char *value = console_setting(result, "query_wait_timeout");
    (void)err;
    (void)text_format(stale.restore, sizeof stale.restore, "SET query_wait_timeout = '%g'",
                      strtod(value, NULL));
    stale.is_busy =
        *value != '\0' && !pool_files_are_hooks(&stale.agent->config) && note_undo(CONSOLE_TIMEOUT_MS);
    if (stale.is_busy) {
        console_ask("SET query_wait_timeout = 1", on_lowered);
    }
}

/* --- The search */

/* Clients that wait for another reason must not reach the lowered timeout. */
static void on_pools(const PGresult *result, const struct error *err)
{
    json_t *connected = json_object();
    const char *role = NULL;
    bool spares_others = true;
    for (int row = 0; row < PQntuples(result); row++) {
        const char *user = pg_cell(result, row, "user");
        const json_t *watch = json_object_get(stale.watched, user);
        long waited_ms =
            1000 * console_number(result, row, "maxwait") + console_number(result, row, "maxwait_us") / 1000;
        long n_servers = console_number(result, row, "sv_active") + console_number(result, row, "sv_idle") +
                         console_number(result, row, "sv_used") + console_number(result, row, "sv_tested");
        if (watch != NULL &&
            console_number(result, row, "cl_active") + console_number(result, row, "cl_waiting") > 0) {
            (void)json_object_set_new_nocheck(connected, user, json_deep_copy(watch));
        }
        if (watch != NULL && n_servers == 0) {
            role = waited_ms >= STUCK_MS ? user : role;
        } else {
            spares_others &= waited_ms < STUCK_MS - LOWERED_MS;
        }
    }
    if (err == NULL) { /* The first client of any other role brings a new key. */
        json_decref(stale.watched);
        stale.watched = json_incref(connected);
    }
    json_decref(connected);
    if (role != NULL && spares_others) {
        log_warning(
            "pools.stranded",
            "role=%s msg=\"disconnecting waiting clients that logged in before their password was set\"",
            role);
        console_ask("SHOW CONFIG", on_config);
    } else {
        stale.is_busy = false;
    }
}

static const char *newest_login(const PGresult *servers, const char *role)
{
    const char *newest = "";
    for (int row = 0; row < PQntuples(servers); row++) {
        const char *time = pg_cell(servers, row, "connect_time");
        if (strcmp(pg_cell(servers, row, "user"), role) == 0 &&
            strcmp(pg_cell(servers, row, "state"), "new") != 0 && strcmp(time, newest) > 0) {
            newest = time;
        }
    }
    return newest;
}

/* A new server connection shows that the role's key works. */
static void on_servers(const PGresult *result, const struct error *err)
{
    const char *role;
    json_t *watch;
    void *next;
    if (err != NULL) {
        stale.is_busy = false;
        return;
    }
    json_object_foreach_safe(stale.watched, next, role, watch)
    {
        const char *newest = newest_login(result, role);
        if (json_is_null(watch)) {
            (void)json_object_set_new_nocheck(stale.watched, role, json_string_nocheck(newest));
        } else if (strcmp(newest, json_string_value(watch)) > 0) {
            (void)json_object_del(stale.watched, role);
        }
    }
    console_ask("SHOW POOLS", on_pools);
}

void stale_keys_tick(const struct agent *agent)
{
    stale.agent = agent;
    if (!stale.is_busy && json_object_size(stale.watched) > 0 &&
        !undo_exists(&agent->config, UNDO_WAIT_TIMEOUT) && !pool_files_are_hooks(&agent->config)) {
        stale.is_busy = true;
        console_ask("SHOW SERVERS", on_servers);
    }
}
