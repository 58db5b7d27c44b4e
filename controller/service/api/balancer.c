/* What balancers and supervisors poll: 200 or 503, no certificate, answered by whoever is asked.
 *
 * While there is a leader, a node is what the majority of the controllers sees. Without one it is what the
 * record last said, whatever this controller can reach: controllers that are cut off must not take the
 * database off the network. */
#include <string.h>

#include "base/units.h"
#include "controller/core/status.h"
#include "controller/service/api/internal.h"

void check_live(struct exchange *exchange)
{
    answer_text(exchange, 200, "ok\n");
}

void check_ready(struct exchange *exchange)
{
    bool is_ready = api_leaderless_ms(exchange->api) == 0;
    answer_text(exchange, is_ready ? 200 : 503, is_ready ? "ok\n" : "no leader\n");
}

void check_leader(struct exchange *exchange)
{
    struct raftlog_status status;
    exchange->api->source.raft(exchange->api->source.data, &status);
    answer_text(exchange, status.is_leader ? 200 : 503, status.is_leader ? "leader\n" : "follower\n");
}

struct verdicts {
    bool is_primary, is_standby, is_synchronous, answers;
    bool lag_is_known;
    uint64_t lag_bytes;
    bool delay_is_known;
    uint64_t delay_ms;
    uint64_t visible_lsn; /* A query there sees the current history up to here; 0: unknown. */
};

/* What the caller asks for besides the role. */
struct limits {
    uint64_t lag_bytes, delay_ms; /* UINT64_MAX: any. */
    bool has_lsn;
    uint64_t min_lsn;
};

static bool takes_readers(const struct record *record, uint32_t slot)
{
    const struct node *node = &record->nodes[slot];
    return !node->spec.no_reads && !node->drained && slot != record_restarting(record);
}

/* An LSN alone names no history: a node that has diverged, or that another server answers for, may be past it with
 * other WAL. During a recovery it is open which history goes on. */
static uint64_t find_visible_lsn(const struct core *core, uint32_t slot, const struct node_status *status)
{
    const struct record *record = &core->record;
    if (status->latest == NULL || record_is_unsettled(record)) {
        return 0;
    }
    const struct observation *seen = &status->latest->observation;
    struct stamp stamp;
    uint64_t age_ms = core->now_ms - status->latest->at_ms + status->latest->late_ms + seen->answer_age_ms;
    bool is_fresh = age_ms <= 2 * record->settings.probe_interval_ms + record->settings.probe_timeout_ms;
    bool is_itself = seen->system_identifier == record->system_identifier &&
                     stamp_parse(seen->stamp, &stamp) &&
                     strcmp(stamp.node, record->nodes[slot].spec.name) == 0;
    bool follows = slot == record->primary || (status->streaming && seen->receiver_streaming);
    return is_fresh && is_itself && follows && seen->position.timeline == record->timeline
               ? seen->position.lsn
               : 0;
}

static void judge_by_record(const struct core *core, uint32_t slot, struct verdicts *ret)
{
    const struct node *node = &core->record.nodes[slot];
    struct node_status status;
    core_node_status(core, slot, &status);
    ret->answers = !node->fenced && node->duty == DUTY_NONE;
    ret->is_primary = ret->answers && slot == core->record.primary;
    ret->is_standby = ret->answers && slot != core->record.primary && takes_readers(&core->record, slot);
    ret->is_synchronous = status.synchronous;
    ret->lag_is_known = ret->delay_is_known = true; /* Nobody knows; the last answer stands. */
}

static void judge_by_probes(const struct core *core, uint32_t slot, struct verdicts *ret)
{
    struct node_status status;
    core_node_status(core, slot, &status);
    const char *role = node_role(core, slot, &status);
    ret->answers = status.verdict == VERDICT_UP;
    /* Not the candidate of a recovery: only a committed primary takes writes. */
    ret->is_primary = ret->answers && strcmp(role, "primary") == 0 && slot == core->record.primary;
    /* A standby stays readable while it has no primary to stream from. */
    ret->is_standby = ret->answers && strcmp(role, "standby") == 0 && (status.streaming || status.readable) &&
                      takes_readers(&core->record, slot) && !core_doubts_host(core, slot);
    ret->is_synchronous = status.synchronous;
    ret->lag_is_known = node_lag(core, &status, &ret->lag_bytes);
    if (status.latest != NULL && status.latest->observation.replay_lag_known) {
        ret->delay_is_known = true;
        ret->delay_ms = status.latest->observation.replay_lag_ms;
    } else { /* Without a primary nobody can measure it, and the last judgement stands. */
        ret->delay_is_known = ret->is_primary || (status.readable && !status.streaming);
    }
    ret->visible_lsn = find_visible_lsn(core, slot, &status);
}

static bool passes(enum node_check check, const struct verdicts *verdicts)
{
    switch (check) {
    case NODE_CHECK_PRIMARY: return verdicts->is_primary;
    case NODE_CHECK_REPLICA: return verdicts->is_standby;
    case NODE_CHECK_READ_ONLY: return verdicts->is_primary || verdicts->is_standby;
    case NODE_CHECK_SYNC: return verdicts->is_standby && verdicts->is_synchronous;
    case NODE_CHECK_ASYNC: return verdicts->is_standby && !verdicts->is_synchronous;
    case NODE_CHECK_HEALTH: return verdicts->answers;
    }
    return false;
}

static bool is_within(const struct limits *limits, const struct verdicts *verdicts)
{
    return (limits->lag_bytes == UINT64_MAX ||
            (verdicts->lag_is_known && verdicts->lag_bytes <= limits->lag_bytes)) &&
           (limits->delay_ms == UINT64_MAX ||
            (verdicts->delay_is_known && verdicts->delay_ms <= limits->delay_ms)) &&
           (!limits->has_lsn || (verdicts->visible_lsn != 0 && verdicts->visible_lsn >= limits->min_lsn));
}

static bool has_argument(const struct exchange *exchange, const char *name)
{
    const char *query = exchange->call.query;
    size_t length = strlen(name);
    for (const char *at = strstr(query, name); at != NULL; at = strstr(at + 1, name)) {
        if ((at == query || at[-1] == '\n') && strchr("=\n", at[length]) != NULL) {
            return true;
        }
    }
    return false;
}

/* False: it has answered with an error. "16m" is a size, as it has always been. */
static bool read_limits(struct exchange *exchange, struct limits *ret)
{
    char text[UNITS_TEXT_SIZE];
    uint64_t value;
    *ret = (struct limits){.lag_bytes = UINT64_MAX, .delay_ms = UINT64_MAX};
    if (size_parse(argument(exchange, "lag", text, sizeof text), &value)) {
        ret->lag_bytes = value;
    } else if (duration_parse(text, &value)) {
        ret->delay_ms = value;
    } else if (text[0] != '\0') {
        answer_error(exchange, ERR_INVALID, NULL, NULL,
                     "lag: expected a size such as 16MB or a duration such as 10s, not \"%s\"", text);
        return false;
    }
    /* An empty one is an application's mistake, and must not pass for no condition. */
    ret->has_lsn = has_argument(exchange, "min_lsn");
    if (ret->has_lsn && !lsn_parse(argument(exchange, "min_lsn", text, sizeof text), &ret->min_lsn)) {
        answer_error(exchange, ERR_INVALID, NULL, NULL,
                     "min_lsn: expected an LSN such as 0/5000A18, not \"%s\"", text);
        return false;
    }
    return true;
}

void check_node(struct exchange *exchange)
{
    struct limits limits;
    struct verdicts verdicts = {0};
    const struct core *core = exchange_cluster(exchange);
    uint32_t slot = record_find(&core->record, exchange->item);
    if (slot == NO_NODE) {
        answer_problem(exchange, ERR_NOT_FOUND, exchange->item,
                       PROBLEM(.code = "unknown_node", .subject = exchange->item,
                               .message = PHRASE("%s has no node %s", core->cluster, exchange->item)));
        return;
    }
    if (!read_limits(exchange, &limits)) {
        return;
    }
    if (api_leaderless_ms(exchange->api) == 0) {
        judge_by_probes(core, slot, &verdicts);
    } else {
        judge_by_record(core, slot, &verdicts);
    }
    bool passed = passes((enum node_check)exchange->route->what, &verdicts) && is_within(&limits, &verdicts);
    answer_text(exchange, passed ? 200 : 503, passed ? "yes\n" : "no\n");
}
