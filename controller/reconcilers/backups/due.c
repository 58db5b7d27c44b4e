/* Which task is due. A time that was missed is made up for once, as soon as that is possible. */
#include "base/json_each.h"
#include "base/names.h"
#include "controller/reconcilers/backups/internal.h"

enum {
    RETRY_MS = 10 * MINUTE_MS,
    RETRY_PROOF_MS = 6 * HOUR_MS,
    RETRY_SURVEY_MS = MINUTE_MS,
    SURVEY_EVERY_MS = HOUR_MS,
};

const json_t *due_newest_backup(const json_t *memo, bool is_full)
{
    const json_t *newest = NULL;
    JSON_EACH (backup, json_object_get(json_object_get(memo, "catalog"), "backups")) {
        newest = json_flag_at(backup, "usable") && (!is_full || json_text_is(backup, "type", "full"))
                     ? backup
                     : newest;
    }
    return newest;
}

static const json_t *last_of(const json_t *memo, const char *kind)
{
    return json_object_get(json_object_get(memo, "last"), kind);
}

static bool has_failed(const json_t *last)
{
    return json_object_get(last, "problem") != NULL;
}

static int64_t lesser(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* Until `backup setup` has turned archiving on, a backup would fail. That command asks for the first one. */
static bool is_backup_due(const json_t *memo, int64_t now_ms)
{
    const int64_t every_ms = json_time_at(memo, "every_ms");
    const json_t *last = last_of(memo, "backup"), *newest = due_newest_backup(memo, false);
    if (every_ms == 0) {
        return false;
    }
    const int64_t since_ms = last != NULL ? json_time_at(last, "time_ms") : json_time_at(memo, "set_up_ms");
    if (since_ms - now_ms > every_ms) { /* The clock was far ahead then. */
        return true;
    }
    if ((newest == NULL || last == NULL || has_failed(last)) &&
        now_ms - since_ms < lesser(RETRY_MS, every_ms)) {
        return false;
    }
    const int64_t slot_ms =
        now_ms - ((now_ms - json_time_at(memo, "at_ms")) % every_ms + every_ms) % every_ms;
    /* By the leader's clock, so that a node whose clock is behind does not get one backup after another. */
    return newest == NULL || has_failed(last) || since_ms < slot_ms;
}

bool due_is_full(const json_t *memo, int64_t now_ms)
{
    const json_t *full = due_newest_backup(memo, true);
    /* The backup of the same hour a week later begins a little earlier or later. */
    return json_object_get(json_object_get(memo, "wanted"), "full") != NULL || full == NULL ||
           now_ms - json_time_at(full, "started_ms") >=
               json_time_at(memo, "full_every_ms") - json_time_at(memo, "every_ms") / 2;
}

static bool is_proof_due(const json_t *memo, int64_t now_ms)
{
    const int64_t every_ms = json_time_at(memo, "prove_every_ms");
    const json_t *last = last_of(memo, "proof"), *backup = last_of(memo, "backup");
    const int64_t age_ms = now_ms - json_time_at(last, "time_ms");
    if (every_ms == 0 || due_newest_backup(memo, false) == NULL || backup == NULL) {
        return false;
    }
    return age_ms >= every_ms || age_ms < -every_ms ||
           (has_failed(last) &&
            (age_ms >= RETRY_PROOF_MS ||
             (!has_failed(backup) && json_count_at(backup, "id") > json_count_at(last, "id"))));
}

/* A failover can leave a gap. */
static bool is_survey_due(const json_t *memo, int64_t now_ms, uint32_t epoch)
{
    const json_t *last = last_of(memo, "survey");
    const int64_t age_ms = now_ms - json_time_at(last, "time_ms");
    return age_ms >= SURVEY_EVERY_MS || age_ms < 0 || (has_failed(last) && age_ms >= RETRY_SURVEY_MS) ||
           (epoch != 0 && json_count_at(last, "epoch") != epoch);
}

const char *due_find(const json_t *memo, int64_t now_ms, uint32_t epoch)
{
    for (const char *const *kind = ARGUMENTS("survey", "backup", "proof"); *kind != NULL; kind++) {
        if (json_object_get(json_object_get(memo, "wanted"), *kind) != NULL) {
            return *kind;
        }
    }
    return is_survey_due(memo, now_ms, epoch) ? "survey"
           : is_backup_due(memo, now_ms)      ? "backup"
           : is_proof_due(memo, now_ms)       ? "proof"
                                              : NULL;
}
