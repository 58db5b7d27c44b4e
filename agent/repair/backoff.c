#include "agent/repair/backoff.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json_stream.h"
#include "base/problem_json.h"

#define BACKOFF_FILE "backoff"

enum {
    FIRST_PAUSE_S = 5,
    PAUSE_FACTOR = 4,
    LONGEST_PAUSE_S = 1800,
    COPIES_PER_PAUSE_MAX = 4,
    REWIND_PAUSE_FACTOR = 20
};

uint64_t backoff_pause_s(uint64_t failures, uint64_t took_s)
{
    uint64_t pause_s = FIRST_PAUSE_S, copies = 0;
    for (; copies + 1 < failures && pause_s < LONGEST_PAUSE_S; copies++) {
        pause_s *= PAUSE_FACTOR;
    }
    pause_s = pause_s < LONGEST_PAUSE_S ? pause_s : LONGEST_PAUSE_S;
    /* Half an hour would be no relief between copies that take all day. */
    uint64_t relief_s = took_s * (copies < COPIES_PER_PAUSE_MAX ? copies : COPIES_PER_PAUSE_MAX);
    return pause_s > relief_s ? pause_s : relief_s;
}

/* NULL if no copy has failed in this epoch. */
static json_t *read_failures(const struct job *job)
{
    json_t *state = json_load_file(TEXT("%s/" BACKOFF_FILE, job->config->state_dir), 0, NULL);
    if (json_count_at(state, "epoch") != job->epoch) {
        json_decref(state);
        return NULL;
    }
    return state;
}

/* A rewind gets its second attempt at once, and pauses hardly at all while its attempts cost little. */
static void note_failure(struct job *job, bool is_rewind)
{
    json_t *last = read_failures(job);
    const uint64_t failures = json_count_at(last, "failures") + 1,
                   took_s = (clock_now_ms() - job->started_ms) / 1000;
    uint64_t pause_s = backoff_pause_s(failures, took_s);
    if (is_rewind && (failures == 1 || pause_s > REWIND_PAUSE_FACTOR * took_s)) {
        pause_s = failures == 1 ? 0 : REWIND_PAUSE_FACTOR * took_s;
    }
    json_t *state = json_pack("{s:I, s:I, s:I, s:I, s:o*, s:o}", "epoch", (json_int_t)job->epoch, "failures",
                              (json_int_t)failures, "time", (json_int_t)time(NULL), "pause",
                              (json_int_t)pause_s, "cause", json_printable(job->problem.message), "problem",
                              problem_encode(problem_borrow(&job->problem)));
    (void)json_dump_file(state, TEXT("%s/" BACKOFF_FILE, job->config->state_dir), 0);
    json_decref(state);
    json_decref(last);
}

void backoff_note_failure(struct job *job)
{
    if (job->backs_off) {
        note_failure(job, false);
    }
}

void backoff_note_waiting_rewind(struct job *job)
{
    if (job->phase != NULL && strcmp(job->phase, "rewinding") == 0) {
        note_failure(job, true);
    }
}

void backoff_require_due(struct job *job)
{
    json_t *state = read_failures(job);
    /* A clock that was set back ends the pause. */
    uint64_t passed_s = (uint64_t)time(NULL) - json_count_at(state, "time");
    uint64_t pause_s = json_count_at(state, "pause");
    if (passed_s < pause_s) {
        /* Release 0.2.0 wrote only "cause". */
        struct problem cause = problem_decode(json_object_get(state, "problem"));
        cause.message = PHRASE("%.160s (next %s in %" PRIu64 " s)", json_text_at(state, "cause"),
                               strcmp(job->verb, "rejoin") == 0 ? "attempt" : "copy", pause_s - passed_s);
        job_try_later(job, cause);
    }
    json_decref(state);
}

void backoff_forget(const struct agent_config *config)
{
    (void)unlink(TEXT("%s/" BACKOFF_FILE, config->state_dir));
}
