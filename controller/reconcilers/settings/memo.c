#include "controller/reconcilers/settings/memo.h"

#include <string.h>

#include "base/clock.h"
#include "base/fields.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/names.h"
#include "cluster/declaration.h"
#include "cluster/pool_settings.h"
#include "cluster/way_back.h"

enum { HISTORY_ENTRIES_MAX = 50, HISTORY_BYTES_MAX = 128 * 1024 };

#define X(name, text) text,
const char *const version_state_names[VERSION_STATE_NR] = {VERSION_STATE_MAP(X)};
#undef X

/* --- Reading */

const json_t *memo_trial(const json_t *memo)
{
    return json_object_get(memo, "trial");
}

const json_t *memo_fallback(const json_t *memo)
{
    const json_t *previous = json_object_get(memo_trial(memo), "previous");
    return previous != NULL ? previous : json_object_get(memo, "good");
}

int64_t memo_version(const json_t *object)
{
    return (int64_t)json_count_at(object, "version");
}

enum version_state memo_state(const json_t *object)
{
    for (enum version_state state = 0; state < VERSION_STATE_NR; state++) {
        if (json_text_is(object, "state", version_state_names[state])) {
            return state;
        }
    }
    return VERSION_APPLIED;
}

static json_t *find_entry(const json_t *memo, int64_t version)
{
    JSON_EACH (entry, json_object_get(memo, "history")) {
        if (memo_version(entry) == version) {
            return entry;
        }
    }
    return NULL;
}

const json_t *memo_find_entry(const json_t *memo, int64_t version)
{
    return find_entry(memo, version);
}

static const json_t *find_declared(const json_t *memo)
{
    const json_t *trial = memo_trial(memo);
    return trial == NULL || memo_state(trial) == VERSION_ROLLING_BACK ? memo_fallback(memo) : trial;
}

const json_t *settings_declaration(const json_t *memo)
{
    return json_object_get(find_declared(memo), "declaration");
}

int64_t settings_version(const json_t *memo)
{
    return memo_version(find_declared(memo));
}

/* A session reads these only when it starts, or PgBouncer remembers them from then. An extension may do either. */
static bool is_read_at_login(const char *name)
{
    static const char *const patterns[] = {"*_preload_libraries",
                                           "log_*connections",
                                           "jit_*_support",
                                           "ignore_system_indexes",
                                           "post_auth_delay",
                                           "temp_buffers",
                                           "ssl_*",
                                           "timezone",
                                           "*style",
                                           "standard_conforming_strings",
                                           "client_encoding",
                                           "application_name",
                                           "search_path",
                                           "*.*",
                                           NULL};
    return matches_any(patterns, name);
}

enum reach memo_trial_reach(const json_t *memo)
{
    const json_t *changes = json_object_get(memo_find_entry(memo, memo_version(memo_trial(memo))), "changes");
    enum reach reach = REACH_SERVERS;
    JSON_EACH (change, changes) {
        const char *name = json_text_at(change, "name");
        const bool is_rule = json_text_is(change, "section", "hba");
        /* The agents see for themselves when the primary's rules change. */
        if (starts_with(name, POOL_PREFIX) ||
            (is_rule && *json_text_at(change, "node") == '\0' && !json_text_is(change, "on", "standbys"))) {
            reach = REACH_POOLERS;
        } else if (is_rule || is_read_at_login(name)) {
            return REACH_POOLED_SESSIONS;
        }
    }
    return reach;
}

json_t *memo_show_entry(const json_t *entry)
{
    char time[CLOCK_TEXT_SIZE];
    return json_pack("{s:I, s:s, s:s, s:O?, s:s, s:O?, s:O?}", "version", (json_int_t)memo_version(entry),
                     "operator", json_text_at(entry, "operator"), "time",
                     clock_format((int64_t)json_count_at(entry, "time_ms"), time, sizeof time), "changes",
                     json_object_get(entry, "changes"), "state", json_text_at(entry, "state"), "node",
                     json_object_get(entry, "node"), "reason", json_object_get(entry, "reason"));
}

json_t *settings_history(const json_t *memo)
{
    json_t *shown = json_array();
    JSON_EACH (entry, json_object_get(memo, "history")) {
        (void)json_array_append_new(shown, memo_show_entry(entry));
    }
    return shown;
}

/* --- Changing a copy */

static void set_text(json_t *object, const char *key, const char *text)
{
    if (text == NULL) {
        (void)json_object_del(object, key);
    } else {
        (void)json_object_set_new(object, key, fields_encode_text(text, strlen(text) + 1));
    }
}

static void set_number(json_t *object, const char *key, int64_t number)
{
    (void)json_object_set_new(object, key, json_integer(number));
}

static void set_state(json_t *memo, json_t *trial, enum version_state state)
{
    set_text(trial, "state", version_state_names[state]);
    set_text(find_entry(memo, memo_version(trial)), "state", version_state_names[state]);
}

static void set_wish(json_t *trial, const struct settings_proposal *proposal, uint64_t restart_id)
{
    set_text(trial, "operator", proposal->operator_name);
    (void)json_object_set_new(trial, "restarts", json_boolean(proposal->restarts || proposal->at_ms != 0));
    set_number(trial, "at_ms", proposal->at_ms);
    set_number(trial, "restart_id", (int64_t)restart_id);
}

static void finish_rollback(json_t *memo, json_t *trial)
{
    json_t *previous = json_object_get(trial, "previous");
    set_state(memo, trial, VERSION_ROLLED_BACK);
    (void)(previous != NULL ? json_object_set(memo, "trial", previous) : json_object_del(memo, "trial"));
}

static void supersede_previous(json_t *memo, json_t *trial)
{
    json_t *previous = json_object_get(trial, "previous");
    if (previous != NULL) {
        set_state(memo, previous, VERSION_SUPERSEDED);
        (void)json_object_del(trial, "previous");
    }
}

static void append_entry(json_t *memo, json_t *entry)
{
    json_t *history = json_object_get(memo, "history");
    (void)json_array_append_new(history, entry);
    while (json_array_size(history) > HISTORY_ENTRIES_MAX ||
           (json_array_size(history) > 1 && json_dumpb(history, NULL, 0, JSON_COMPACT) > HISTORY_BYTES_MAX)) {
        (void)json_array_remove(history, 0);
    }
}

json_t *memo_begin(const json_t *memo, const struct new_trial *given)
{
    const struct settings_proposal *proposal = given->proposal;
    json_t *next = memo != NULL ? json_deep_copy(memo) : json_pack("{s:[]}", "history");
    json_t *earlier = json_object_get(next, "trial"), *parameters = json_deep_copy(given->parameters);
    (void)json_object_update(parameters, json_object_get(earlier, "parameters"));
    if (earlier != NULL && memo_state(earlier) == VERSION_ROLLING_BACK) {
        finish_rollback(next, earlier);
        earlier = json_object_get(next, "trial");
    }
    json_t *trial = json_pack("{s:I, s:o, s:o, s:o, s:O*}", "version", (json_int_t)given->version,
                              "declaration", json_deep_copy(proposal->declaration), "parameters", parameters,
                              "probed", json_deep_copy(given->probed), "previous", earlier);
    json_t *entry = json_pack("{s:I, s:I, s:o}", "version", (json_int_t)given->version, "time_ms",
                              (json_int_t)given->time_ms, "changes",
                              declaration_differences(settings_declaration(memo), proposal->declaration));
    set_text(entry, "operator", proposal->operator_name);
    set_wish(trial, proposal, given->restart_id);
    if (!proposal->restarts && proposal->at_ms == 0 && earlier != NULL &&
        memo_state(earlier) == VERSION_SCHEDULED) {
        (void)json_object_set_new(trial, "restarts", json_true()); /* Another change does not cancel it. */
        (void)json_object_set(trial, "at_ms", json_object_get(earlier, "at_ms"));
    }
    (void)json_object_set_new(trial, "has_waited", json_boolean(earlier != NULL));
    append_entry(next, entry);
    set_state(next, trial, VERSION_TRYING);
    set_number(next, "last", given->version);
    (void)json_object_set_new(next, "trial", trial);
    return next;
}

json_t *memo_ask_restart(const json_t *memo, const struct settings_proposal *proposal, uint64_t restart_id)
{
    json_t *next = json_deep_copy(memo), *trial = json_object_get(next, "trial");
    set_wish(trial, proposal, restart_id);
    set_state(next, trial, proposal->at_ms != 0 ? VERSION_SCHEDULED : VERSION_RESTARTING);
    set_text(find_entry(next, memo_version(trial)), "node", NULL);
    set_text(find_entry(next, memo_version(trial)), "reason", NULL);
    return next;
}

/* Gives the parameters @names in @scope the values that @good has for them. */
static void take_parameters(json_t *scope, const json_t *good, json_t *names)
{
    const char *name;
    json_t *ignored;
    if (json_object_get(scope, "parameters") == NULL) {
        (void)json_object_set_new(scope, "parameters", json_object());
    }
    json_t *parameters = json_object_get(scope, "parameters");
    json_object_foreach(names, name, ignored)
    {
        json_t *value = json_object_get(json_object_get(good, "parameters"), name);
        (void)(value != NULL ? json_object_set(parameters, name, value) : json_object_del(parameters, name));
    }
}

/* The declaration on trial without its changes that need a restart. NULL: that would be too large. */
static json_t *give_up_restart(const json_t *trial, const json_t *good)
{
    json_t *kept = json_deep_copy(json_object_get(trial, "declaration")), *nodes = json_object(),
           *normal = NULL, *scope;
    json_t *names = json_object_get(trial, "parameters");
    const char *node;
    struct error err;
    json_object_foreach(json_object_get(good, "nodes"), node, scope)
    {
        (void)json_object_set_new(nodes, node, json_object());
    }
    (void)json_object_update(nodes, json_object_get(kept, "nodes"));
    (void)json_object_set_new(kept, "nodes", nodes);
    take_parameters(kept, good, names);
    json_object_foreach(nodes, node, scope)
    {
        take_parameters(scope, json_object_get(json_object_get(good, "nodes"), node), names);
    }
    const bool is_valid = declaration_read(kept, &normal, &err) == ERR_OK;
    json_decref(kept);
    return is_valid ? normal : NULL;
}

/* What is to be declared in place of @trial, which has failed for @reason. @is_proven: it has worked on all nodes. */
static json_t *find_way_back(const json_t *memo, const json_t *trial, bool is_proven, const char *reason)
{
    const json_t *good = json_object_get(memo_fallback(memo), "declaration");
    json_t *normal = NULL;
    struct error err;
    if (is_proven && json_is_true(json_object_get(trial, "has_waited"))) {
        normal = give_up_restart(trial, good);
    }
    if (normal == NULL) {
        const unsigned kept = is_proven ? GUARDS_ALL & ~(way_back_blames(reason) & GUARDS_PARAMETERS) : 0;
        json_t *composed = way_back_compose(good, json_object_get(trial, "declaration"), kept, reason);
        if (declaration_read(composed, &normal, &err) != ERR_OK) { /* It is too large. */
            normal = good != NULL ? json_deep_copy(good) : json_object();
        }
        json_decref(composed);
    }
    return normal;
}

/* The version that waits for its restart goes on waiting as @version, with @declaration. */
static void renew_previous(json_t *memo, json_t *previous, int64_t version, json_t *declaration)
{
    json_t *entry = json_deep_copy(find_entry(memo, memo_version(previous)));
    if (entry != NULL) {
        set_text(find_entry(memo, memo_version(previous)), "state", version_state_names[VERSION_SUPERSEDED]);
        set_number(entry, "version", version);
        (void)json_object_set_new(
            entry, "changes", declaration_differences(json_object_get(previous, "declaration"), declaration));
        append_entry(memo, entry);
    }
    set_number(previous, "version", version);
    (void)json_object_set_new(previous, "declaration", declaration);
}

/* What keeps clients out stays (cluster/way_back.h), and so does all that has been in effect while the version waited. No
 * node has had the result before, so it is a new version. So is the empty declaration after a restart, because version 0
 * cannot be tried. */
static void choose_way_back(json_t *memo, json_t *trial, json_t *entry, bool is_proven)
{
    const json_t *good = json_object_get(memo_fallback(memo), "declaration");
    const bool has_waited = is_proven && json_is_true(json_object_get(trial, "has_waited"));
    const int64_t version = (int64_t)json_count_at(memo, "last") + 1;
    json_t *kept = find_way_back(memo, trial, is_proven, json_text_at(entry, "reason"));
    if (good != NULL ? !json_equal(kept, good) : json_object_size(kept) > 0) {
        set_text(entry, "reason",
                 PHRASE("%s. %s in effect, as version %lld", json_text_at(entry, "reason"),
                        has_waited  ? "What needs no restart stays"
                        : is_proven ? "Its rules and its parameters of access stay"
                                    : "The changes of rules that only shut named roles out stay",
                        (long long)version));
    } else if (!has_waited && (good != NULL || !is_proven)) {
        json_decref(kept);
        return;
    }
    set_number(memo, "last", version);
    if (json_object_get(trial, "previous") != NULL) {
        renew_previous(memo, json_object_get(trial, "previous"), version, kept);
        return;
    }
    (void)json_object_set_new(
        memo, "good",
        json_pack("{s:I, s:o, s:b}", "version", (json_int_t)version, "declaration", kept, "restores", true));
}

json_t *memo_enter(const json_t *memo, const struct transition *to)
{
    const enum version_state state = to->state;
    json_t *next = json_deep_copy(memo), *trial = json_object_get(next, "trial");
    json_t *entry = find_entry(next, memo_version(trial));
    const enum version_state before = memo_state(trial);
    if (state == VERSION_ROLLED_BACK) {
        finish_rollback(next, trial);
        return next;
    }
    set_state(next, trial, state);
    if (before != VERSION_RESTARTING ||
        state != VERSION_APPLIED) { /* `config` has yet to read a failed refresh. */
        set_text(entry, "node", to->node);
        set_text(entry, "reason", to->reason);
    }
    set_number(trial, "restart_id", (int64_t)to->restart_id);
    if (state == VERSION_ROLLING_BACK) {
        set_number(entry, "failed_ms", to->time_ms);
        (void)json_object_set_new(
            trial, "restarts",
            json_boolean(before == VERSION_RESTARTING || (before != VERSION_TRYING && to->meets_restart)));
        set_number(trial, "at_ms", 0);
        choose_way_back(next, trial, entry, before != VERSION_TRYING);
        return next;
    }
    supersede_previous(next, trial);
    if (state == VERSION_RESTART_PENDING || state == VERSION_SCHEDULED) {
        (void)json_object_set_new(trial, "has_waited", json_true());
    }
    if (state == VERSION_RESTART_PENDING) {
        (void)json_object_set_new(trial, "restarts", json_false());
        set_number(trial, "at_ms", 0);
    } else if (state == VERSION_APPLIED) {
        (void)json_object_set_new(next, "good",
                                  json_pack("{s:O, s:O}", "version", json_object_get(trial, "version"),
                                            "declaration", json_object_get(trial, "declaration")));
        (void)json_object_del(next, "trial");
    }
    return next;
}
