#include "health/detector.h"

#include <stdio.h>
#include <string.h>

#include "cluster/waits.h"

enum {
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
    detector->login_asked_ms = detector->login_ended_ms = now_ms;
    detector->unread_ms = detector->unread_ms != 0 ? now_ms : 0;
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
    if (question == QUESTION_LOGIN) {
        detector->login_asked_ms = now_ms;
    } else if (question == QUESTION_READ && detector->unread_ms == 0) {
        detector->unread_ms = now_ms;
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
    detector->stalled_ms = detector->unread_ms = 0;
    detector->lost[OBSTACLE_ERRORS].outage.lost_ms = detector->lost[OBSTACLE_SERVER].outage.lost_ms = 0;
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

void detector_lost_packets(struct detector *detector, uint64_t now_ms)
{
    detector->loss_ms = now_ms;
}

bool detector_loses_packets(const struct detector *detector, const struct settings *settings, uint64_t now_ms)
{
    /* The sender repeats a packet ever more seldom, so a loss explains a read for as long as that waits. */
    const bool is_read_lost = detector->unread_ms != 0 && detector->loss_ms > detector->unread_ms;
    return is_read_lost ||
           (detector->loss_ms != 0 && now_ms - detector->loss_ms <= wait_silence_ms(settings));
}

uint64_t detector_logins_lost_ms(const struct detector *detector)
{
    uint64_t first_ms = 0;
    for (enum obstacle_kind kind = OBSTACLE_NETWORK; kind <= OBSTACLE_SERVER; kind++) {
        const uint64_t since_ms = detector->lost[kind].outage.since_ms;
        first_ms = since_ms != 0 && (first_ms == 0 || since_ms < first_ms) ? since_ms : first_ms;
    }
    return first_ms;
}

bool detector_has_doubts(const struct detector *detector, const struct settings *settings, uint64_t now_ms)
{
    return detector->faults[QUESTION_DATA].first_ms != 0 || detector->stalled_ms != 0 ||
           detector_logins_lost_ms(detector) != 0 || detector_loses_packets(detector, settings, now_ms);
}

uint64_t detector_login_limit_ms(const struct detector *detector, const struct settings *settings,
                                 enum obstacle_kind obstacle)
{
    if (obstacle == OBSTACLE_NETWORK) { /* A base backup can saturate a link. */
        return wait_network_ms(settings) * (detector->bulk_io.is_present ? WAIT_LOADED_FACTOR : 1);
    }
    return obstacle == OBSTACLE_ERRORS ? settings->storage_hung_after_ms : settings->postmaster_hung_after_ms;
}

/* Called once @detector has taken in the rest of the answer. */
static enum obstacle_kind classify_login(const struct detector *detector, const struct settings *settings,
                                         const struct error *err, uint64_t now_ms)
{
    /* A link that drops only large packets may let a login through, and no query. */
    const bool is_late =
        (err != NULL && (err->code == ERR_TIMEOUT || err->code == ERR_UNREACHABLE)) ||
        now_ms - detector->login_asked_ms >= detector->usual_login_ms + settings->probe_timeout_ms / 2 ||
        (detector->unread_ms != 0 && now_ms - detector->unread_ms >= settings->probe_timeout_ms);
    if (is_late && detector_loses_packets(detector, settings, now_ms)) {
        return OBSTACLE_NETWORK;
    }
    if (detector->given_up) {
        return OBSTACLE_SERVER;
    }
    const bool is_absent = detector->starting_ms != 0 || (detector->refused && !detector->connected);
    return err == NULL || is_absent || error_is_excused(err) ? OBSTACLE_NONE : OBSTACLE_ERRORS;
}

/* Logins follow each other closely while some are lost, so each stands for the time since the last. */
static void note_login(struct detector *detector, const struct settings *settings, const struct error *err,
                       uint64_t now_ms)
{
    const enum obstacle_kind met = classify_login(detector, settings, err, now_ms);
    const uint64_t from_ms =
        detector_logins_lost_ms(detector) != 0 ? detector->login_ended_ms : detector->login_asked_ms;
    /* Plain silence is judged as such, and must not count against a node that is back. */
    const bool is_absent = detector->given_up && now_ms - detector->alive_ms >= wait_silence_ms(settings);
    for (enum obstacle_kind kind = OBSTACLE_NETWORK; kind <= OBSTACLE_SERVER; kind++) {
        struct lost_logins *lost = &detector->lost[kind];
        /* A refusal, or half a login, shows that the postmaster was only busy. */
        const bool is_explained = kind == OBSTACLE_SERVER && met == OBSTACLE_NONE && err != NULL;
        if (is_explained || (is_absent && !lost->is_lasting)) {
            lost->outage = (struct downtime){0};
        } else if (kind == met) {
            const uint64_t limit_ms = detector_login_limit_ms(detector, settings, kind);
            downtime_extend(&lost->outage, from_ms, now_ms, limit_ms + limit_ms / 2);
            lost->is_lasting |= kind != OBSTACLE_SERVER && lost->outage.lost_ms >= limit_ms;
            (void)snprintf(lost->text, sizeof lost->text, "%.230s", err != NULL ? err->message : "");
        } else if (met == OBSTACLE_NONE || met == OBSTACLE_ERRORS || kind == OBSTACLE_NETWORK) {
            downtime_shorten(&lost->outage, from_ms, now_ms);
        }
        lost->is_lasting &= lost->outage.since_ms != 0;
    }
    detector->login_ended_ms = now_ms;
    if (err == NULL) {
        detector->logged_in_ms = now_ms;
    }
    if (err == NULL &&
        (detector->usual_login_ms == 0 || !detector_loses_packets(detector, settings, now_ms))) {
        detector->usual_login_ms = now_ms - detector->login_asked_ms + 1;
    }
}

void detector_answered(struct detector *detector, const struct settings *settings, enum question question,
                       const struct error *err, bool heard, uint64_t now_ms)
{
    bool is_login = question == QUESTION_LOGIN;
    bool silence = is_silence(question, err, heard);
    bool starting =
        is_login && err != NULL &&
        ((err->code == ERR_CLOSED && !detector->connected) || strcmp(err->sqlstate, "57P03") == 0);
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
        detector->present_ms =
            now_ms - detector->alive_ms >= settings->down_after_ms ? now_ms : detector->present_ms;
        detector->alive_ms = now_ms;
    }
    if (is_login) {
        note_login(detector, settings, err, now_ms);
    } else if (question == QUESTION_READ) {
        detector->unread_ms = 0;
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
