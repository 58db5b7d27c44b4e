#include "controller/reconcilers/fitness/replay.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "base/units.h"

enum {
    SPACING_MS = 400, /* Faster probes must not shorten the history. */
    BEHIND_MS = 2000, /* WAL that is replayed sooner says nothing about the speed of replay. */
    STALLED_MS = 4000,
    MB = 1 << 20,
    /* Replay that is held has no speed to measure. This one is an assumption, and is never shown. */
    HELD_BYTES_PER_MS = 32 * MB / 1000,
};

/* Wait events of the startup process that a freeze ends. */
static const struct hold {
    const char *prefix, *text;
    bool is_session;
} holds[] = {
    {"RecoveryPause", "is paused", false},
    {"RecoveryApplyDelay", "is delayed by recovery_min_apply_delay", false},
    {"RecoveryConflict", "waits for a query", true},
    {"BufferPin", "waits for a query", true},
    {"BufferCleanup", "waits for a query", true}, /* Its name from PostgreSQL 19 on. */
    {"relation", "waits for a session's lock", true},
    {"RestoreCommand", "waits for restore_command", false},
};

/* A process that is stopped or starved still shows its last wait event, here and below. */
static const struct hold *find_hold(const struct observation *seen)
{
    if (strcmp(seen->replay_wait, "RecoveryPause") == 0 && !seen->replay_paused) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof holds / sizeof holds[0]; i++) {
        if (strncmp(seen->replay_wait, holds[i].prefix, strlen(holds[i].prefix)) == 0) {
            return &holds[i];
        }
    }
    return NULL;
}

/* A record that has arrived in part is no backlog: replay waits for the rest, and moves on when more arrives. */
static bool awaits_rest_of_record(const struct replay_meter *meter, const struct observation *seen)
{
    const struct replay_sample *first = meter->samples;
    if (strcmp(seen->replay_wait, "RecoveryWalStream") != 0) {
        return strcmp(seen->replay_wait, "RecoveryRetrieveRetryInterval") == 0;
    }
    return meter->n == 0 || first->replayed != seen->position.lsn ||
           (!meter->is_stalled && first->received >= seen->receive_lsn);
}

static void keep(struct replay_meter *meter, const struct replay_sample *now)
{
    if (meter->n == 0 || now->replayed != meter->samples[meter->n - 1].replayed) {
        meter->moved_ms = now->at_ms;
        meter->is_stalled = false;
    }
    if (meter->n > 0 && now->at_ms < meter->samples[meter->n - 1].at_ms + SPACING_MS) {
        return;
    }
    /* Once replay has passed what a sample had received, it may have been idle since. */
    while (meter->n == REPLAY_SAMPLES || (meter->n > 0 && meter->samples[0].received <= now->replayed &&
                                          meter->samples[0].replayed != now->replayed)) {
        (void)memmove(meter->samples, meter->samples + 1, --meter->n * sizeof *now);
    }
    meter->samples[meter->n++] = *now;
}

void replay_measure(struct replay_meter *meter, const struct observation *seen, uint64_t at_ms,
                    struct replay_outlook *ret_outlook)
{
    const struct replay_sample now = {at_ms, seen->receive_lsn, seen->position.lsn}, *first = meter->samples;
    const struct replay_sample *last = meter->n > 0 ? &meter->samples[meter->n - 1] : NULL;
    const bool went_back = last != NULL && now.replayed < last->replayed;
    /* The answers to different controllers may overtake each other. */
    if (at_ms <= meter->seen_ms ||
        (went_back && now.received > now.replayed && at_ms < last->at_ms + BEHIND_MS)) {
        return;
    }
    meter->seen_ms = at_ms;
    *ret_outlook = (struct replay_outlook){.state = REPLAY_KEEPS_UP};
    if (now.received <= now.replayed && strcmp(seen->replay_wait, "RestoreCommand") != 0) {
        meter->n = 0;
        return;
    }
    if (awaits_rest_of_record(meter, seen) || went_back) {
        meter->n = 0;
    }
    keep(meter, &now);
    if (at_ms < first->at_ms + BEHIND_MS) {
        return;
    }
    const uint64_t backlog = now.received > now.replayed ? now.received - now.replayed : 0;
    const uint64_t unit = backlog < 10 * MB ? 1024 : MB, still_ms = at_ms - meter->moved_ms;
    const struct hold *hold = find_hold(seen);
    char *text = ret_outlook->obstacle, size[UNITS_TEXT_SIZE];
    (void)size_format((backlog + unit - 1) / unit * unit, size, sizeof size);
    if (hold != NULL && (still_ms >= BEHIND_MS || seen->apply_delay_ms != 0)) {
        ret_outlook->state = REPLAY_HELD;
        ret_outlook->is_held_by_session = hold->is_session;
        ret_outlook->ms = backlog / HELD_BYTES_PER_MS;
        (void)snprintf(text, TEXT_SIZE, "its replay %s%s", hold->text,
                       backlog == 0 ? "" : PHRASE(", with %s of WAL to go", size));
    } else if (still_ms >= STALLED_MS) {
        meter->is_stalled = true;
        ret_outlook->state = REPLAY_STALLED;
        (void)snprintf(text, TEXT_SIZE, "its replay has not advanced for %" PRIu64 " s (wait event: %s)",
                       still_ms / 1000, seen->replay_wait[0] != '\0' ? seen->replay_wait : "none");
    } else if (now.replayed > first->replayed) {
        const double ms_per_byte = (double)(at_ms - first->at_ms) / (double)(now.replayed - first->replayed);
        const double ms = (double)backlog * ms_per_byte;
        ret_outlook->state = REPLAY_BEHIND;
        ret_outlook->ms = ms < UINT32_MAX ? (uint64_t)ms : UINT32_MAX;
        (void)snprintf(text, TEXT_SIZE, "it needs about %" PRIu64 " s to replay %s of WAL",
                       (ret_outlook->ms + 999) / 1000, size);
    }
}
