/* Makes the commits of subscriptions wait for a standby. By default they do not, and a primary that is cut off would
 * confirm rows to the publisher that its successor never gets. Only the default value, off, is replaced, so `local`
 * opts out. */
#include "agent/asker.h"
#include "agent/health/health.h"
#include "agent/process/parts.h"
#include "base/clock.h"

enum { TIMEOUT_MS = 5000, LOOK_EVERY_MS = 10000 }; /* A new apply worker is noticed at once. */

#define DEFAULTS_SQL "pg_subscription JOIN pg_database AS d ON d.oid = subdbid WHERE subsynccommit = 'off'"

/* At random, so that a database that fails does not hold up the others. */
static const char question[] = "SELECT datname, string_agg(quote_ident(subname), ', ') FROM " DEFAULTS_SQL
                               " AND datallowconn GROUP BY datname ORDER BY random() LIMIT 1";
static const char change[] =
    "SET synchronous_commit = local; SET lock_timeout = 1000; DO $$DECLARE name name; BEGIN"
    " FOR name IN SELECT subname FROM " DEFAULTS_SQL " AND datname = current_database() LOOP"
    " RAISE LOG 'pgregent: ALTER SUBSCRIPTION % SET (synchronous_commit = on)', name;" /* A DO is not DDL. */
    " EXECUTE format('ALTER SUBSCRIPTION %I SET (synchronous_commit = on)', name); END LOOP; END$$";

static struct {
    const struct agent_config *config;
    struct asker asker;
    bool is_busy, has_complained;
    uint64_t workers, due_ms;
    char database[64], names[PHRASE_SIZE];
} subscriptions;

static void finish(const struct error *err)
{
    if (err != NULL && !subscriptions.has_complained) {
        log_warning("subscriptions.failed",
                    "reason_code=local_query_failed message=\"%s\" "
                    "msg=\"could not make the commits of subscriptions synchronous\"",
                    err->message);
    }
    subscriptions.has_complained = err != NULL;
    asker_hang_up(&subscriptions.asker);
    subscriptions.is_busy = false;
}

static void on_changed(const PGresult *result, const struct error *err)
{
    (void)result;
    if (err == NULL) {
        log_info("subscriptions.changed",
                 "database=\"%s\" msg=\"set synchronous_commit = on for the subscriptions %s, "
                 "so that a failover loses none of their rows\"",
                 subscriptions.database, subscriptions.names);
        subscriptions.due_ms = 0;
    }
    finish(err);
}

static void on_found(const PGresult *result, const struct error *err)
{
    if (err != NULL || PQntuples(result) == 0) {
        finish(err);
        return;
    }
    (void)text_format(subscriptions.database, sizeof subscriptions.database, "%s", PQgetvalue(result, 0, 0));
    (void)text_format(subscriptions.names, sizeof subscriptions.names, "%s", PQgetvalue(result, 0, 1));
    asker_hang_up(&subscriptions.asker);
    subscriptions.asker.is_probe = false;
    subscriptions.asker.greeting = "SET default_transaction_read_only = off"; /* Of that database. */
    asker_ask_local(&subscriptions.asker, subscriptions.config, subscriptions.database, change, on_changed);
}

void subscriptions_tick(const struct agent *agent)
{
    const struct routing *routing = health_routing();
    const uint64_t now = clock_now_ms(), workers = routing->local.apply_workers;
    if (subscriptions.is_busy || workers == 0 || !routing_is_primary(routing, now) ||
        routing->is_asynchronous || routing->notes.is_paused ||
        (workers == subscriptions.workers && now < subscriptions.due_ms)) {
        return;
    }
    subscriptions.config = &agent->config;
    subscriptions.workers = workers;
    subscriptions.due_ms = now + LOOK_EVERY_MS;
    subscriptions.is_busy = true;
    subscriptions.asker = (struct asker){.loop = agent->loop, .timeout_ms = TIMEOUT_MS, .is_probe = true};
    asker_ask_local(&subscriptions.asker, &agent->config, "postgres", question, on_found);
}
