#include "health/pace.h"

#include <string.h>

#include "base/clock.h"

enum {
    ALERT_TICK_MS = 50,
    FIRST_TICK_MS = 10,   /* Standbys notice the end of a killed primary 2 to 8 ms after it. */
    FIRST_TICKS_MS = 150, /* On a busy host, whose processes all exit at once, they may take this long. */
    /* A probe costs a server 1 to 5 ms, which a recovery needs. For followers, and while a switchover stops the primary. */
    RELAXED_READ_EVERY_MS = 200,
    /* So many clusters get the full pace. More share it, or an overload would cause alerts that add to it. */
    FULL_ALERTS = 3,
    /* Only a login reveals a smart shutdown, and such a primary has to be replaced within 10 s. */
    PRIMARY_LOGIN_EVERY_MS = 4000,
    /* Each login to a server that is starting or stopping forks a process, which delays it. */
    REFUSED_LOGIN_EVERY_MS = 200,
    REST_AFTER_MS = 3000,
    OWN_EVERY_MS = 30000, /* While the other controllers' probes stand in. */
    OWN_AT_REST_EVERY_MS = 120000,
    WHOLE_READ_EVERY_MS = 10000, /* For what the pulse leaves out. */
};

bool pace_is_calm(const struct cluster *cluster)
{
    const uint64_t now = uv_now(cluster->health->loop);
    return now >= cluster->alert_until_ms && now - cluster->doubted_ms >= ALERT_MS;
}

bool pace_is_resting(const struct cluster *cluster)
{
    return pace_is_calm(cluster) && uv_now(cluster->health->loop) - cluster->changed_ms >= REST_AFTER_MS;
}

/* What changes on one node may show on another, in what its pulse leaves out. */
bool pace_allows_pulse(const struct watched *node, uint64_t now)
{
    const struct cluster *cluster = node->cluster;
    const bool is_test_late =
        node->writer != NULL && node->writer->waiting && now - node->writes.own_ms >= TURN_LEAD_MS;
    return pace_is_resting(cluster) && now - cluster->moved_ms >= 2 * cluster->settings.probe_interval_ms &&
           now - node->kept->whole_ms < WHOLE_READ_EVERY_MS && !is_test_late;
}

static uint64_t share_pace_ms(const struct health *health, uint64_t full_ms)
{
    return health->n_alerts > FULL_ALERTS ? full_ms * health->n_alerts / FULL_ALERTS : full_ms;
}

uint64_t pace_tick_ms(const struct cluster *cluster)
{
    uint64_t now = uv_now(cluster->health->loop);
    uint64_t left_ms = cluster->alert_until_ms > now ? cluster->alert_until_ms - now : 0;
    uint64_t calm_ms = cluster->settings.probe_interval_ms, n_alerts = cluster->health->n_alerts;
    if (left_ms > 0 && n_alerts > FULL_ALERTS) {
        uint64_t shared_ms = share_pace_ms(cluster->health, ALERT_TICK_MS);
        return shared_ms < calm_ms ? shared_ms : calm_ms;
    }
    return left_ms == 0 ? calm_ms : left_ms > ALERT_MS - FIRST_TICKS_MS ? FIRST_TICK_MS : ALERT_TICK_MS;
}

/* As pace_tick_ms(), but no more often than every @least_ms, unless detection.interval says so. */
static uint64_t slower_pace_ms(const struct cluster *cluster, uint64_t least_ms)
{
    const uint64_t pace = pace_tick_ms(cluster), calm_ms = cluster->settings.probe_interval_ms;
    least_ms = least_ms < calm_ms ? least_ms : calm_ms;
    return pace > least_ms ? pace : least_ms;
}

static bool expects_stop(const struct cluster *cluster)
{
    const struct watched *node = cluster->nodes;
    while (node != NULL && !node->is_stop_expected) {
        node = node->next;
    }
    return node != NULL;
}

/* A failover waits for the leader to learn that no standby hears from the primary any more. Nothing else is so urgent. */
uint64_t pace_read_ms(const struct watched *node)
{
    const bool is_relaxed = node->cluster->health->is_follower || expects_stop(node->cluster);
    const uint64_t least_ms = is_relaxed ? share_pace_ms(node->cluster->health, RELAXED_READ_EVERY_MS)
                              : node->observation.receiver_streaming ? FIRST_TICK_MS
                                                                     : ALERT_TICK_MS;
    return slower_pace_ms(node->cluster, least_ms);
}

/* A read is late, but the node has just answered something else. It is probably busy, and each login adds to that. The
 * next one can wait only if it may still take its whole timeout before the node would be called down. */
static bool is_only_slow(const struct watched *node, uint64_t now)
{
    const struct settings *settings = &node->cluster->settings;
    const struct detector *detector = &node->detector;
    return node->kept != NULL && !detector->refused && !detector->given_up &&
           now - detector->alive_ms < settings->probe_interval_ms / 2 &&
           settings->probe_interval_ms + settings->probe_timeout_ms <= settings->down_after_ms;
}

/* The name of its host led to the server of another node, and may lead to the right one any moment. */
static bool is_misled(const struct watched *node)
{
    struct stamp stamp;
    return stamp_parse(node->observation.stamp, &stamp) && stamp.epoch != 0 &&
           strcmp(stamp.node, node->observation.node) != 0;
}

static bool loses_logins_to_primary(const struct cluster *cluster)
{
    for (const struct watched *node = cluster->nodes; node != NULL; node = node->next) {
        if (!node->dropped && !node->observation.in_recovery && node->observation.verdict != VERDICT_DOWN &&
            detector_logins_lost_ms(&node->detector) != 0) {
            return true;
        }
    }
    return false;
}

/* While the kept connection gives no cause for worry. */
static uint64_t calm_login_ms(const struct watched *node, uint64_t now)
{
    const struct cluster *cluster = node->cluster;
    const struct settings *settings = &cluster->settings;
    uint64_t pace = node->observation.in_recovery ? UINT64_MAX : PRIMARY_LOGIN_EVERY_MS;
    if (detector_logins_lost_ms(&node->detector) != 0) {
        pace = settings->probe_interval_ms / 2;
    } else if (detector_loses_packets(&node->detector, settings, now) || loses_logins_to_primary(cluster)) {
        pace =
            2 *
            settings
                ->probe_interval_ms; /* Whether the standbys' logins fail as well decides about a failover. */
    }
    return pace < cluster->health->login_every_ms ? pace : cluster->health->login_every_ms;
}

static uint64_t login_pace_ms(const struct watched *node, uint64_t now)
{
    const struct cluster *cluster = node->cluster;
    /* A login that hangs is not repeated soon: each would hold a slot of the server
     * for as long as its lock lasts. */
    bool rejected = node->detector.complaints[QUESTION_LOGIN].code == ERR_REJECTED;
    uint64_t pace = slower_pace_ms(cluster, node->observation.verdict == VERDICT_DOWN ? ALERT_TICK_MS : 0);
    uint64_t login_pace = node->worried && !is_only_slow(node, now) ? pace
                          : rejected || is_misled(node)             ? cluster->settings.probe_interval_ms
                                                                    : calm_login_ms(node, now);
    if (strcmp(node->detector.complaints[QUESTION_LOGIN].sqlstate, "57P03") == 0 &&
        login_pace < REFUSED_LOGIN_EVERY_MS) {
        login_pace = REFUSED_LOGIN_EVERY_MS;
    }
    return login_pace;
}

static bool is_due(const struct watched *node, const struct turns *turns, bool takes_turn, uint64_t period_ms,
                   uint64_t now)
{
    const struct cluster *cluster = node->cluster;
    return turns_is_due(turns, takes_turn ? cluster->health->self_id : 0, period_ms,
                        pace_is_resting(cluster) ? OWN_AT_REST_EVERY_MS : OWN_EVERY_MS, now);
}

/* A login from the server's own host says nothing about the way there, so that controller takes no turn. */
bool pace_wants_login(const struct watched *node, uint64_t now)
{
    const uint64_t pace = login_pace_ms(node, now);
    const bool is_shared =
        node->observation.in_recovery ? pace_is_resting(node->cluster) : pace_is_calm(node->cluster);
    return is_shared && pace >= PRIMARY_LOGIN_EVERY_MS
               ? is_due(node, &node->logins, !node->is_local, pace, now)
               : now - node->logins.own_ms >= pace;
}

bool pace_wants_test(const struct watched *node, bool needs_own, uint64_t now)
{
    return !needs_own && node->writer != NULL && node->detector.is_tested && pace_is_calm(node->cluster)
               ? is_due(node, &node->writes, true, TEST_EVERY_MS, now)
               : now - node->writes.own_ms >= TEST_EVERY_MS;
}

/* A server that shuts down refuses a login only after the TLS handshake. Those of all controllers would take much of the
 * processor from a shutdown that clients wait for, and tell nothing new. */
bool pace_leaves_to_stop(const struct watched *node, uint64_t now)
{
    return node->is_stop_expected && node->stopped_ms != 0 &&
           now - node->stopped_ms < node->cluster->settings.down_after_ms / 3;
}

void pace_note_change(struct cluster *cluster)
{
    cluster->changed_ms = uv_now(cluster->health->loop);
}

void pace_raise_alert(struct cluster *cluster)
{
    struct health *health = cluster->health;
    bool was_calm = uv_now(health->loop) >= cluster->alert_until_ms;
    cluster->alert_until_ms = uv_now(health->loop) + ALERT_MS;
    if (was_calm) {
        health->due_clock_ms = clock_now_ms();
        (void)uv_timer_start(&health->timer, health->on_tick, 0, 0);
    }
}
