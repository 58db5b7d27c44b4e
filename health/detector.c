#include "base/mutant.h"
#include "cluster/reasons.h"
#include "health/detector.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    /* Most shutdowns end in this time after crash_restart_grace, and leave the standbys with all WAL. */
    SHUTDOWN_GRACE_MS = 2000,
    /* Under bulk I/O a write may wait this many times storage_hung_after. One fsync can wait for everything
     * that the checkpoint has queued, and SQL shows no progress meanwhile. */
    LOADED_STORAGE_FACTOR = 12,
    /* The same for a primary's data. Nothing shows whether such a disk makes progress, and the creation of a file can
     * wait for a whole commit of the file system's journal. */
    DATA_STORAGE_FACTOR = 3,
    /* A standby's missing directory may be back because replay has recreated it. Its agent tells within this time. */
    CURE_CONFIRMED_MS = 3500,
};

void detector_start(struct detector *detector, uint64_t now_ms)
{
    *detector = (struct detector){.since_ms = now_ms};
}

void detector_forgive(struct detector *detector, uint64_t now_ms)
{
    detector->since_ms = now_ms;
    detector->alive_ms = 0;
    detector->starting_ms = detector->starting_ms != 0 ? now_ms : 0;
    for (int i = 0; i < QUESTION_NR; i++) {
        detector->waiting_ms[i] = detector->waiting_ms[i] != 0 ? now_ms : 0;
    }
}

void detector_asked(struct detector *detector, enum question question, uint64_t now_ms)
{
    if (detector->waiting_ms[question] == 0) {
        detector->waiting_ms[question] = now_ms;
    }
}

static void drop_complaint(struct detector *detector, enum question question)
{
    detector->complaints[question].code = 0;
    detector->complaints[question].message[0] = '\0';
}

void detector_withdraw(struct detector *detector, enum question question)
{
    detector->waiting_ms[question] = 0;
    drop_complaint(detector, question);
}

void detector_connected(struct detector *detector, bool connected)
{
    detector->connected = connected;
    detector->waiting_ms[QUESTION_READ] = 0;
    if (connected) {
        return;
    }
    /* A restart may have cured it: it lacks data until it has shown otherwise, but is not replaced for the past. */
    detector->stalled_ms = 0;
    for (struct fault *fault = detector->faults; fault < detector->faults + QUESTION_NR; fault++) {
        if (fault->last_ms - fault->first_ms > FAULT_CONFIRMED_MS) {
            fault->first_ms = fault->last_ms - FAULT_CONFIRMED_MS;
        }
    }
}

/* @text: empty if the answer shows no fault. */
static void note_fault(struct fault *fault, const char *text, uint64_t now_ms)
{
    bool is_sound = *text == '\0';
    fault->first_ms = is_sound ? 0 : fault->first_ms != 0 ? fault->first_ms : now_ms;
    fault->last_ms = is_sound ? 0 : now_ms;
    (void)snprintf(fault->text, sizeof fault->text, "%s", text);
}

void detector_testing(struct detector *detector, const struct storage_round *round, uint64_t now_ms)
{
    detector->waiting_ms[QUESTION_DATA] = now_ms;
    (void)memcpy(detector->tested_place, round->place, PLACE_SIZE);
}

void detector_tested(struct detector *detector, const struct storage_round *round,
                     enum storage_outcome outcome, uint64_t now_ms)
{
    detector->waiting_ms[QUESTION_DATA] = 0;
    detector->is_tested |= outcome != STORAGE_CONTINUES;
    if (outcome != STORAGE_JUDGED) {
        return;
    }
    struct fault *fault = &detector->faults[QUESTION_DATA];
    bool seems_cured = round->fault[0] == '\0' && fault->last_ms - fault->first_ms >= FAULT_CONFIRMED_MS;
    detector->cured_ms = !seems_cured ? 0 : detector->cured_ms != 0 ? detector->cured_ms : now_ms;
    if (!seems_cured || !detector->is_standby || now_ms - detector->cured_ms >= CURE_CONFIRMED_MS) {
        note_fault(fault, round->fault, now_ms);
    }
    detector->stalled_ms = round->stalled_ms;
    (void)memcpy(detector->stalled_place, round->place, PLACE_SIZE);
}

bool detector_wants_retest(const struct detector *detector)
{
    const struct fault *fault = &detector->faults[QUESTION_DATA];
    return fault->first_ms != 0 && fault->last_ms - fault->first_ms < FAULT_CONFIRMED_MS;
}

static void note_load(struct load *load, bool is_present, uint64_t now_ms)
{
    load->seen_ms = is_present || load->is_present ? now_ms : load->seen_ms;
    load->is_present = is_present;
}

void detector_storage(struct detector *detector, bool is_standby, uint64_t flush_lsn, bool is_loaded,
                      uint64_t now_ms)
{
    if (detector->flush_lsn != 0 && flush_lsn > detector->flush_lsn) {
        detector->flushed_ms = now_ms;
    }
    note_load(&detector->bulk_io, is_loaded, now_ms);
    detector->is_standby = is_standby;
    detector->flush_lsn = flush_lsn;
}

void detector_disks(struct detector *detector, bool is_wal_busy, bool is_data_busy, uint64_t now_ms)
{
    note_load(&detector->wal_busy, is_wal_busy, now_ms);
    note_load(&detector->data_busy, is_data_busy, now_ms);
}

/* A login that came to nothing in its time is no answer: the next one goes on waiting. */
static bool is_silence(enum question question, const struct error *err, bool heard)
{
    return question == QUESTION_LOGIN && err != NULL &&
           (err->code == ERR_UNREACHABLE || (err->code == ERR_TIMEOUT && !heard));
}

void detector_answered(struct detector *detector, enum question question, const struct error *err, bool heard,
                       uint64_t now_ms)
{
    bool is_login = question == QUESTION_LOGIN;
    bool silence = is_silence(question, err, heard);
    bool starting =
        is_login && err != NULL && (err->code == ERR_CLOSED || strcmp(err->sqlstate, "57P03") == 0);
    bool alive = err == NULL || err->code == ERR_REJECTED || (is_login && err->code == ERR_TIMEOUT && heard);
    if (is_login) {
        detector->given_up = silence;
        detector->refused = err != NULL && err->code == ERR_NOT_LISTENING;
        detector->was_serving = err == NULL || (detector->was_serving && (starting || alive));
    }
    if (!silence) {
        detector->waiting_ms[question] = 0;
    }
    if (starting && detector->starting_ms == 0) {
        detector->starting_ms = now_ms;
    } else if (!starting && (is_login || err == NULL)) {
        detector->starting_ms = 0;
    }
    if (alive) {
        detector->alive_ms = now_ms;
    }
    if (is_login && err == NULL) {
        detector->logged_in_ms = now_ms;
    }
    if (question != QUESTION_WRITE && !starting && (err == NULL || err->code == ERR_REJECTED)) {
        char text[TEXT_SIZE] = "";
        if (error_means_broken(err)) {
            (void)snprintf(text, sizeof text, "%s fail: %.230s", is_login ? "logins" : "queries",
                           err->message);
        }
        note_fault(&detector->faults[question], text, now_ms);
    }
    /* A read or a write whose connection ended says nothing by itself; the login after it does. */
    if (err != NULL && (is_login || alive)) {
        detector->complaints[question] = *err;
    } else {
        drop_complaint(detector, question);
    }
}

static bool waits(const struct detector *detector, enum question question, uint64_t now_ms, uint64_t least_ms)
{
    uint64_t since_ms = detector->waiting_ms[question];
    return since_ms != 0 && now_ms - since_ms >= least_ms;
}

/* Starting up and shutting down share one SQLSTATE. Where the message is translated, a server that refuses
 * logins without having stopped listening is taken to be shutting down. */
static bool is_shutting_down(const struct detector *detector)
{
    const struct error *login = &detector->complaints[QUESTION_LOGIN];
    bool is_english = strstr(login->message, "the database system is") != NULL;
    return strcmp(login->sqlstate, "57P03") == 0 &&
           (is_english ? strstr(login->message, "shutting down") != NULL : detector->was_serving);
}

static bool excuses(const struct load *load, const struct settings *settings, uint64_t now_ms)
{
    return load->is_present ||
           (load->seen_ms != 0 && now_ms < load->seen_ms + settings->storage_hung_after_ms);
}

/* A write waits, and no WAL has been flushed for storage_hung_after. Bulk I/O extends that time, up to a limit. */
static bool storage_hangs(const struct detector *detector, const struct settings *settings, uint64_t now_ms)
{
    uint64_t patience_ms = settings->storage_hung_after_ms, asked_ms = detector->waiting_ms[QUESTION_WRITE];
    uint64_t since_ms = detector->flushed_ms > asked_ms ? detector->flushed_ms : asked_ms;
    uint64_t stalled_ms =
        now_ms - (detector->all_stalled_ms > since_ms ? detector->all_stalled_ms : since_ms);
    bool is_excused =
        excuses(&detector->bulk_io, settings, now_ms) || excuses(&detector->wal_busy, settings, now_ms);
    return asked_ms != 0 && stalled_ms >= patience_ms * (is_excused ? LOADED_STORAGE_FACTOR : 1);
}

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
    uint64_t factor = is_excused ? LOADED_STORAGE_FACTOR : detector->is_standby ? 1 : DATA_STORAGE_FACTOR;
    uint64_t patience_ms = factor * settings->storage_hung_after_ms;
    const char *place = test_waited_ms(detector) >= patience_ms ? detector->tested_place
                        : detector->stalled_ms >= patience_ms   ? detector->stalled_place
                                                                : NULL;
    if (place != NULL) {
        (void)snprintf(ret_why, size, "%s does not respond", place);
    }
    return place != NULL;
}

/* The test of the data comes first, because it names the place. */
static bool has_fault(const struct detector *detector, uint64_t least_ms, char *ret_why, size_t size)
{
    for (int i = QUESTION_NR - 1; i >= 0; i--) {
        const struct fault *fault = &detector->faults[i];
        if (fault->first_ms != 0 && fault->last_ms - fault->first_ms >= least_ms) {
            (void)snprintf(ret_why, size, "%s", fault->text);
            return true;
        }
    }
    return false;
}

bool detector_lacks_data(const struct detector *detector, const struct settings *settings, char *ret_why,
                         size_t size)
{
    ret_why[0] = '\0';
    return has_fault(detector, FAULT_CONFIRMED_MS, ret_why, size) ||
           data_hangs(detector, settings, ret_why, size);
}

bool detector_does_better(const struct detector *other, const struct detector *detector,
                          const struct settings *settings)
{
    char ignored[TEXT_SIZE];
    uint64_t refusing_ms = detector->faults[QUESTION_LOGIN].first_ms;
    bool admits = refusing_ms == 0 ||
                  (other->logged_in_ms > refusing_ms && other->complaints[QUESTION_LOGIN].code == 0);
    /* A load excuses a test that waits, but does not show that the disk works. */
    bool responds = test_waited_ms(other) < settings->storage_hung_after_ms &&
                    other->stalled_ms < settings->storage_hung_after_ms;
    return other->is_tested && admits && responds && !has_fault(other, 0, ignored, sizeof ignored);
}

static bool is_broken_primary(const struct detector *detector, const struct settings *settings,
                              uint64_t now_ms, char *ret_why, size_t size)
{
    char why[TEXT_SIZE];
    if (detector->is_standby || now_ms - detector->unmatched_ms < settings->storage_hung_after_ms) {
        return false;
    }
    if (data_hangs(detector, settings, why, sizeof why)) {
        (void)snprintf(ret_why, size, "storage hangs: %.200s", why);
        return true;
    }
    return has_fault(detector, settings->storage_hung_after_ms, ret_why, size);
}

enum verdict detector_judge(const struct detector *detector, const struct settings *settings, uint64_t now_ms,
                            const char **ret_code, char *ret_why, size_t size)
{
    const struct error *complaints = detector->complaints;
    uint64_t heard_ms = detector->alive_ms > detector->since_ms ? detector->alive_ms : detector->since_ms;
    uint64_t silent_ms = now_ms - heard_ms;
    bool reads = detector->connected && !waits(detector, QUESTION_READ, now_ms, settings->probe_timeout_ms);

    ret_why[0] = '\0';
    *ret_code = "";
    if (detector->refused && !detector->connected) {
        *ret_code = REASON_CONNECTION_REFUSED;
        (void)snprintf(ret_why, size, "%s", complaints[QUESTION_LOGIN].message);
        return VERDICT_DOWN;
    }
    if (detector->starting_ms != 0) {
        (void)snprintf(ret_why, size, "%s", complaints[QUESTION_LOGIN].message);
        uint64_t refusing_ms = now_ms - detector->starting_ms;
        /* Its walsenders outlive all other sessions, so what the standbys hear must not keep it in place. */
        if (!detector->is_standby && is_shutting_down(detector) &&
            refusing_ms >= settings->crash_restart_grace_ms + SHUTDOWN_GRACE_MS) {
            *ret_code = REASON_SHUTDOWN_HUNG;
            return VERDICT_HUNG;
        }
        *ret_code = REASON_SERVER_STARTING;
        return refusing_ms >= settings->crash_restart_grace_ms ? VERDICT_DOWN : VERDICT_SUSPECT;
    }
    /* Over both connections, and each of them had some time: the login is asked for when
     * the reads have gone silent. */
    uint64_t fair_ms = settings->down_after_ms / 3;
    if (silent_ms >= settings->down_after_ms && waits(detector, QUESTION_LOGIN, now_ms, fair_ms) &&
        (!detector->connected || waits(detector, QUESTION_READ, now_ms, fair_ms))) {
        *ret_code = REASON_NO_ANSWER;
        (void)snprintf(ret_why, size, "no answer for %" PRIu64 " ms", silent_ms);
        return VERDICT_DOWN;
    }
    if (detector->alive_ms == 0) {
        (void)snprintf(ret_why, size, "%s", complaints[QUESTION_LOGIN].message);
        return VERDICT_UNKNOWN;
    }
    /* With some file systems reads hang, too. Then it says no more than that somebody wants to log in. */
    if ((reads || silent_ms < settings->down_after_ms) && !MUTANT("r12-reads-suffice") &&
        storage_hangs(detector, settings, now_ms)) {
        *ret_code = REASON_STORAGE_FAILED;
        (void)snprintf(ret_why, size, "storage hangs: %s",
                       reads ? "the server answers queries but cannot flush WAL"
                             : "the server accepts connections but neither reads nor writes");
        return VERDICT_HUNG;
    }
    if (silent_ms < settings->down_after_ms && is_broken_primary(detector, settings, now_ms, ret_why, size)) {
        *ret_code = REASON_STORAGE_FAILED;
        return VERDICT_HUNG;
    }
    if (reads && !MUTANT("r12-old-session-suffices") &&
        waits(detector, QUESTION_LOGIN, now_ms, settings->postmaster_hung_after_ms)) {
        *ret_code = REASON_POSTMASTER_HUNG;
        (void)snprintf(ret_why, size, "postmaster hangs: no login is answered");
        return VERDICT_HUNG;
    }
    if (!reads && detector->connected) {
        *ret_code = REASON_NO_ANSWER;
        (void)snprintf(ret_why, size, "no answer for %" PRIu64 " ms", silent_ms);
        return VERDICT_SUSPECT;
    }
    if (detector->given_up || detector->refused) {
        *ret_code = detector->refused ? REASON_CONNECTION_REFUSED : REASON_NO_ANSWER;
        (void)snprintf(ret_why, size, "%s", complaints[QUESTION_LOGIN].message);
        return VERDICT_SUSPECT;
    }
    if (waits(detector, QUESTION_WRITE, now_ms, settings->storage_hung_after_ms)) {
        (void)snprintf(ret_why, size, "storage is slow: a write has waited for %" PRIu64 " s",
                       (now_ms - detector->waiting_ms[QUESTION_WRITE]) / 1000);
        return VERDICT_UP;
    }
    if (test_waited_ms(detector) >= settings->storage_hung_after_ms) {
        (void)snprintf(ret_why, size, "storage is slow: a test of %s has waited for %" PRIu64 " s",
                       detector->tested_place, test_waited_ms(detector) / 1000);
        return VERDICT_UP;
    }
    for (int i = 0; i < QUESTION_NR; i++) {
        if (complaints[i].message[0] != '\0') {
            (void)snprintf(ret_why, size, "%s", complaints[i].message);
            break;
        }
    }
    return VERDICT_UP;
}
