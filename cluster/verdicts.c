#include "cluster/verdicts.h"

#include <string.h>

#include "base/fields.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/problem_json.h"
#include "cluster/reasons.h"

const char *const verdict_subjects[] = {"writes", "protection", "failover", NULL};
const char *const verdict_states[] = {"yes", "partly", "no", "unknown", NULL};

static json_t *conclude(enum answer state, const char *reason)
{
    return json_pack("{s:s, s:o}", "state", verdict_states[state], "reason",
                     fields_encode_text(reason, strlen(reason) + 1));
}

/* The message of the first problem with that code, or NULL. */
static const char *find_problem(const json_t *cluster, const char *code)
{
    JSON_EACH (problem, json_object_get(cluster, "problems")) {
        if (json_text_is(problem, "reason_code", code)) {
            return json_text_at(problem, "message");
        }
    }
    return NULL;
}

/* "yes", unless a measurement that @verdict rests on has no result. */
static json_t *affirm(const json_t *cluster, const char *verdict, const char *reason)
{
    JSON_EACH (it, json_object_get(cluster, "measurements")) {
        if (json_text_is(it, "verdict", verdict) && !json_text_is(it, "state", "current")) {
            return conclude(ANSWER_UNKNOWN,
                            PHRASE("%s has no current result", json_text_at(it, "description")));
        }
    }
    return conclude(ANSWER_YES, reason);
}

/* --- Writes */

/* Whether a new client gets to the primary on one route. */
struct route {
    bool exists;
    enum answer state;
    char why[4 * PHRASE_SIZE];
};

static struct route judge_poolers(const json_t *path)
{
    struct route route = {.exists = path != NULL};
    route.state = path == NULL || json_text_is(path, "state", "working") ? ANSWER_YES
                  : json_text_is(path, "state", "broken")                ? ANSWER_NO
                  : json_text_is(path, "state", "partial")               ? ANSWER_PARTLY
                                                                         : ANSWER_UNKNOWN;
    (void)text_format(route.why, sizeof route.why, "%s",
                      json_text_is(path, "state", "pending") ? "the poolers have not been tested yet"
                                                             : json_text_at(path, "reason"));
    return route;
}

static struct route judge_direct_route(const json_t *cluster)
{
    const json_t *direct = json_object_get(cluster, "direct_route");
    const char *failure = find_problem(cluster, "direct_route_failed");
    struct route route = {.exists = direct != NULL, .state = ANSWER_UNKNOWN};
    if (direct == NULL || json_text_is(direct, "state", "working")) {
        route.state = ANSWER_YES;
    } else if (failure != NULL) {
        /* A controller without a leader may be the one that is cut off. */
        route.state = json_text_is(direct, "state", "full")      ? ANSWER_PARTLY
                      : *json_text_at(cluster, "leader") != '\0' ? ANSWER_NO
                                                                 : ANSWER_UNKNOWN;
        (void)text_format(route.why, sizeof route.why, "%s", failure);
    } else if (json_text_is(direct, "state", "untestable")) {
        (void)text_format(route.why, sizeof route.why, "the direct route cannot be tested: %s",
                          json_text_at(direct, "error"));
    } else {
        (void)text_format(route.why, sizeof route.why, "the direct route has not been tested yet");
    }
    return route;
}

/* The primary commits. Do clients get to it? */
static json_t *judge_routes(const json_t *cluster)
{
    const char *primary = json_text_at(cluster, "primary"),
               *refusal = find_problem(cluster, REASON_CLIENTS_REFUSED);
    const struct route pooled = judge_poolers(json_object_get(cluster, "path")),
                       direct = judge_direct_route(cluster);
    if (refusal != NULL) {
        return conclude(ANSWER_NO, refusal);
    }
    if (pooled.state == ANSWER_YES && direct.state == ANSWER_YES) {
        return affirm(cluster, "writes", PHRASE("on primary %s", primary));
    }
    const bool blames_poolers =
        pooled.state != ANSWER_YES &&
        (pooled.state != ANSWER_UNKNOWN || direct.state == ANSWER_YES || direct.state == ANSWER_UNKNOWN);
    const struct route *worse = blames_poolers ? &pooled : &direct,
                       *other = blames_poolers ? &direct : &pooled;
    const char *aside = !other->exists || other->state != ANSWER_YES ? ""
                        : blames_poolers                             ? ", and the direct route works"
                                                                     : ", and the poolers work";
    return conclude(worse->state == ANSWER_NO && other->exists && other->state != ANSWER_NO ? ANSWER_PARTLY
                                                                                            : worse->state,
                    TEXT("%s (primary %s is up%s)", worse->why, primary, aside));
}

/* Could the controllers that this one does not reach have promoted a standby that it does not reach either? */
static bool may_be_cut_off(const json_t *cluster)
{
    bool misses_standby = false;
    JSON_EACH (problem, json_object_get(cluster, "problems")) {
        misses_standby |= (json_text_is(problem, "reason_code", REASON_STANDBY_DOWN) ||
                           json_text_is(problem, "reason_code", REASON_NODE_NOT_ANSWERING)) &&
                          !json_text_is(problem, "node", json_text_at(cluster, "primary"));
    }
    return misses_standby && find_problem(cluster, REASON_NO_QUORUM) != NULL;
}

static json_t *judge_writes(const json_t *cluster)
{
    const json_t *writes = json_object_get(cluster, "writes"),
                 *accepted = json_object_get(writes, "accepted");
    if (writes == NULL) {
        return conclude(ANSWER_UNKNOWN, "a controller of release 0.1.0 does not test that");
    }
    if (json_is_true(accepted)) {
        return judge_routes(cluster);
    }
    const char *since = json_text_at(writes, "since"), *time = strchr(since, 'T');
    const char *reason = TEXT("%s%s", json_text_at(writes, "reason"),
                              time == NULL ? "" : PHRASE(" (since %.10s %.8s UTC)", since, time + 1));
    if (json_is_true(json_object_get(writes, "open_sessions_commit"))) {
        return conclude(ANSWER_PARTLY, TEXT("%s; sessions that are already open may still commit", reason));
    }
    if (json_is_false(accepted) && may_be_cut_off(cluster)) {
        return conclude(
            ANSWER_UNKNOWN,
            TEXT("%s; the other hosts are down, or are cut off from this one and may have a new primary",
                 reason));
    }
    return conclude(json_is_false(accepted) ? ANSWER_NO : ANSWER_UNKNOWN, reason);
}

/* --- Failover and protection */

static json_t *judge_failover(const json_t *cluster)
{
    const json_t *readiness = json_object_get(cluster, "failover_ready");
    const struct problem obstacle = problem_decode(json_object_get(readiness, "problem"));
    const char *reason = json_text_at(readiness, "reason"),
               *why = *obstacle.message != '\0' ? obstacle.message : reason;
    if (strcmp(obstacle.code, "check_pending") == 0) {
        return conclude(ANSWER_UNKNOWN, why);
    }
    if (json_text_is(readiness, "state", "limited")) {
        return conclude(ANSWER_PARTLY, why);
    }
    if (!json_is_true(json_object_get(readiness, "ready"))) {
        return conclude(ANSWER_NO, why);
    }
    return affirm(cluster, "failover", reason);
}

/* Why some acknowledged commit could be lost in spite of the synchronous set, or NULL. */
static const char *find_leak(const json_t *cluster)
{
    static const char *const codes[] = {"standby_impersonated", "former_primary_unfenced",
                                        "standby_names_changed", "weak_durability"};
    const char *leak = NULL;
    for (size_t i = 0; leak == NULL && i < sizeof codes / sizeof codes[0]; i++) {
        leak = find_problem(cluster, codes[i]);
    }
    return leak;
}

static json_t *judge_protection(const json_t *cluster, const json_t *failover)
{
    const json_t *writes = json_object_get(cluster, "writes"),
                 *readiness = json_object_get(cluster, "failover_ready");
    const json_t *acks = json_object_get(writes != NULL ? writes : json_object_get(cluster, "rule"), "acks");
    if (!json_is_integer(acks)) {
        return conclude(json_is_false(json_object_get(writes, "accepted")) ? ANSWER_NO : ANSWER_UNKNOWN,
                        "pgregent sees no working primary");
    }
    const long long n = json_integer_value(acks);
    if (n == 0) {
        return conclude(ANSWER_NO, "commits are asynchronous and can be lost with the primary");
    }
    if (json_text_is(failover, "state",
                     "no")) { /* Without a state, as in release 0.2.0, a failover may be merely limited. */
        return conclude(ANSWER_NO,
                        PHRASE("a failed primary %s not be replaced (commits are still synchronous)",
                               json_object_get(readiness, "state") != NULL ? "would" : "might"));
    }
    const char *waits = PHRASE("each commit waits for %lld standby%s", n, n == 1 ? "" : "s"),
               *leak = find_leak(cluster);
    if (leak != NULL) {
        return conclude(ANSWER_PARTLY, leak);
    }
    if (json_text_is(cluster, "phase", "degraded")) {
        return conclude(ANSWER_PARTLY, PHRASE("%s, but not as specified", waits));
    }
    if (json_text_is(failover, "state", "unknown")) {
        return conclude(ANSWER_UNKNOWN, PHRASE("%s, but a failover has not been checked", waits));
    }
    return json_is_true(json_object_get(readiness, "ready"))
               ? conclude(ANSWER_YES, waits)
               : conclude(ANSWER_PARTLY, PHRASE("%s, but a failover may have problems", waits));
}

json_t *verdicts_judge(const json_t *cluster)
{
    json_t *failover = judge_failover(cluster);
    return json_pack("{s:o, s:o, s:o}", "writes", judge_writes(cluster), "protection",
                     judge_protection(cluster, failover), "failover", failover);
}
