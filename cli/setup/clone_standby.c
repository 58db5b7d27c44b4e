/* `join` copies a standby in its own site if the primary is elsewhere, and otherwise the primary.
 *
 * The copy's stamp keeps the epoch and rule that came with its files. So it vouches for no more than that standby's
 * did, and the leader verifies the new node like any other before it counts (R9, R10). */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/pg_blocking.h"
#include "cli/setup/internal.h"
#include "cluster/clone_source.h"
#include "cluster/stamp.h"
#include "setup/postgres/clone.h"
#include "setup/postgres/server.h"

/* A client that only receives would notice a lost host after two hours. */
#define TIMEOUTS " connect_timeout=10 keepalives_idle=5 keepalives_interval=5 keepalives_count=3"

/* A failed pg_basebackup leaves its files in them, where they would be in the way of the primary's. */
#define HAS_NO_TABLESPACES_SQL                                                                               \
    "SELECT NOT EXISTS (SELECT FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%')"

enum { ANSWER_MS = 30000, LAG_MAX_S = 30, SEGMENT_NAME_LENGTH = 24 };

/* --- The choice */

static const char *status_target(const struct setup *setup)
{
    return text_printf("/v1/clusters/%s", setup->bundle.cluster);
}

/* The leader has verified it in this epoch (R9). */
static bool is_following(const json_t *node)
{
    return is_set(node, "streaming") && strcmp(text_of(node, "role"), "standby") == 0 &&
           strcmp(text_of(node, "duty"), "none") == 0;
}

static bool is_fit(const json_t *node)
{
    return is_following(node) && is_set(node, "reachable") && !is_set(node, "drained") &&
           !is_set(node, "delayed") && !is_set(node, "impaired") &&
           json_number_value(json_object_get(node, "lag_seconds")) <= LAG_MAX_S;
}

/* NULL: the primary is as near as any fit standby. */
static const json_t *choose_standby(const struct setup *setup, const json_t *cluster)
{
    const json_t *primary = find_named(cluster, "nodes", text_of(cluster, "primary")), *chosen = NULL, *node;
    size_t i;
    if (primary == NULL || strcmp(text_of(primary, "site"), setup->host.site) == 0) {
        return NULL;
    }
    json_array_foreach(json_object_get(cluster, "nodes"), i, node)
    {
        /* Rather one whose disk no commit waits for. */
        if (strcmp(text_of(node, "site"), setup->host.site) == 0 && is_fit(node) &&
            (chosen == NULL || (is_set(chosen, "sync") && !is_set(node, "sync")))) {
            chosen = node;
        }
    }
    return chosen;
}

static bool may_copy_standby(const struct setup *setup)
{
    return !setup->host.is_founder && setup->host.fate != DATA_KEPT && *setup->host.site != '\0';
}

static bool plan_copy(struct setup *setup)
{
    json_t *cluster = NULL;
    if (may_copy_standby(setup)) {
        (void)api_ask(setup->data, status_target(setup), NULL, &cluster, NULL);
    }
    const json_t *standby = choose_standby(setup, cluster);
    if (standby == NULL) {
        return clone_step.plan(setup);
    }
    plan_add(
        setup,
        "Copy the standby %s, which is in site %s too, to %s, with pg_basebackup and an immediate restartpoint."
        " If that fails, copy the primary at %s.",
        text_of(standby, "name"), setup->host.site, setup->host.data_dir,
        host_and_port(setup->primary_host, setup->primary_port));
    return true;
}

/* --- The copy */

static const char *conninfo_of(const struct setup *setup, const char *host, int port)
{
    return text_printf("%s" TIMEOUTS, replication_conninfo(setup, host, port, SERVER_CA_FILE));
}

static bool keeps_waiting(void *deadline_ms)
{
    return clock_now_ms() < *(const uint64_t *)deadline_ms;
}

/* Fails with @otherwise unless @sql gives true. */
static int require(const char *conninfo, const char *sql, const char *otherwise, struct error *err)
{
    uint64_t deadline_ms = clock_now_ms() + ANSWER_MS;
    PGconn *connection =
        PQconnectdb(text_printf("%s dbname=postgres options='-c search_path=pg_catalog'", conninfo));
    PGresult *result = pg_blocking_run(connection, sql, keeps_waiting, &deadline_ms, err);
    bool is_answered = result != NULL, holds = PQntuples(result) == 1 && *PQgetvalue(result, 0, 0) == 't';
    PQclear(result);
    PQfinish(connection);
    return !is_answered ? err->code : holds ? ERR_OK : error_set(err, ERR_REFUSED, "%s", otherwise);
}

static int fetch(const struct setup *setup, const json_t *standby, struct error *err)
{
    const char *conninfo = conninfo_of(setup, text_of(standby, "host"), (int)number_of(standby, "port"));
    int rv = require(conninfo, HAS_NO_TABLESPACES_SQL, "the cluster has tablespaces", err);
    rv = rv == ERR_OK ? require(conninfo, CLONE_SOURCE_HAS_ROOM_SQL, "it has too few free WAL senders", err)
                      : rv;
    return rv == ERR_OK ? clone_fetch(setup, conninfo, err) : rv;
}

/* All empty if the copy has none. */
static struct stamp read_stamp(const struct setup *setup)
{
    struct stamp stamp = {0}, found;
    const char *text = "";
    (void)file_get_as(&setup->postgres, text_printf("%s/postgresql.auto.conf", clone_directory(setup)), &text,
                      NULL);
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        const char *quote = strchr(*line, '\'');
        if (starts_with(*line, "pgregent.stamp") && quote != NULL && stamp_parse(quote + 1, &found)) {
            stamp = found;
        }
    }
    return stamp;
}

static const char *find_last_segment(const struct setup *setup)
{
    const char *last = "";
    act_as(&setup->postgres);
    char **name = list_directory(text_printf("%s/pg_wal", clone_directory(setup)));
    act_as(&root_account);
    for (; name != NULL && *name != NULL; name++) {
        if (strlen(*name) == SEGMENT_NAME_LENGTH &&
            strspn(*name, "0123456789ABCDEF") == SEGMENT_NAME_LENGTH && strcmp(*name, last) > 0) {
            last = *name;
        }
    }
    return last;
}

/* @before and @after are the cluster's status around the copy of the standby @name. */
static int verify(const struct setup *setup, const char *name, const json_t *before, const json_t *after,
                  const struct stamp *stamp, struct error *err)
{
    const int64_t epoch = number_of(before, "epoch");
    if (number_of(after, "epoch") != epoch || !is_following(find_named(after, "nodes", name))) {
        return error_set(err, ERR_REFUSED, "it has not followed the same primary throughout");
    }
    if (strcmp(stamp->cluster, setup->bundle.cluster) != 0 || strcmp(stamp->node, name) != 0 ||
        stamp->epoch != epoch) {
        return error_set(err, ERR_REFUSED, "the copy does not have its stamp of epoch %" PRId64, epoch);
    }
    return require(conninfo_of(setup, setup->primary_host, setup->primary_port),
                   text_printf(CLONE_WAL_IS_KEPT_SQL, find_last_segment(setup)),
                   "the primary has removed the WAL that follows the copy", err);
}

static int run_copy(struct setup *setup, struct error *err)
{
    json_t *before = NULL, *after;
    struct error why;
    int rv = may_copy_standby(setup) ? find_primary(setup->data, setup, &before, err) : ERR_OK;
    const json_t *standby = choose_standby(setup, before);
    if (rv != ERR_OK || standby == NULL) {
        return rv == ERR_OK ? clone_step.run(setup, err) : rv;
    }
    const char *name = text_of(standby, "name");
    bool is_fetched = fetch(setup, standby, &why) == ERR_OK;
    rv = find_primary(setup->data, setup, &after, err); /* A failover may be what ended the copy. */
    if (rv != ERR_OK) {
        return rv;
    }
    const struct stamp stamp = read_stamp(setup);
    if (is_fetched && verify(setup, name, before, after, &stamp, &why) == ERR_OK) {
        return clone_make_standby(setup,
                                  text_printf("%s/%s/%s/e%" PRIu32 "/r%" PRIu64, stamp.group, stamp.cluster,
                                              setup->bundle.name, stamp.epoch, stamp.rule_number),
                                  err);
    }
    say_in(stderr, COLOR_YELLOW, "using the primary at %s instead of %s: %s\n",
           host_and_port(setup->primary_host, setup->primary_port), name, why.message);
    return clone_step.run(setup, err);
}

/* It stands in for clone_step, and is saved under the same name. */
const struct step copy_step = {"clone", plan_copy, run_copy, false};
