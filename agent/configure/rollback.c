#include "agent/configure/rollback.h"

#include <stdlib.h>
#include <string.h>

#include "agent/configure/effect.h"
#include "agent/configure/role_rules.h"
#include "agent/configure/snapshot.h"
#include "agent/configure/staging.h"
#include "agent/server/journal.h"
#include "agent/server/planned_stop.h"
#include "agent/server/unit.h"
#include "agent/settings.h"
#include "agent/worker/local.h"
#include "base/json_stream.h"
#include "cluster/passwords.h"
#include "cluster/way_back.h"

enum { SHUTDOWN_MS = 40000 };

/* Takes @value over. NULL, or one that is empty, removes the member. */
static void set(json_t *trial, const char *member, json_t *value)
{
    if (value == NULL || (json_is_object(value) && json_object_size(value) == 0)) {
        (void)json_object_del(trial, member);
        json_decref(value);
    } else {
        (void)json_object_set_new(trial, member, value);
    }
}

static json_t *settings_of(const json_t *trial, const char *state)
{
    return json_object_get(json_object_get(trial, state), "settings");
}

void rollback_save(struct job *job, const json_t *trial)
{
    job_require(job, trial_save(job->config, trial), "write to", job->config->state_dir);
}

/* --- Writing */

void rollback_write_files(struct job *job, json_t *trial)
{
    static const char *const steps[DECLARED_NR] = {"settings.parameters", "settings.hba", "settings.ident"};
    struct declared_paths paths;
    json_t *settings = trial_settings(trial);
    trial_read_paths(trial, &paths);
    for (enum declared_file file = 0; settings != NULL && file < DECLARED_NR; file++) {
        job_require(job, declared_write(&paths, settings, file, role_rules_find_role(job->data)), "write",
                    paths.of[file]);
        job_step(job, steps[file]);
    }
    json_decref(settings);
}

/* What the running server has taken needs no further proof. */
static void list_pending(struct job *job, json_t *trial)
{
    const json_t *pending = json_object_get(trial, "pending");
    json_t *names = json_object();
    for (size_t i = 0; i < json_array_size(pending); i++) {
        (void)json_object_set_new(names, json_string_value(json_array_get(pending, i)), json_true());
    }
    if (trial_has(trial, "proven")) {
        effect_add_names(names, settings_of(trial, "proven"), settings_of(trial, "current"));
    }
    set(trial, "pending", effect_list_pending(effect_list_changes(job, names, NULL)));
    if (json_equal(settings_of(trial, "proven"), settings_of(trial, "current")) ||
        (local_is_running(job) && !trial_has(trial, "pending"))) {
        set(trial, "proven", NULL);
    }
}

void rollback_put_in_force(struct job *job, json_t *trial)
{
    struct error err;
    PGresult *answer = local_try(job, "SELECT", &err);
    if (answer == NULL) { /* The files before these may have locked the agent out. */
        local_reload(job);
    }
    PQclear(answer);
    local_alter(job, json_object_get(trial, "altered"));
    job_step(job, "settings.altered");
    local_reload(job);
    job_step(job, "settings.reloaded");
    list_pending(job, trial);
    set(trial, "altered", NULL);
    set(trial, "since", moment_in(0));
}

static json_t *open_member(json_t *trial, const char *member)
{
    if (!trial_has(trial, member)) {
        (void)json_object_set_new(trial, member, json_object());
    }
    return json_object_get(trial, member);
}

/* A standby does not start with a limit below its primary's. Returns whether one is held. */
static bool hold_limits(struct job *job, json_t *trial)
{
    struct declared_paths paths;
    struct staging staging;
    json_t *altered = parameters_read_altered(job->data), *value;
    const char *name;
    trial_read_paths(trial, &paths);
    staging_open(job, &paths, settings_of(trial, "current"), json_object_get(trial, "altered"), &staging);
    json_t *low = effect_find_low_limits(job, staging.options);
    staging_close(&staging);
    (void)json_object_update(altered, json_object_get(trial, "altered"));
    json_object_foreach(low, name, value)
    {
        if (json_is_string(json_object_get(altered, name))) { /* It would hide the declared file. */
            (void)json_object_set(open_member(trial, "altered"), name, value);
        }
    }
    set(trial, "held", low);
    return trial_has(trial, "held");
}

/* The last good files, but with the edits of the kinds @spared. NULL: there are none. */
static json_t *load_good_files(const struct job *job, unsigned spared)
{
    json_t *snapshot = snapshot_load(job->config);
    if (snapshot != NULL) {
        (void)snapshot_adopt(job->config, snapshot, spared, UINT64_MAX);
    }
    return snapshot;
}

/* The same after edits by hand, where nothing may be declared. */
static void restore_files(struct job *job, json_t *trial)
{
    char path[PATH_MAX];
    const char *failed =
        snapshot_restore(job->config, load_good_files(job, (unsigned)json_count_at(trial, "spared")), path);
    job_require(job, failed == NULL, "restore", path);
    job_step(job, "settings.restored");
    struct declared_paths paths;
    struct staging staging;
    trial_read_paths(trial, &paths);
    staging_open(job, &paths, trial_has(trial, "current") ? trial_settings(trial) : declared_read(&paths),
                 json_object_get(trial, "altered"), &staging);
    json_t *low = effect_find_low_limits(job, staging.options), *value;
    const char *name;
    staging_close(&staging);
    json_object_foreach(low, name, value)
    {
        job_say(job, "ALTER SYSTEM keeps %s at %s, as on the primary", name, json_string_value(value));
        (void)json_object_set(open_member(trial, "altered"), name, value);
    }
}

/* Carries out a way back that is on disk already. */
static void finish(struct job *job, json_t *trial)
{
    if (strcmp(json_text_at(trial, "writing"), "edits") == 0) {
        restore_files(job, trial);
    }
    rollback_write_files(job, trial);
    rollback_put_in_force(job, trial);
    set(trial, "writing", NULL);
    rollback_save(job, trial);
}

static void rewrite(struct job *job, json_t *trial, const char *kind)
{
    set(trial, "writing", json_string(kind));
    rollback_save(job, trial);
    job_step(job, "settings.going_back");
    finish(job, trial);
}

/* --- Going back */

static void report(struct job *job, const char *message, const char *detail)
{
    log_warning("settings.rolled_back", "reason_code=settings_rolled_back detail=\"%s\" msg=\"%s\"", detail,
                message);
    job_warn(job, PROBLEM(.code = SETTINGS_ROLLED_BACK, .message = message, .detail = detail));
}

static void go_back(struct job *job, json_t *trial, json_t *state, const char *cause, const char *reason)
{
    uint64_t failed = json_count_at(json_object_get(trial, "current"), "version");
    json_t *names = json_object(), *pending = json_array();
    json_t *now = json_deep_copy(json_object_get(trial, "current"));
    state = json_deep_copy(state);
    /* The server may have been restarted with what is given up now. */
    effect_add_names(names, json_object_get(now, "settings"), json_object_get(state, "settings"));
    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at)) {
        (void)json_array_append_new(pending, json_string(json_object_iter_key(at)));
    }
    (void)json_array_extend(pending, json_object_get(trial, "pending"));
    set(trial, "pending", pending);
    set(trial, "altered", json_incref(json_object_get(state, "undo")));
    set(state, "undo", NULL);
    set(trial, "current", state);
    set(trial, "previous", NULL);
    set(trial, "confirm_by", NULL);
    set(trial, "held_for_start", NULL);
    set(trial, "failed", json_integer((json_int_t)failed));
    set(trial, "cause", json_string(cause));
    set(trial, "reason", json_printable(reason));
    (void)hold_limits(job, trial);
    rewrite(job, trial, "back");
    const char *message =
        PHRASE("version %llu of the settings was rolled back: %s", (unsigned long long)failed, reason);
    if (strcmp(cause, "start") == 0 || strcmp(cause, "login") == 0) {
        report(job, message, "");
    } else { /* That is no warning about the request at hand. */
        log_warning("settings.rolled_back", "reason_code=settings_rolled_back msg=\"%s\"", message);
    }
}

/* A new copy of @state with what cluster/way_back.h leaves of @failed. That is no version any more, if it differs. */
static json_t *compose_state(const json_t *state, const json_t *failed, unsigned kept, const char *reason)
{
    json_t *copy = json_deep_copy(state);
    json_t *settings = way_back_compose(json_object_get(state, "settings"), failed, kept, reason), *value;
    const char *name;
    json_object_foreach(json_object_get(settings, "parameters"), name, value)
    {
        if ((kept & GUARDS_PARAMETERS) != 0 && way_back_is_guard(name)) { /* ALTER SYSTEM would hide it. */
            (void)json_object_del(json_object_get(copy, "undo"), name);
        }
    }
    if (!json_equal(settings, json_object_get(state, "settings"))) {
        set(copy, "version", json_integer(0));
        set(copy, "settings", settings);
    }
    return copy;
}

/* The leader sends what is to stay of a version that has failed. After a timeout there may be none. Then only the roles
 * of `init` are known not to be among those that the version shuts out. */
void rollback_to_previous(struct job *job, json_t *trial, const char *cause, const char *reason)
{
    json_t *state = json_object_get(trial, "previous");
    if (strcmp(cause, "timeout") == 0 && path_exists(INIT_REPLICATION_PASSFILE)) {
        state = compose_state(state, settings_of(trial, "current"), 0, reason);
    }
    go_back(job, trial, state, cause, reason);
}

static bool restore_edits(struct job *job, json_t *trial, unsigned spared, const char *reason)
{
    json_t *snapshot = load_good_files(job, spared), *altered = NULL;
    json_t *kept = snapshot == NULL ? NULL : snapshot_compare(job->config, snapshot, &altered);
    char list[PHRASE_SIZE] = "";
    if (json_array_size(kept) == 0) {
        return false;
    }
    bool spares = spared != 0 && !json_equal(snapshot, load_good_files(job, 0));
    set(trial, "spared", spares ? json_integer(spared) : NULL);
    if (json_object_size(altered) > 0) {
        const char *path = TEXT("%s/" AUTO_CONF, job->data), *copy = TEXT("%s" REJECTED_SUFFIX, path);
        job_require(job, settings_edit(path, copy, &(struct setting_edit){0}), "write", copy);
    }
    set(trial, "altered", altered);
    set(trial, "edits",
        json_pack("{s:s, s:o*, s:o}", "state", "restored", "reason", json_printable(reason), "kept", kept));
    rewrite(job, trial, "edits");
    for (size_t i = 0; i < json_array_size(kept); i++) {
        size_t used = strlen(list);
        (void)text_format(list + used, sizeof list - used, "%s%s", i > 0 ? ", " : "",
                          json_string_value(json_array_get(kept, i)));
    }
    report(job, PHRASE("the configuration files that last worked were restored: %s", reason),
           PHRASE("The edited files are kept as %s.", list));
    return true;
}

/* Edits that decide who gets in go only if @reason points to them, or if nothing else can explain it. */
bool rollback_edits(struct job *job, json_t *trial, bool is_lockout, const char *reason)
{
    const unsigned on_trial =
        trial_has(trial, "spared") ? (unsigned)json_count_at(trial, "spared") : GUARDS_ALL;
    const unsigned spared = on_trial & ~way_back_blames(reason);
    /* PostgreSQL's last line does not name an invalid parameter. */
    const unsigned innocent = is_lockout                                  ? 0
                              : strstr(reason, "contains errors") != NULL ? spared & GUARDS_RULES
                                                                          : spared;
    return restore_edits(job, trial, spared, reason) ||
           (innocent != spared && restore_edits(job, trial, innocent, reason));
}

/* Gives up one thing that is on trial. Rules that were confirmed have worked with the proven parameters, so they stay. */
static bool give_up(struct job *job, json_t *trial, const char *cause, const char *reason)
{
    if ((trial_is_guarded(trial) || trial_has(trial, "spared")) &&
        rollback_edits(job, trial, strcmp(cause, "login") == 0, reason)) {
        return true;
    }
    json_t *state = json_object_get(trial, "proven");
    if (state != NULL) {
        state =
            compose_state(state, settings_of(trial, trial_has(trial, "confirm_by") ? "previous" : "current"),
                          GUARDS_RULES | (GUARDS_PARAMETERS & ~way_back_blames(reason)), reason);
    }
    if (state == NULL && !trial_has(trial, "confirm_by")) {
        return false;
    }
    set(trial, "proven", NULL);
    go_back(job, trial, state != NULL ? state : json_object_get(trial, "previous"), cause, reason);
    return true;
}

/* --- Starts */

static void finish_interrupted(struct job *job, json_t *trial)
{
    if (strcmp(json_text_at(trial, "writing"), "try") == 0) {
        rollback_to_previous(job, trial, "interrupted", "the agent was interrupted while it applied them");
    } else if (trial_has(trial, "writing")) {
        finish(job, trial);
    }
}

static bool may_be_caused_by_settings(enum start_outcome outcome, const char *reason)
{
    /* A lock file cannot be created in a socket directory that does not exist. */
    bool is_locked = strstr(reason, "lock file") != NULL && strstr(reason, "No such file") == NULL;
    return outcome == START_SET_TOO_LOW ||
           (outcome == START_NOT_RECOVERED && strstr(reason, "prepared transactions") != NULL) ||
           (outcome == START_FAILED && !is_locked && strstr(reason, "could not write") == NULL);
}

bool rollback_after_failure(struct job *job, enum start_outcome outcome, const char *reason)
{
    json_t *trial = trial_load(job->config);
    if (trial_has(trial, "writing") && strcmp(json_text_at(trial, "writing"), "try") != 0) {
        finish(job, trial);
        return true;
    }
    if (!may_be_caused_by_settings(outcome, reason) || local_is_running(job)) {
        return false;
    }
    if (outcome != START_SET_TOO_LOW) {
        return give_up(job, trial, "start", reason);
    }
    if (trial_is_guarded(trial) && rollback_edits(job, trial, false, reason)) {
        return true;
    }
    /* The version is not at fault: the primary has yet to lower its limit, or this node has yet to get the higher one. */
    finish_interrupted(job, trial);
    json_t *held = json_deep_copy(json_object_get(trial, "held"));
    if (!trial_has(trial, "current") || !hold_limits(job, trial) ||
        json_equal(held, json_object_get(trial, "held"))) {
        return false;
    }
    set(trial, "held_for_start",
        held == NULL ? json_true() : json_incref(json_object_get(trial, "held_for_start")));
    rewrite(job, trial, "back");
    job_say(job, "starting with the primary's limits, which are higher than the declared ones");
    return true;
}

static bool has_new_postmaster(const struct job *job, const json_t *trial,
                               char ret_name[POSTMASTER_NAME_SIZE])
{
    return trial_awaits_start(trial) && *trial_name_postmaster(job->data, ret_name) != '\0' &&
           strcmp(ret_name, json_text_at(trial, "postmaster")) != 0;
}

static void keep_snapshot(struct job *job)
{
    PGresult *result = local_ask(job, "SELECT (extract(epoch FROM pg_conf_load_time()) * 1000000)::bigint");
    json_t *snapshot = snapshot_take(job->config, strtoull(PQgetvalue(result, 0, 0), NULL, 10));
    char *text = json_dumps(snapshot, JSON_COMPACT);
    (void)(text != NULL && file_replace(SNAPSHOT_PATH(job->config), text, true));
    PQclear(result);
    free(text);
}

/* The calls go round through server_start(), but each round gives up something that is on trial. */
// NOLINTBEGIN(misc-no-recursion)
static void judge_start(struct job *job, json_t *trial)
{
    char name[POSTMASTER_NAME_SIZE], reason[PHRASE_SIZE];
    if (!has_new_postmaster(job, trial, name)) {
        return;
    }
    bool is_locked_out = local_locks_out(job, json_object_get(trial, "logins"), reason);
    if (is_locked_out) {
        set(trial, "reviving", json_true());
    }
    if (is_locked_out && give_up(job, trial, "login", reason)) {
        rollback_revive(job);
        return;
    }
    struct error err;
    PGresult *answer = local_try(job, "SELECT", &err);
    bool answers = answer != NULL;
    PQclear(answer);
    if (!answers &&
        trial_has(trial, "current")) { /* A start must not fail for that. The agent comes back to it. */
        return;
    }
    set(trial, "reviving", NULL);
    set(trial, "spared", NULL);
    if (trial_is_guarded(trial)) {
        if (answers) {
            keep_snapshot(job);
        }
        set(trial, "edits", NULL);
    }
    set(trial, "postmaster", json_string(name));
    job_step(job, "settings.judged");
    if (trial_has(trial, "held_for_start")) { /* So that a rolling restart sees what is left to do. */
        set(trial, "held_for_start", NULL);
        set(trial, "held", NULL);
        rewrite(job, trial, "back");
    } else {
        list_pending(job, trial);
        rollback_save(job, trial);
    }
}

static void after_start(struct job *job)
{
    json_t *trial = trial_load(job->config);
    finish_interrupted(job, trial);
    judge_start(job, trial);
}

enum start_outcome server_try_start(struct job *job, struct kept_problem *ret_reason)
{
    enum start_outcome outcome = server_start_once(job, ret_reason);
    while (outcome != START_READY && rollback_after_failure(job, outcome, ret_reason->message)) {
        outcome = server_start_once(job, ret_reason);
    }
    if (outcome == START_READY) {
        after_start(job);
    }
    return outcome;
}

void server_start(struct job *job)
{
    struct kept_problem reason;
    if (server_try_start(job, &reason) != START_READY) {
        job_try_later(job, problem_borrow(&reason));
    }
}

static void end_revival(struct job *job)
{
    json_t *trial = trial_load(job->config);
    set(trial, "reviving", NULL);
    set(trial, "since", moment_in(0));
    rollback_save(job, trial);
}

void rollback_revive(struct job *job)
{
    char reason[PHRASE_SIZE];
    json_t *trial = trial_load(job->config);
    set(trial, "reviving", json_true());
    rollback_save(job, trial);
    job->on_failure = job->on_failure != NULL ? job->on_failure : end_revival;
    if (local_locks_out(job, json_object_get(trial, "logins"), reason) &&
        path_exists(TEXT("%s/standby.signal", job->data))) {
        server_stop_fast(job, SHUTDOWN_MS);
    }
    job_step(job, "settings.reviving");
    if (!local_is_running(job)) {
        planned_stop_forget(job->config); /* A start has followed that stop. */
        server_start(job);
    }
    end_revival(job);
}
// NOLINTEND(misc-no-recursion)

/* --- Without a controller */

/* A server that is merely down stays down. */
static bool needs_revival(struct job *job, const json_t *trial)
{
    return trial_has(trial, "reviving") ||
           (trial_awaits_start(trial) && !local_is_running(job) &&
            planned_stop_read(job->config, NULL) != STOP_WAITING &&
            unit_failed_to_start(job, moment_ms(json_object_get(trial, "since"))));
}

static bool has_stale_guard(const struct job *job, const json_t *trial)
{
    char name[POSTMASTER_NAME_SIZE];
    return moment_has_passed(json_object_get(json_object_get(trial, "edits"), "until")) &&
           strcmp(trial_name_postmaster(job->data, name), json_text_at(trial, "postmaster")) == 0;
}

static bool may_release_limits(struct job *job, const json_t *trial)
{
    json_t *copy = json_deep_copy(trial);
    if (!trial_has(trial, "held") || trial_has(trial, "held_for_start")) {
        return false;
    }
    (void)hold_limits(job, copy);
    return !json_equal(json_object_get(copy, "held"), json_object_get(trial, "held"));
}

bool rollback_is_due(struct job *job)
{
    char name[POSTMASTER_NAME_SIZE];
    const json_t *trial = trial_load(job->config);
    return journal_has_server(job) &&
           (trial_has(trial, "writing") || moment_has_passed(json_object_get(trial, "confirm_by")) ||
            has_new_postmaster(job, trial, name) || has_stale_guard(job, trial) ||
            needs_revival(job, trial) || may_release_limits(job, trial));
}

void rollback_settle(struct job *job)
{
    json_t *trial = trial_load(job->config);
    if (needs_revival(job, trial)) { /* First, so that a version that does not start gets the blame. */
        rollback_revive(job);
    }
    after_start(job);
    trial = trial_load(job->config);
    if (moment_has_passed(json_object_get(trial, "confirm_by"))) {
        rollback_to_previous(job, trial, "timeout", "no controller confirmed it in time");
    }
    if (has_stale_guard(job, trial)) {
        set(trial, "edits", NULL);
        rollback_save(job, trial);
    }
    if (strcmp(job->verb, VERB_SETTLE) == 0 && may_release_limits(job, trial)) {
        (void)hold_limits(job, trial);
        rewrite(job, trial, "back");
    }
}
