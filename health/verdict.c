/* What follows from all that the detector has noted (detector.h). Pure, like the detector. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mutant.h"
#include "cluster/reasons.h"
#include "cluster/waits.h"
#include "health/detector.h"

enum {
    /* Most shutdowns end in this time after crash_restart_grace, and leave the standbys with all WAL. */
    SHUTDOWN_GRACE_MS = 2000,
    /* A primary's data may wait this many times storage_hung_after. Nothing shows whether such a disk makes progress, and
     * the creation of a file can wait for a whole commit of the file system's journal. */
    DATA_STORAGE_FACTOR = 3,
};

/* One verdict in the making. */
struct inquiry {
    const struct detector *detector;
    const struct settings *settings;
    uint64_t now_ms, silent_ms;
    bool reads; /* The kept connection is answered. */
    struct observation *seen;
};

/* An obstacle, and whether the node is hung for it. */
struct hindrance {
    uint64_t lasted_ms;
    enum obstacle_kind kind;
    bool is_over_limit;
    const char *code, *text, *detail;
};

static uint64_t later(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* For how long @question has gone unanswered, counted from @earliest_ms at most. */
static uint64_t waited_ms(const struct inquiry *in, enum question question, uint64_t earliest_ms)
{
    const uint64_t since_ms = in->detector->waiting_ms[question];
    return since_ms != 0 ? in->now_ms - later(since_ms, earliest_ms) : 0;
}

static bool excuses(const struct load *load, const struct settings *settings, uint64_t now_ms)
{
    return load->is_present ||
           (load->seen_ms != 0 && now_ms < load->seen_ms + settings->storage_hung_after_ms);
}

/* --- The data, of any node */

/* For how long the test of its data has waited while the server gave other signs of life. */
static uint64_t test_waited_ms(const struct detector *detector)
{
    uint64_t asked_ms = detector->waiting_ms[QUESTION_DATA];
    return asked_ms != 0 && detector->alive_ms > asked_ms ? detector->alive_ms - asked_ms : 0;
}

bool detector_is_stalled(const struct detector *detector, const struct settings *settings)
{
    return test_waited_ms(detector) >= settings->storage_hung_after_ms / 2;
}

/* A standby gets less time, so that a hang of shared storage is known there before the primary is given up. */
static bool data_hangs(const struct detector *detector, const struct settings *settings, char *ret_why,
                       size_t size)
{
    bool is_excused = excuses(&detector->bulk_io, settings, detector->alive_ms) ||
                      excuses(&detector->data_busy, settings, detector->alive_ms);
    uint64_t factor = is_excused ? WAIT_LOADED_FACTOR : detector->is_standby ? 1 : DATA_STORAGE_FACTOR;
    uint64_t patience_ms = factor * settings->storage_hung_after_ms;
    const char *place = test_waited_ms(detector) >= patience_ms ? detector->tested_place
                        : detector->stalled_ms >= patience_ms   ? detector->stalled_place
                                                                : NULL;
    if (place != NULL) {
        (void)snprintf(ret_why, size, "%s does not respond", place);
    }
    return place != NULL;
}

static bool has_lasted(const struct fault *fault, uint64_t least_ms)
{
    return fault->first_ms != 0 && fault->last_ms - fault->first_ms >= least_ms;
}

/* The test of the data comes first, because it names the place. NULL: none has lasted for @least_ms. */
static const struct fault *find_fault(const struct detector *detector, uint64_t least_ms)
{
    for (int i = QUESTION_NR - 1; i >= 0; i--) {
        if (has_lasted(&detector->faults[i], least_ms)) {
            return &detector->faults[i];
        }
    }
    return NULL;
}

bool detector_lacks_data(const struct detector *detector, const struct settings *settings, char *ret_why,
                         size_t size)
{
    const struct fault *fault = find_fault(detector, FAULT_CONFIRMED_MS);
    (void)snprintf(ret_why, size, "%s", fault != NULL ? fault->text : "");
    return fault != NULL || data_hangs(detector, settings, ret_why, size);
}

/* One login that is lost is no obstacle. */
static bool loses_logins(const struct detector *detector, const struct settings *settings,
                         enum obstacle_kind kind)
{
    return detector->lost[kind].is_lasting ||
           detector->lost[kind].outage.lost_ms > 3 * settings->probe_timeout_ms / 2;
}

bool detector_does_better(const struct detector *other, const struct detector *detector,
                          const struct settings *settings)
{
    const uint64_t lost_ms = detector_logins_lost_ms(detector);
    bool admits = other->logged_in_ms > lost_ms && other->complaints[QUESTION_LOGIN].code != ERR_REJECTED;
    for (enum obstacle_kind kind = OBSTACLE_NETWORK; kind <= OBSTACLE_SERVER; kind++) {
        admits &= !loses_logins(other, settings, kind);
    }
    /* A load excuses a test that waits, but does not show that the disk works. */
    bool responds = test_waited_ms(other) < settings->storage_hung_after_ms &&
                    other->stalled_ms < settings->storage_hung_after_ms;
    return other->is_tested && (lost_ms == 0 || admits) && responds && find_fault(other, 0) == NULL;
}

/* --- Obstacles. Each function looks at one part of the question, and returns whether the node is hung. */

static bool enter(const struct inquiry *in, struct hindrance finding)
{
    struct observation *seen = in->seen;
    if (finding.is_over_limit || seen->obstacle == OBSTACLE_NONE) {
        seen->obstacle = finding.kind;
        seen->obstacle_ms = finding.lasted_ms;
        (void)snprintf(seen->reason_code, sizeof seen->reason_code, "%s",
                       finding.is_over_limit ? finding.code : "");
        (void)snprintf(seen->message, sizeof seen->message, "%s%s", finding.text,
                       finding.detail != NULL ? finding.detail : "");
    }
    return finding.is_over_limit;
}

/* Is it a primary that another node has outdone for @least_ms? */
static bool is_outdone(const struct inquiry *in, uint64_t least_ms)
{
    return !in->detector->is_standby && in->silent_ms < in->settings->down_after_ms &&
           in->now_ms - in->detector->unmatched_ms >= least_ms;
}

static bool weigh_logins(const struct inquiry *in, enum obstacle_kind kind)
{
    static const struct hindrance wordings[] = {
        [OBSTACLE_NETWORK] = {.code = REASON_NETWORK_FAILS, .text = "its network loses or delays packets"},
        [OBSTACLE_ERRORS] = {.code = REASON_LOGINS_FAIL, .text = "logins fail: "},
        [OBSTACLE_SERVER] = {.code = REASON_POSTMASTER_HUNG,
                             .text = "postmaster hangs: no login is answered"},
    };
    const struct detector *detector = in->detector;
    const struct lost_logins *lost = &detector->lost[kind];
    const uint64_t limit_ms = detector_login_limit_ms(detector, in->settings, kind);
    struct hindrance finding = wordings[kind];
    finding.kind = kind;
    finding.lasted_ms = lost->outage.since_ms != 0 ? in->now_ms - lost->outage.since_ms : limit_ms;
    finding.is_over_limit = lost->outage.lost_ms >= limit_ms && is_outdone(in, limit_ms);
    if (kind == OBSTACLE_SERVER) { /* A standby is hung for this too: no command can reach it. */
        finding.is_over_limit |= in->reads && waited_ms(in, QUESTION_LOGIN, 0) >= limit_ms;
        finding.is_over_limit &= !MUTANT("r12-old-session-suffices");
    } else if (kind == OBSTACLE_ERRORS) {
        finding.detail = lost->text;
        finding.code =
            has_lasted(&detector->faults[QUESTION_LOGIN], 0) ? REASON_STORAGE_FAILED : finding.code;
    }
    return (finding.is_over_limit || loses_logins(detector, in->settings, kind)) && enter(in, finding);
}

static uint64_t find_load_factor(const struct inquiry *in, const struct load *disk)
{
    return excuses(&in->detector->bulk_io, in->settings, in->now_ms) ||
                   excuses(disk, in->settings, in->now_ms)
               ? WAIT_LOADED_FACTOR
               : 1;
}

static bool weigh_write(const struct inquiry *in)
{
    const struct detector *detector = in->detector;
    const uint64_t lasted_ms = waited_ms(in, QUESTION_WRITE, detector->flushed_ms);
    /* With some file systems reads hang, too. Then it says no more than that somebody wants to log in. */
    if (lasted_ms < wait_storage_notice_ms(in->settings) || MUTANT("r12-reads-suffice") ||
        (!in->reads && in->silent_ms >= in->settings->down_after_ms)) {
        return false;
    }
    const bool is_hung =
        waited_ms(in, QUESTION_WRITE, later(detector->flushed_ms, detector->all_stalled_ms)) >=
        in->settings->storage_hung_after_ms * find_load_factor(in, &detector->wal_busy);
    return enter(in, (struct hindrance){lasted_ms, OBSTACLE_WAL, is_hung, REASON_STORAGE_FAILED,
                                        is_hung ? "storage hangs: " : "storage is slow or hangs: ",
                                        in->reads
                                            ? "the server answers queries but cannot flush WAL"
                                            : "the server accepts connections but neither reads nor writes"});
}

static bool weigh_data(const struct inquiry *in)
{
    const struct detector *detector = in->detector;
    const uint64_t limit_ms = in->settings->storage_hung_after_ms;
    const uint64_t lasted_ms = later(test_waited_ms(detector), detector->stalled_ms);
    const struct fault *fault = find_fault(detector, limit_ms);
    char why[TEXT_SIZE];
    if (is_outdone(in, limit_ms) && data_hangs(detector, in->settings, why, sizeof why)) {
        return enter(in, (struct hindrance){lasted_ms, OBSTACLE_DATA, true, REASON_STORAGE_FAILED,
                                            "storage hangs: ", why});
    }
    if (is_outdone(in, limit_ms) && fault != NULL) {
        return enter(in, (struct hindrance){in->now_ms - fault->first_ms, OBSTACLE_DATA, true,
                                            REASON_STORAGE_FAILED, fault->text, NULL});
    }
    return lasted_ms >= limit_ms &&
           enter(in, (struct hindrance){.kind = OBSTACLE_DATA,
                                        .lasted_ms = lasted_ms,
                                        .text = "storage is slow or hangs: a test waits for ",
                                        .detail = detector->stalled_ms >= limit_ms ? detector->stalled_place
                                                                                   : detector->tested_place});
}

/* A server that is only busy ends the read by its statement_timeout. */
static bool weigh_read(const struct inquiry *in)
{
    const uint64_t lasted_ms = waited_ms(in, QUESTION_READ, in->detector->present_ms);
    const uint64_t limit_ms =
        in->settings->postmaster_hung_after_ms * find_load_factor(in, &in->detector->data_busy);
    return lasted_ms >= wait_silence_ms(in->settings) &&
           enter(in, (struct hindrance){lasted_ms, OBSTACLE_SERVER,
                                        lasted_ms >= limit_ms && is_outdone(in, limit_ms), REASON_NO_ANSWER,
                                        "the server accepts connections but answers no query", NULL});
}

/* A network that fails makes everything else wait, so a wait counts then only while reads get through. */
static bool is_hung(const struct inquiry *in)
{
    if (weigh_logins(in, OBSTACLE_NETWORK)) {
        return true;
    }
    if (in->seen->obstacle == OBSTACLE_NETWORK && !in->reads) {
        return false;
    }
    return weigh_write(in) || weigh_data(in) || weigh_logins(in, OBSTACLE_ERRORS) ||
           weigh_logins(in, OBSTACLE_SERVER) || weigh_read(in);
}

/* --- The verdict */

/* Starting up and shutting down share one SQLSTATE. Where the message is translated, a server that refuses
 * logins without having stopped listening is taken to be shutting down. */
static bool is_shutting_down(const struct detector *detector)
{
    const struct error *login = &detector->complaints[QUESTION_LOGIN];
    bool is_english = strstr(login->message, "the database system is") != NULL;
    return strcmp(login->sqlstate, "57P03") == 0 &&
           (is_english ? strstr(login->message, "shutting down") != NULL : detector->was_serving);
}

/* @message: NULL for the length of the silence. That of an obstacle says more, and stays. */
static enum verdict conclude(const struct inquiry *in, enum verdict verdict, const char *code,
                             const char *message)
{
    struct observation *seen = in->seen;
    (void)memccpy(seen->reason_code, code, '\0', sizeof seen->reason_code);
    if (*seen->message == '\0' && message == NULL) {
        (void)snprintf(seen->message, sizeof seen->message, "no answer for %" PRIu64 " ms", in->silent_ms);
    } else if (*seen->message == '\0' && *message != '\0') {
        (void)snprintf(seen->message, sizeof seen->message, "%.*s", TEXT_SIZE - 1, message);
    }
    return verdict;
}

/* VERDICT_UP: it is there. */
static enum verdict judge_presence(const struct inquiry *in)
{
    const struct detector *detector = in->detector;
    const struct settings *settings = in->settings;
    const char *refusal = detector->complaints[QUESTION_LOGIN].message;
    if (detector->refused && !detector->connected) {
        return conclude(in, VERDICT_DOWN, REASON_CONNECTION_REFUSED, refusal);
    }
    if (detector->starting_ms != 0) {
        const uint64_t refusing_ms = in->now_ms - detector->starting_ms;
        /* Its walsenders outlive all other sessions, so what the standbys hear must not keep it in place. */
        if (!detector->is_standby && is_shutting_down(detector) &&
            refusing_ms >= settings->crash_restart_grace_ms + SHUTDOWN_GRACE_MS) {
            return conclude(in, VERDICT_HUNG, REASON_SHUTDOWN_HUNG, refusal);
        }
        return conclude(in, refusing_ms >= settings->crash_restart_grace_ms ? VERDICT_DOWN : VERDICT_SUSPECT,
                        REASON_SERVER_STARTING, refusal);
    }
    /* Over both connections, and each of them had some time: the login is asked for when the reads have gone silent. */
    const uint64_t fair_ms = settings->down_after_ms / 3;
    if (in->silent_ms >= settings->down_after_ms && waited_ms(in, QUESTION_LOGIN, 0) >= fair_ms &&
        (!detector->connected || waited_ms(in, QUESTION_READ, 0) >= fair_ms)) {
        in->seen->obstacle =
            detector_loses_packets(detector, settings, in->now_ms) ? OBSTACLE_NETWORK : OBSTACLE_SERVER;
        in->seen->obstacle_ms = in->silent_ms;
        return conclude(in, VERDICT_DOWN, REASON_NO_ANSWER, NULL);
    }
    return detector->alive_ms == 0 ? conclude(in, VERDICT_UNKNOWN, "", refusal) : VERDICT_UP;
}

static enum verdict judge_service(const struct inquiry *in)
{
    const struct detector *detector = in->detector;
    const struct error *complaint = detector->complaints;
    if (is_hung(in)) {
        return VERDICT_HUNG;
    }
    if (!in->reads && detector->connected) {
        return conclude(in, VERDICT_SUSPECT, REASON_NO_ANSWER, NULL);
    }
    if (detector->given_up || detector->refused) {
        return conclude(in, VERDICT_SUSPECT, detector->refused ? REASON_CONNECTION_REFUSED : REASON_NO_ANSWER,
                        detector->complaints[QUESTION_LOGIN].message);
    }
    if (waited_ms(in, QUESTION_WRITE, 0) >= in->settings->storage_hung_after_ms) {
        return conclude(in, VERDICT_UP, "", "storage is slow: a write waits while other WAL is flushed");
    }
    while (complaint < detector->complaints + QUESTION_NR - 1 && *complaint->message == '\0') {
        complaint++;
    }
    return conclude(in, VERDICT_UP, "", complaint->message);
}

enum verdict detector_judge(const struct detector *detector, const struct settings *settings, uint64_t now_ms,
                            struct observation *ret_seen)
{
    struct inquiry in = {.detector = detector,
                         .settings = settings,
                         .now_ms = now_ms,
                         .silent_ms = now_ms - later(detector->alive_ms, detector->since_ms),
                         .seen = ret_seen};
    in.reads = detector->connected && waited_ms(&in, QUESTION_READ, 0) < settings->probe_timeout_ms;
    *ret_seen->message = '\0';
    ret_seen->obstacle = OBSTACLE_NONE;
    ret_seen->obstacle_ms = 0;
    enum verdict verdict = judge_presence(&in);
    if (verdict == VERDICT_UP) {
        verdict = judge_service(&in);
    } else if (detector->lost[OBSTACLE_NETWORK]
                   .is_lasting) { /* That concerns its host, also while the server is down. */
        ret_seen->obstacle = OBSTACLE_NETWORK;
        ret_seen->obstacle_ms = now_ms - detector->lost[OBSTACLE_NETWORK].outage.since_ms;
    }
    ret_seen->is_failing =
        ret_seen->obstacle <= OBSTACLE_SERVER && detector->lost[ret_seen->obstacle].is_lasting;
    return verdict;
}
