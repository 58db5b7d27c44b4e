#include "agent/repair/standby_copy.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "agent/repair/source.h"
#include "agent/settings.h"
#include "agent/wal/wal.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/mutant.h"

#define STAMP_SQL "SELECT current_setting('pgregent.stamp', true)"

enum { CATCH_UP_MS = 30000, CATCH_UP_POLL_MS = 200 };

struct attempt {
    struct job *job;
    struct primary *primary;
    struct primary standby;
    struct inventory files; /* The primary's, before the copy. */
    struct position goal;   /* The primary's, after that listing. The copy has to hold it. */
    uint64_t awaited_lsn;   /* What the standby has to have replayed at the next look. */
    char flaw[PHRASE_SIZE];
};

#define REJECT(attempt, ...) (text_format((attempt)->flaw, sizeof(attempt)->flaw, __VA_ARGS__), false)

bool standby_copy_is_proposed(const struct job *job)
{
    return *json_text_at(json_object_get(job->arguments, "source"), "name") != '\0';
}

/* Sets @ret_text to the answer. */
static bool ask(struct attempt *attempt, struct primary *server, const char *sql, char ret_text[STAMP_SIZE])
{
    char *answer = primary_ask(attempt->job, server, sql);
    if (answer == NULL) {
        return REJECT(attempt, "cannot query %s: %s", server->name, server->error);
    }
    (void)text_format(ret_text, STAMP_SIZE, "%s", answer);
    free(answer);
    return true;
}

/* --- The standby */

/* Was it attached to this epoch's primary? A freeze also leaves the epoch, but not the rule (R10). */
static bool check_stamp(struct attempt *attempt, const char *text)
{
    const struct job *job = attempt->job;
    struct stamp stamp;
    bool is_verified = stamp_parse(text, &stamp) && strcmp(stamp.group, job->stamp.group) == 0 &&
                       strcmp(stamp.cluster, job->stamp.cluster) == 0 &&
                       strcmp(stamp.node, attempt->standby.name) == 0 && stamp.epoch == job->epoch &&
                       !primary_has_other_timeline(job, attempt->goal.timeline, stamp.rule_number);
    return is_verified || MUTANT("r11-any-standby-copied") ||
           REJECT(attempt, "its stamp \"%.160s\" is not that of a standby of epoch %u", text, job->epoch);
}

static bool ask_replayed(struct attempt *attempt, uint64_t *ret_lsn)
{
    char text[STAMP_SIZE];
    return ask(attempt, &attempt->standby, "SELECT pg_last_wal_replay_lsn() WHERE pg_is_in_recovery()",
               text) &&
           (lsn_parse(text, ret_lsn) || REJECT(attempt, "it is not a standby"));
}

static bool await_goal(struct attempt *attempt)
{
    const uint64_t deadline_ms = clock_now_ms() + CATCH_UP_MS;
    uint64_t lsn;
    while (ask_replayed(attempt, &lsn)) {
        if (lsn >= attempt->goal.lsn) {
            return true;
        }
        if (clock_now_ms() >= deadline_ms || copy_is_superseded()) {
            return REJECT(attempt, "it has not caught up with %s", attempt->primary->name);
        }
        uv_sleep(CATCH_UP_POLL_MS);
    }
    return false;
}

/* Only spares a useless copy. The standby can change at any time, so the proof is taken from the copy. */
static bool prepare(struct attempt *attempt)
{
    char stamp[STAMP_SIZE], has_room[STAMP_SIZE];
    if (!inventory_fetch(attempt->job, attempt->primary, NULL, NULL, &attempt->files)) {
        return REJECT(attempt, "cannot list the files of %s: %s", attempt->primary->name,
                      attempt->primary->error);
    }
    primary_identify(attempt->job, attempt->primary);
    attempt->goal = attempt->primary->position;
    attempt->awaited_lsn = attempt->goal.lsn;
    return ask(attempt, &attempt->standby, STAMP_SQL, stamp) && check_stamp(attempt, stamp) &&
           ask(attempt, &attempt->standby, CLONE_SOURCE_HAS_ROOM_SQL, has_room) &&
           (*has_room == 't' || REJECT(attempt, "it has too few free WAL senders")) && await_goal(attempt);
}

/* No failover ends the copy of a standby that hangs. One that only waits for a restartpoint still replays. */
static bool is_standby_working(void *data)
{
    struct attempt *attempt = data;
    char text[STAMP_SIZE];
    uint64_t lsn;
    if (!ask_replayed(attempt, &lsn) || lsn < attempt->awaited_lsn) {
        return false;
    }
    if (ask(attempt, attempt->primary, "SELECT pg_current_wal_flush_lsn()", text)) {
        (void)lsn_parse(text, &attempt->awaited_lsn);
    }
    return true;
}

/* --- The copy */

static bool check_history(struct attempt *attempt, const struct wal *wal)
{
    struct primary *primary = attempt->primary;
    struct backup_label label;
    primary_identify(attempt->job, primary);
    char *history = primary_history(attempt->job, primary);
    bool is_contained = control_read_identifier(wal->directory) == primary->system_identifier &&
                        primary->position.timeline == attempt->goal.timeline &&
                        backup_label_read(wal->directory, &label) &&
                        history_contains(history, primary->position, label.start) &&
                        history_contains(history, primary->position, wal->consistent_at) &&
                        wal_newest_timeline(wal) <= primary->position.timeline;
    free(history);
    return is_contained || REJECT(attempt, "the copy is not from the history of %s", primary->name);
}

/* The node may have acknowledged commits under a rule that is still in force. And what the primary has removed, the
 * copy could never fetch. */
static bool check_wal(struct attempt *attempt, const struct wal *wal)
{
    const char *primary = attempt->primary->name;
    char last[SEGMENT_NAME_SIZE], is_kept[STAMP_SIZE];
    if (!wal_reaches(attempt->job, wal, attempt->goal) && !MUTANT("r11-standby-copy-may-lag")) {
        return REJECT(attempt, "the copy lacks WAL that %s had before it", primary);
    }
    return ask(attempt, attempt->primary, TEXT(CLONE_WAL_IS_KEPT_SQL, wal_newest_segment(wal, last)),
               is_kept) &&
           (*is_kept == 't' || REJECT(attempt, "%s has removed the WAL that follows the copy", primary));
}

static bool check_files(struct attempt *attempt, const char *directory)
{
    struct inventory copied;
    char lack[PHRASE_SIZE];
    inventory_read(directory, &copied);
    bool is_compared = source_find_lack(attempt->job, attempt->primary, &attempt->files, &copied, lack);
    inventory_release(&copied);
    if (*lack != '\0') {
        return REJECT(attempt, "the copy lacks %s", lack);
    }
    return is_compared ||
           REJECT(attempt, "cannot query %s: %s", attempt->primary->name, attempt->primary->error);
}

static bool check_copy(struct attempt *attempt)
{
    const char *new = TEXT("%s/new", attempt->job->work);
    char stamp[SETTING_VALUE_SIZE];
    struct wal wal;
    return (wal_open(attempt->job, new, &wal) || REJECT(attempt, "cannot read pg_control of the copy")) &&
           check_stamp(attempt, settings_find(TEXT("%s/" AUTO_CONF, new), "pgregent.stamp", stamp)) &&
           check_history(attempt, &wal) && check_wal(attempt, &wal) && check_files(attempt, new);
}

/* Hours may have passed since the controller verified the primary, and a failover may be what ended the copy. */
static void give_way(struct attempt *attempt)
{
    struct job *job = attempt->job;
    struct stamp stamp;
    char text[STAMP_SIZE];
    job_say(job, "using the primary %s instead of %s: %s", attempt->primary->name, attempt->standby.name,
            attempt->flaw);
    if (ask(attempt, attempt->primary, STAMP_SQL, text) && stamp_parse(text, &stamp) &&
        stamp.epoch > job->epoch) {
        job_try_later(job, PROBLEM(.code = "request_outdated",
                                   .message = TEXT("the clone was stopped: %s is in a later epoch",
                                                   attempt->primary->name)));
    }
}

enum copy_outcome standby_copy_make(struct job *job, struct copy *copy)
{
    struct attempt attempt = {.job = job, .primary = copy->primary};
    const struct copy_standby standby = {.server = &attempt.standby,
                                         .is_working = is_standby_working,
                                         .data = &attempt,
                                         .ret_cause = attempt.flaw};
    enum copy_outcome outcome = COPY_UNUSABLE;
    primary_lend_login(copy->primary, json_object_get(job->arguments, "source"), &attempt.standby);
    if (prepare(&attempt)) {
        job_say(job, "the clone's source is the standby %s, in the same site", attempt.standby.name);
        outcome = copy_standby_backup(job, copy, &standby);
    }
    if (outcome == COPY_COMPLETE && !check_copy(&attempt)) {
        outcome = COPY_UNUSABLE;
    }
    if (outcome == COPY_UNUSABLE) {
        give_way(&attempt);
    }
    inventory_release(&attempt.files);
    return outcome;
}
