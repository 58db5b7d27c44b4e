#include "agent/health/checks.h"

#include <string.h>
#include <strings.h>

#include "agent/health/http.h"
#include "base/position.h"
#include "base/text.h"
#include "base/units.h"

enum { DEFAULT_MAX_LAG = 16 << 20 }; /* That of failover.max_lag. */

/* A standby that is cut off together with an old primary reaches the same LSNs in another history. Only the leader
 * can rule that out. */
static bool has_min_lsn(const struct routing *routing, const char *query, uint64_t now_ms)
{
    char text[64];
    uint64_t lsn;
    return !http_query_get(query, "min_lsn", text, sizeof text) ||
           (lsn_parse(text, &lsn) && routing->local.is_streaming && routing->local.lsn >= lsn &&
            routing->is_in_history && routing_is_fresh(routing->controller_ms, now_ms));
}

/* Patroni ignores a limit that it cannot read. A duration is meant for the controllers' check, and must not pass. */
static bool is_within_lag(const struct routing *routing, const char *query, uint64_t lsn,
                          uint64_t default_limit)
{
    uint64_t limit, lag = routing_end_lsn(routing) - lsn;
    char text[64];
    if (!http_query_get(query, "lag", text, sizeof text)) {
        return lag <= default_limit;
    }
    return size_parse(text, &limit) ? lag <= limit : lag <= default_limit && !duration_parse(text, &limit);
}

static bool has_replication_state(const struct sample *local, const char *query)
{
    char wanted[32];
    return !http_query_get(query, "replication_state", wanted, sizeof wanted) || *wanted == '\0' ||
           strcmp(wanted, sample_replication_state(local)) == 0;
}

static bool is_ready_standby(const struct routing *routing, const char *query)
{
    const struct sample *local = &routing->local;
    char mode[8];
    bool counts_received = http_query_get(query, "mode", mode, sizeof mode) && strcmp(mode, "write") == 0;
    return is_within_lag(routing, query,
                         counts_received && local->received_lsn > local->lsn ? local->received_lsn
                                                                             : local->lsn,
                         routing->notes.has_max_lag ? routing->notes.max_lag : DEFAULT_MAX_LAG);
}

static bool is_replica(const struct routing *routing, const char *query, uint64_t now_ms)
{
    const struct sample *local = &routing->local;
    const char *tag = agent_config_tag(routing->config, "noloadbalance");
    bool is_excluded = false;
    if (tag != NULL) {
        (void)value_parse(&(struct value_type){.kind = VALUE_BOOL}, tag, &is_excluded);
    }
    return !is_excluded && has_min_lsn(routing, query, now_ms) &&
           is_within_lag(routing, query, local->lsn, UINT64_MAX) && has_replication_state(local, query);
}

const char *checks_tag_value(const char *value)
{
    return strcasecmp(value, "true") == 0 ? "true" : strcasecmp(value, "false") == 0 ? "false" : value;
}

static bool has_tags(const struct routing *routing, const char *query)
{
    char name[TAG_SIZE + 8], value[TAG_SIZE];
    while ((query = http_query_next(query, name, sizeof name, value, sizeof value)) != NULL) {
        if (starts_with(name, "tag_") && *value != '\0') {
            const char *own = agent_config_tag(routing->config, name + strlen("tag_"));
            if (own == NULL || strcmp(checks_tag_value(own), checks_tag_value(value)) != 0) {
                return false;
            }
        }
    }
    return true;
}

enum accepts {
    PRIMARY = 1 << 0,
    ANY_REPLICA = 1 << 1,
    SYNC_REPLICA = 1 << 2,
    QUORUM_REPLICA = 1 << 3,
    ASYNC_REPLICA = 1 << 4,
    RUNNING = 1 << 5,
    ALWAYS = 1 << 6,
    IGNORES_TAGS = 1 << 7,
    READY_STANDBY = 1 << 8,
};

/* pgregent's default is a quorum, so a configuration written for Patroni's /sync must find its members there. */
static const struct {
    const char *path;
    unsigned accepts;
} checks[] = {
    {"", PRIMARY | IGNORES_TAGS},
    {"primary", PRIMARY | IGNORES_TAGS},
    {"master", PRIMARY | IGNORES_TAGS},
    {"leader", PRIMARY | IGNORES_TAGS},
    {"read-write", PRIMARY | IGNORES_TAGS},
    {"standby-leader", 0},
    {"standby_leader", 0},
    {"replica", ANY_REPLICA},
    {"read-only", PRIMARY | ANY_REPLICA},
    {"sync", SYNC_REPLICA | QUORUM_REPLICA},
    {"synchronous", SYNC_REPLICA | QUORUM_REPLICA},
    {"read-only-sync", PRIMARY | SYNC_REPLICA | QUORUM_REPLICA},
    {"read-only-synchronous", PRIMARY | SYNC_REPLICA | QUORUM_REPLICA},
    {"quorum", QUORUM_REPLICA},
    {"read-only-quorum", PRIMARY | QUORUM_REPLICA},
    {"async", ASYNC_REPLICA},
    {"asynchronous", ASYNC_REPLICA},
    {"health", RUNNING},
    {"readiness", PRIMARY | READY_STANDBY | IGNORES_TAGS},
    {"liveness", ALWAYS | IGNORES_TAGS},
    {"patroni", ALWAYS | IGNORES_TAGS},
    {"cluster", ALWAYS | IGNORES_TAGS},
};

bool checks_has_path(const char *target, const char *name)
{
    const char *path = target + strspn(target, "/");
    return starts_with(path, name) && strlen(name) == strcspn(path, "/?");
}

int checks_answer(const struct balancer_checks *passing, const struct routing *routing, const char *target,
                  uint64_t now_ms)
{
    static const unsigned by_sync[] = {
        [SYNC_ASYNC] = ASYNC_REPLICA, [SYNC_SYNC] = SYNC_REPLICA, [SYNC_QUORUM] = QUORUM_REPLICA};
    const char *query = target + strcspn(target, "?");
    query += *query == '?';
    unsigned is =
        ALWAYS | (routing->local.is_running ? RUNNING : 0) | (passing->is_primary ? PRIMARY : 0) |
        (passing->is_ready_standby && is_ready_standby(routing, query) ? READY_STANDBY : 0) |
        (passing->is_replica && is_replica(routing, query, now_ms) ? ANY_REPLICA | by_sync[routing->sync]
                                                                   : 0);
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        if (checks_has_path(target, checks[i].path)) {
            bool passes = (checks[i].accepts & is) != 0 &&
                          ((checks[i].accepts & IGNORES_TAGS) != 0 || has_tags(routing, query));
            return passes ? 200 : 503;
        }
    }
    return 404;
}
