#include "health/report.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/text.h"
#include "cluster/reasons.h"
#include "cluster/unverified.h"
#include "health/pace.h"

enum { SLOW_ANSWER_MS = 100 };

bool report_finds_fault(const struct observation *seen)
{
    return seen->verdict != VERDICT_UP || seen->obstacle != OBSTACLE_NONE || *seen->message != '\0' ||
           *seen->missing_data != '\0';
}

void report_turn(const struct watched *node, enum turn_kind kind, const struct turns *turns)
{
    const struct health *health = node->cluster->health;
    if (pace_is_calm(node->cluster)) {
        health->probed(health->data, &(struct turn){node->observation.cluster, node->observation.node, kind,
                                                    loop_ms(node) - turns->own_ms});
    }
}

/* An observation holds for two intervals and a timeout. So the others can do without every second one, if it is the same
 * and that leaves an interval to spare. */
static void tell(struct watched *node)
{
    const struct health *health = node->cluster->health;
    const struct settings *settings = &node->cluster->settings;
    node->was_repeat = !node->was_repeat && pace_is_resting(node->cluster) && node->kept != NULL &&
                       node->kept->wants_pulse && !node->kept->waiting &&
                       settings->probe_timeout_ms >= 2 * settings->probe_interval_ms;
    node->told_ms = loop_ms(node);
    node->observation.answer_age_ms =
        node->observation.answered ? clock_now_ms() - node->answered_clock_ms : 0;
    health->observed(health->data, &node->observation, node->was_repeat);
}

/* A fault that every candidate has too is no reason for a failover. */
static void compare_with_candidates(struct watched *node)
{
    const struct settings *settings = &node->cluster->settings;
    unsigned n_alive = 0, n_stalled = 0, n_better = 0;
    bool is_loss_common = false;
    for (const struct watched *other = node->cluster->nodes; other != NULL; other = other->next) {
        is_loss_common |= other != node && node->observation.obstacle == OBSTACLE_NETWORK &&
                          other->detector.lost[OBSTACLE_NETWORK].outage.lost_ms > settings->probe_timeout_ms;
    }
    for (const struct watched *other = node->cluster->nodes; other != NULL; other = other->next) {
        enum verdict verdict = other->observation.verdict;
        if (other != node && !other->dropped && other->may_lead &&
            (verdict == VERDICT_UP || verdict == VERDICT_SUSPECT)) {
            n_alive++;
            n_stalled += detector_is_stalled(&other->detector, settings);
            /* The way to a node on this host says nothing about its network. */
            n_better += other->kept != NULL && !(is_loss_common && other->is_local) &&
                        detector_does_better(&other->detector, &node->detector, settings);
        }
    }
    if (n_better == 0) {
        node->detector.unmatched_ms = loop_ms(node);
    }
    if (n_alive > 0 && n_stalled == n_alive) {
        node->detector.all_stalled_ms = loop_ms(node);
    }
}

/* Returns whether that is news. */
static bool judge_data(struct watched *node)
{
    struct observation *observation = &node->observation;
    char *missing = observation->missing_data;
    const bool lacked = *missing != '\0', was_pending = starts_with(missing, UNVERIFIED_PENDING);
    if (!detector_lacks_data(&node->detector, &node->cluster->settings, missing, TEXT_SIZE) &&
        observation->in_recovery) {
        (void)snprintf(missing, TEXT_SIZE, "%s", node->unverified);
    }
    const bool lacks = *missing != '\0', is_pending = starts_with(missing, UNVERIFIED_PENDING);
    if (!observation->in_recovery) {
        compare_with_candidates(node);
    }
    const bool is_faulty = lacks && !is_pending;
    if (is_faulty != (lacked && !was_pending)) {
        log_line(is_faulty ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO, "node.data",
                 "cluster=%s node=%s message=\"%s\" msg=\"%s %s\"", observation->cluster, observation->node,
                 missing, observation->node,
                 is_faulty ? "lacks data or cannot use it" : "can use its data again");
    }
    return lacks != lacked || is_pending != was_pending;
}

void report_judge(struct watched *node, bool answered)
{
    struct observation *observation = &node->observation;
    const struct settings *settings = &node->cluster->settings;
    uint64_t now = loop_ms(node);
    answered |= judge_data(node);
    const char *code = observation->reason_code;
    enum verdict verdict = detector_judge(&node->detector, settings, now, observation);
    if (verdict == VERDICT_UP && node->stopped_ms != 0) {
        verdict = VERDICT_SUSPECT;
        (void)snprintf(observation->reason_code, sizeof observation->reason_code, REASON_SERVER_STARTING);
        (void)snprintf(observation->message, sizeof observation->message, "it is being stopped");
    }
    if (verdict == VERDICT_DOWN && node->detector.waiting_ms[QUESTION_DATA] != 0) {
        detector_testing(&node->detector, &node->round, now); /* That wait says nothing about its disks. */
    }
    observation->starting_ms = node->detector.starting_ms == 0 ? 0 : now - node->detector.starting_ms;
    if (verdict != observation->verdict) {
        /* Most suspicions end within seconds, in one verdict or the other. */
        bool is_passing = (verdict == VERDICT_SUSPECT && observation->verdict != VERDICT_UNKNOWN) ||
                          (verdict == VERDICT_UP && observation->verdict == VERDICT_SUSPECT &&
                           observation->obstacle != OBSTACLE_NONE);
        log_line(
            is_passing              ? LOG_LEVEL_DEBUG
            : verdict == VERDICT_UP ? LOG_LEVEL_INFO
                                    : LOG_LEVEL_WARNING,
            "node.verdict",
            "cluster=%s node=%s verdict=%s reason_code=%s message=\"%s\" msg=\"this controller sees %s as %s\"",
            observation->cluster, observation->node, verdict_names[verdict], *code == '\0' ? "-" : code,
            observation->message, observation->node, verdict_names[verdict]);
        observation->verdict = verdict;
        pace_note_change(node->cluster);
        pace_raise_alert(node->cluster);
        answered = true;
    }
    if (report_finds_fault(observation) || node->worried ||
        detector_has_doubts(&node->detector, settings, now)) {
        node->cluster->doubted_ms = now;
    }
    /* A tick more than the interval: the answer to the question that is just being asked tells it as well. */
    if (answered || now - node->told_ms > settings->probe_interval_ms + CALM_TICK_MS) {
        tell(node);
    }
}

void report_if_slow(const struct watched *node, enum question question, uint64_t least_ms)
{
    static const char *const names[QUESTION_NR] = {"read", "login", "write", "data"};
    uint64_t asked_ms = node->detector.waiting_ms[question];
    uint64_t took_ms = asked_ms != 0 ? loop_ms(node) - asked_ms : 0;
    took_ms = took_ms > least_ms ? took_ms : least_ms;
    if (took_ms >= SLOW_ANSWER_MS) {
        log_debug("node.slow", "cluster=%s node=%s question=%s took_ms=%" PRIu64, node->observation.cluster,
                  node->observation.node, names[question], took_ms);
    }
}
