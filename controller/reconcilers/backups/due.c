/* Which task is due. A time that was missed is made up for once, as soon as that is possible. */
#include <string.h>

#include "base/json_each.h"
#include "cluster/schedule_zone.h"
#include "controller/reconcilers/backups/internal.h"

enum {
    RETRY_MS = 10 * MINUTE_MS,
    RETRY_PROOF_MS = 6 * HOUR_MS,
    RETRY_SURVEY_MS = MINUTE_MS,
    SURVEY_EVERY_MS = HOUR_MS,
};

const struct lane_names lane_names[LANE_NR] = {[LANE_WORK] = {"backup", SLOT_WORK, "task"},
                                               [LANE_PROOF] = {"proof", SLOT_PROOF, "proof_task"},
                                               [LANE_SURVEY] = {"survey", SLOT_SURVEY, "survey_task"}};

const json_t *due_newest_backup(const json_t *memo, bool is_full)
{
    const json_t *newest = NULL;
    JSON_EACH (backup, json_object_get(json_object_get(memo, "catalog"), "backups")) {
        newest = (is_full ? json_text_is(backup, "type", "full") : json_flag_at(backup, "usable")) ? backup
                                                                                                   : newest;
    }
    return newest;
}

const json_t *due_find_proof(const json_t *memo)
{
    const json_t *proven = json_object_get(memo, "proven");
    JSON_EACH (backup, json_object_get(json_object_get(memo, "catalog"), "backups")) {
        if (json_flag_at(backup, "usable") && json_text_is(proven, "backup", json_text_at(backup, "label")) &&
            !json_flag_at(proven, "is_withdrawn") &&
            json_count_at(proven, "restored") == json_count_at(memo, "restored")) {
            return proven;
        }
    }
    return NULL;
}

const json_t *due_find_task(const json_t *memo, const char *kind)
{
    for (size_t i = 0; i < LANE_NR; i++) {
        const json_t *task = json_object_get(memo, lane_names[i].key);
        if (json_text_is(task, "kind", kind) && !json_flag_at(task, "expires")) {
            return task;
        }
    }
    return NULL;
}

static bool is_wanted(const json_t *memo, const char *kind)
{
    return json_object_get(json_object_get(memo, "wanted"), kind) != NULL;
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

/* By the zone's clocks, a short interval would pause for the hour that they repeat. */
static int64_t find_slot(const json_t *memo, int64_t every_ms, int64_t now_ms)
{
    const json_t *zone = json_object_get(memo, "zone");
    if (every_ms > HOUR_MS && schedule_zone_is_described(zone)) {
        return schedule_zone_find_slot(zone, every_ms, now_ms);
    }
    return now_ms - ((now_ms - json_time_at(memo, "at_ms")) % every_ms + every_ms) % every_ms;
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
    const int64_t slot_ms = find_slot(memo, every_ms, now_ms);
    /* If the damage is in the servers' own data, no number of backups helps. */
    const json_t *list = json_object_get(json_object_get(memo, "catalog"), "backups");
    const bool is_futile =
        has_failed(last) ? json_text_is(json_object_get(last, "problem"), "reason_code", "backup_bad_page")
                         : has_failed(last_of(memo, "proof")) &&
                               json_flag_at(last_of(memo, "proof"), "has_failed_before") &&
                               json_flag_at(json_array_get(list, json_array_size(list) - 1), "is_damaged");
    /* By the leader's clock, so that a node whose clock is behind does not get one backup after another. */
    return ((newest == NULL || has_failed(last)) && !is_futile) || since_ms < slot_ms;
}

/* pgBackRest bases a differential backup on the newest full one, and takes over its damage. */
bool due_is_full(const json_t *memo, int64_t now_ms, bool has_bad_page)
{
    const json_t *full = due_newest_backup(memo, true);
    /* The backup of the same hour a week later begins a little earlier or later. */
    return is_wanted(memo, "full") ||
           !(json_flag_at(full, "usable") || (has_bad_page && json_flag_at(full, "has_bad_pages"))) ||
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
    const bool has_new_backup =
        !has_failed(backup) && (json_count_at(backup, "id") > json_count_at(last, "id") ||
                                json_time_at(backup, "time_ms") > json_time_at(last, "time_ms"));
    return age_ms >= every_ms || age_ms < -every_ms ||
           (has_failed(last) ? has_new_backup || age_ms >= RETRY_PROOF_MS
                             : due_find_proof(memo) == NULL &&
                                   (has_new_backup || age_ms >= RETRY_MS ||
                                    json_flag_at(json_object_get(memo, "proven"), "is_withdrawn")));
}

/* A failover can leave a gap. */
static bool is_survey_due(const json_t *memo, int64_t now_ms, uint32_t epoch)
{
    const json_t *last = last_of(memo, "survey");
    const int64_t age_ms = now_ms - json_time_at(last, "time_ms");
    return age_ms >= SURVEY_EVERY_MS || age_ms < 0 || (has_failed(last) && age_ms >= RETRY_SURVEY_MS) ||
           (epoch != 0 && json_count_at(last, "epoch") != epoch);
}

/* The others go by the catalog, so they wait for a survey that was asked for. A test restore is best of the next backup. */
bool due_is_now(const json_t *memo, const char *kind, int64_t now_ms, uint32_t epoch)
{
    if (due_find_task(memo, kind) != NULL) {
        return false;
    }
    if (strcmp(kind, "survey") == 0) {
        return is_wanted(memo, kind) || is_survey_due(memo, now_ms, epoch);
    }
    if (is_wanted(memo, "survey")) {
        return false;
    }
    const bool is_backup_next = is_wanted(memo, "backup") || is_backup_due(memo, now_ms);
    return strcmp(kind, "backup") == 0 ? is_backup_next
           : is_wanted(memo, kind)     ? !is_backup_next || due_newest_backup(memo, false) != NULL
                                       : !is_backup_next && is_proof_due(memo, now_ms);
}
