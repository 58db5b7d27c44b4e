/* Drops the password lookup of release 0.2.0 (cluster/old_lookup.h) from every database, once no host's PgBouncer calls
 * it. Hosts are converted in any order, and only the primary's can drop it, so the agents tell each other.
 *
 * The role stays, because dumps of that time have grants to it. Taking away its LOGIN ends this for good: the restore of
 * such a dump must not lose its schema half-way. */
#include "agent/health/health.h"
#include "cluster/old_lookup.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "agent/asker.h"
#include "agent/files.h"
#include "agent/process/parts.h"
#include "base/clock.h"

#define POOLER_INI "/etc/pgbouncer/pgbouncer.ini" /* The only one that init and join configure. */

enum { TIMEOUT_MS = 10000, RETRY_MS = 60000, INI_SIZE = 256 * 1024 };

static const char list_sql[] = "SET search_path = pg_catalog, pg_temp; SET client_encoding = SQL_ASCII;"
                               " SELECT datname FROM pg_database, pg_roles WHERE rolname = '" LOOKUP_ROLE "'"
                               " AND rolcanlogin AND datallowconn AND datconnlimit <> -2";
static const char drop_sql[] = "SET statement_timeout = 5000; " LOOKUP_DROP_SQL;
static const char finish_sql[] =
    "SET transaction_read_only = off; ALTER ROLE " LOOKUP_ROLE " NOLOGIN PASSWORD NULL";

static struct {
    const struct agent *agent;
    bool is_unused_here, is_busy, is_done;
    json_t *peers; /* By name: whether it is unused there. */
    uint64_t retry_ms;
    struct asker asker;
    struct names databases;
    size_t next;
    struct error failure;
} lookup;

/* --- Who needs it */

static bool is_used_here(void)
{
    static char text[INI_SIZE];
    if (access(POOLER_INI, R_OK) != 0) {
        return errno != ENOENT;
    }
    for (char *rest = file_head(POOLER_INI, text, sizeof text); rest != NULL;) {
        const char *line = strsep(&rest, "\n");
        if (starts_with(line + strspn(line, " \t"), "auth_query") && strstr(line, LOOKUP_FUNCTION) != NULL) {
            return true;
        }
    }
    return false;
}

void old_lookup_hear_peer(const char *name, const struct peer_report *report)
{
    lookup.peers = lookup.peers != NULL ? lookup.peers : json_object();
    (void)json_object_set_new(lookup.peers, name, json_boolean(report->is_lookup_unused));
}

/* Only a leader knows all nodes. */
static bool is_unused_elsewhere(const struct routing *routing, uint64_t now_ms)
{
    bool is_unused = routing_is_fresh(routing->controller_ms, now_ms) && *routing->server != '\0';
    for (unsigned i = 0; i < routing->n_peers; i++) {
        is_unused &= json_is_true(json_object_get(lookup.peers, routing->peers[i].name));
    }
    return is_unused;
}

/* --- Dropping it */

static void on_finished(const PGresult *result, const struct error *err)
{
    (void)result;
    asker_hang_up(&lookup.asker);
    if (err != NULL && lookup.databases.n > 0) {
        log_warning(
            "lookup.failed",
            "reason_code=local_query_failed message=\"%s\" msg=\"could not drop the schema " LOOKUP_SCHEMA
            "; trying again in a minute\"",
            err->message);
    } else if (lookup.databases.n > 0) {
        log_info("lookup.dropped",
                 "msg=\"dropped the schema " LOOKUP_SCHEMA ", which no PgBouncer needs any more\"");
    }
    names_release(&lookup.databases);
    lookup.is_busy = false;
    lookup.is_done = err == NULL;
    lookup.retry_ms = clock_now_ms() + RETRY_MS;
}

/* Goes on to the next database, also after a failure. */
static void on_dropped(const PGresult *result, const struct error *err)
{
    const struct agent_config *config = &lookup.agent->config;
    (void)result;
    asker_hang_up(&lookup.asker);
    if (err != NULL) {
        lookup.failure = *err;
        (void)error_wrap(&lookup.failure, "database %s", lookup.databases.list[lookup.next - 1]);
    }
    bool is_down = err != NULL && err->code == ERR_NOT_LISTENING;
    if (!is_down && lookup.next < lookup.databases.n) {
        asker_ask_local(&lookup.asker, config, lookup.databases.list[lookup.next++], drop_sql, on_dropped);
    } else if (lookup.failure.code == ERR_OK) {
        asker_ask_local(&lookup.asker, config, NULL, finish_sql, on_finished);
    } else {
        on_finished(NULL, &lookup.failure);
    }
}

static void on_listed(const PGresult *result, const struct error *err)
{
    for (int row = 0; row < PQntuples(result); row++) {
        names_add(&lookup.databases, PQgetvalue(result, row, 0));
    }
    lookup.next = 0;
    lookup.failure.code = ERR_OK;
    if (lookup.databases.n == 0) {
        on_finished(NULL, err);
    } else {
        on_dropped(NULL, NULL);
    }
}

void old_lookup_tick(const struct agent *agent)
{
    const struct routing *routing = health_routing();
    uint64_t now = clock_now_ms();
    lookup.agent = agent;
    lookup.is_unused_here = lookup.is_unused_here || !is_used_here();
    health_share_lookup(lookup.is_unused_here);
    if (lookup.is_unused_here && !lookup.is_done && !lookup.is_busy && now >= lookup.retry_ms &&
        routing_is_primary(routing, now) && is_unused_elsewhere(routing, now)) {
        lookup.is_busy = true;
        lookup.asker = (struct asker){.loop = agent->loop, .timeout_ms = TIMEOUT_MS};
        asker_ask_local(&lookup.asker, &agent->config, NULL, list_sql, on_listed);
    }
}
