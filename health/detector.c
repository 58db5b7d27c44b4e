#include "base/mutant.h"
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
}

void detector_storage(struct detector *detector, bool is_standby, uint64_t flush_lsn, bool is_loaded,
                      uint64_t now_ms)
{
    if (detector->flush_lsn != 0 && flush_lsn > detector->flush_lsn) {
        detector->flushed_ms = now_ms;
    }
    if (is_loaded || detector->is_loaded) {
        detector->loaded_ms = now_ms;
    }
    detector->is_standby = is_standby;
    detector->flush_lsn = flush_lsn;
    detector->is_loaded = is_loaded;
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

/* A write waits, and no WAL has been flushed for storage_hung_after. Bulk I/O extends that time, up to a limit. */
static bool storage_hangs(const struct detector *detector, const struct settings *settings, uint64_t now_ms)
{
    uint64_t patience_ms = settings->storage_hung_after_ms, asked_ms = detector->waiting_ms[QUESTION_WRITE];
    uint64_t stalled_ms = now_ms - (detector->flushed_ms > asked_ms ? detector->flushed_ms : asked_ms);
    bool is_excused =
        detector->is_loaded || (detector->loaded_ms != 0 && now_ms - detector->loaded_ms < patience_ms);
    return asked_ms != 0 && stalled_ms >= patience_ms * (is_excused ? LOADED_STORAGE_FACTOR : 1);
}

enum verdict detector_judge(const struct detector *detector, const struct settings *settings, uint64_t now_ms,
                            char *ret_why, size_t size)
{
    const struct error *complaints = detector->complaints;
    uint64_t heard_ms = detector->alive_ms > detector->since_ms ? detector->alive_ms : detector->since_ms;
    uint64_t silent_ms = now_ms - heard_ms;
    bool reads = detector->connected && !waits(detector, QUESTION_READ, now_ms, settings->probe_timeout_ms);

    ret_why[0] = '\0';
    if (detector->refused && !detector->connected) {
        (void)snprintf(ret_why, size, "%s", complaints[QUESTION_LOGIN].message);
        return VERDICT_DOWN;
    }
    if (detector->starting_ms != 0) {
        (void)snprintf(ret_why, size, "%s", complaints[QUESTION_LOGIN].message);
        uint64_t refusing_ms = now_ms - detector->starting_ms;
        /* Its walsenders outlive all other sessions, so what the standbys hear must not keep it in place. */
        if (!detector->is_standby && is_shutting_down(detector) &&
            refusing_ms >= settings->crash_restart_grace_ms + SHUTDOWN_GRACE_MS) {
            return VERDICT_HUNG;
        }
        return refusing_ms >= settings->crash_restart_grace_ms ? VERDICT_DOWN : VERDICT_SUSPECT;
    }
    /* Over both connections, and each of them had some time: the login is asked for when
     * the reads have gone silent. */
    uint64_t fair_ms = settings->down_after_ms / 3;
    if (silent_ms >= settings->down_after_ms && waits(detector, QUESTION_LOGIN, now_ms, fair_ms) &&
        (!detector->connected || waits(detector, QUESTION_READ, now_ms, fair_ms))) {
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
        (void)snprintf(ret_why, size, "storage hangs: %s",
                       reads ? "the server answers queries but cannot flush WAL"
                             : "the server accepts connections but neither reads nor writes");
        return VERDICT_HUNG;
    }
    if (reads && !MUTANT("r12-old-session-suffices") &&
        waits(detector, QUESTION_LOGIN, now_ms, settings->postmaster_hung_after_ms)) {
        (void)snprintf(ret_why, size, "postmaster hangs: no login is answered");
        return VERDICT_HUNG;
    }
    if (!reads && detector->connected) {
        (void)snprintf(ret_why, size, "no answer for %" PRIu64 " ms", silent_ms);
        return VERDICT_SUSPECT;
    }
    if (detector->given_up || detector->refused) {
        (void)snprintf(ret_why, size, "%s", complaints[QUESTION_LOGIN].message);
        return VERDICT_SUSPECT;
    }
    if (waits(detector, QUESTION_WRITE, now_ms, settings->storage_hung_after_ms)) {
        (void)snprintf(ret_why, size, "storage is slow: a write has waited for %" PRIu64 " s",
                       (now_ms - detector->waiting_ms[QUESTION_WRITE]) / 1000);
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
