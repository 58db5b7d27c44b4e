/* JSON is left to the end of the worker's process. */
#include "agent/configure/configure.h"

#include <stdlib.h>
#include <string.h>

#include "agent/configure/clients.h"
#include "agent/configure/effect.h"
#include "agent/configure/rollback.h"
#include "agent/configure/staging.h"
#include "agent/server/journal.h"
#include "agent/worker/local.h"
#include "base/block.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "cluster/declaration.h"
#include "cluster/permission.h"
#include "cluster/privileged_roles.h"
#include "cluster/repository.h"

enum { CONFIRM_MS = 60000, CONFIRM_MOST_MS = 3600000, GUARD_MS = 600000 };

/* A version that is being checked or tried. */
struct change {
    json_t *trial;
    struct declared_paths paths;
    uint64_t version;
    json_t *settings;
    json_t *present; /* The settings that the files have. */
    json_t *altered; /* The changes to postgresql.auto.conf that go with it. */
};

static bool is_action(const struct job *job, const char *action)
{
    return strcmp(json_text_at(job->arguments, "action"), action) == 0;
}

bool configure_only_reads(const struct job *job)
{
    return strcmp(job->verb, AGENT_CONFIGURE) == 0 && (is_action(job, "check") || is_action(job, "refresh"));
}

static json_t *member_of(const json_t *trial, const char *state, const char *member)
{
    return json_object_get(json_object_get(trial, state), member);
}

/* Files that cannot be parsed do not tell where the others are, so the last answer is kept. */
static void find_paths(struct job *job, json_t *trial, struct declared_paths *ret_paths)
{
    static const char *const parameters[DECLARED_NR] = {
        [DECLARED_HBA] = "hba_file", [DECLARED_IDENT] = "ident_file"};
    static const char *const usual[DECLARED_NR] = {
        [DECLARED_HBA] = "pg_hba.conf", [DECLARED_IDENT] = "pg_ident.conf"};
    json_t *paths = json_object();
    trial_read_paths(trial, ret_paths);
    const char *config_file = declared_find_config(job->config, ret_paths->of[DECLARED_CONFIG]);
    for (enum declared_file file = 0; file < DECLARED_NR; file++) {
        struct program program;
        const char *path = parameters[file] == NULL ? NULL : server_show(job, parameters[file], &program);
        if (path != NULL) {
            (void)text_format(ret_paths->of[file], PATH_MAX, "%s", path);
        } else if (*ret_paths->of[file] == '\0') {
            (void)path_beside(config_file, usual[file], ret_paths->of[file]);
        }
        (void)json_object_set_new(paths, declared_sections[file], json_string(ret_paths->of[file]));
    }
    (void)json_object_set_new(trial, "paths", paths);
}

/* --- What a controller may ask for */

__attribute__((noreturn)) static void refuse_unpermitted(struct job *job, const char *what, const char *word)
{
    job_refuse(job,
               PROBLEM(.code = "setting_not_permitted", .message = TEXT("the agent does not permit %s", what),
                       .detail = "With it, a controller could run programs or reach files on the host.",
                       .hint = TEXT("Add %s to settings.allow in agent.yaml on each node, and reload "
                                    "pgregent-agent.",
                                    word)));
}

static bool is_privileged(struct job *job, const char *role)
{
    char *literal = local_quote(job, role);
    PGresult *result = local_ask(job, TEXT("SELECT WHERE %.200s::name IN (" GUARDED_ROLES_SQL ")", literal));
    bool is_found = PQntuples(result) > 0;
    PQclear(result);
    PQfreemem(literal);
    return is_found;
}

static bool differs(const struct change *change, enum declared_file file)
{
    return !json_equal(json_object_get(change->settings, declared_sections[file]),
                       json_object_get(change->present, declared_sections[file]));
}

static void require_permitted_rules(struct job *job, const struct change *change, enum declared_file file)
{
    enum { ROLE_MAX = 63 };
    const json_t *rules =
        differs(change, file) ? json_object_get(change->settings, declared_sections[file]) : NULL;
    for (size_t i = 0; i < json_array_size(rules); i++) {
        const char *rule = json_string_value(json_array_get(rules, i)), *word = NULL;
        struct names roles = {0};
        if (file == DECLARED_HBA) {
            (void)declaration_take_role(&rule);
        }
        (void)(file == DECLARED_HBA ? permits_hba_rule(&job->config->allowed, rule, &word)
                                    : permits_ident_rule(&job->config->allowed, rule, &roles, &word));
        for (size_t n = 0; word == NULL && n < roles.n; n++) {
            word = strlen(roles.list[n]) > ROLE_MAX || is_privileged(job, roles.list[n]) ? ALLOW_PRIVILEGED
                                                                                         : NULL;
        }
        names_release(&roles);
        if (word != NULL) {
            refuse_unpermitted(job, TEXT("this rule for pg_%s.conf: %s", declared_sections[file], rule),
                               word);
        }
    }
}

/* A trial shows what the rules do to pgregent's logins only while each node keeps its role. */
static void require_own_rules(struct job *job, const struct change *change)
{
    const char *path = change->paths.of[DECLARED_HBA];
    char *text =
        declaration_has_roles(change->settings) && differs(change, DECLARED_HBA) ? file_load(path) : NULL;
    if (text != NULL && block_skip(text, "roles") == NULL) {
        job_refuse(
            job,
            PROBLEM(.code = SETTINGS_REJECTED,
                    .message = PHRASE("%s has no block of rules for pgregent's roles", path),
                    .detail = "A rule for the primary or the standbys could lock them out in a failover.",
                    .hint =
                        "Put their rules at the top, between the lines \"# BEGIN pgregent roles\" and \"# END pgregent roles\"."));
    }
    free(text);
}

static bool has_rule(const json_t *rules, const json_t *rule)
{
    bool has = false;
    JSON_EACH (it, rules) {
        has |= json_equal(it, rule);
    }
    return has;
}

/* After a re-adoption the controllers know nothing of what was declared, and their first change would erase it. */
static void require_nothing_removed(struct job *job, const struct change *change)
{
    char lost[PHRASE_SIZE] = "", path[PATH_MAX];
    const char *name;
    json_t *value;
    for (enum declared_file file = DECLARED_HBA; file < DECLARED_NR; file++) {
        JSON_EACH (rule, json_object_get(change->present, declared_sections[file])) {
            if (!has_rule(json_object_get(change->settings, declared_sections[file]), rule)) {
                text_join(lost, sizeof lost, ", ", PHRASE("the rule \"%s\"", json_string_value(rule)));
            }
        }
    }
    json_object_foreach(json_object_get(change->present, "parameters"), name, value)
    {
        if (json_object_get(json_object_get(change->settings, "parameters"), name) == NULL) {
            text_join(lost, sizeof lost, ", ", name);
        }
    }
    if (*lost != '\0') {
        job_refuse(
            job,
            PROBLEM(.code = SETTINGS_REJECTED,
                    .message =
                        "the change would erase settings that were declared before the cluster was adopted again",
                    .detail = PHRASE("They are: %s.", lost),
                    .hint = PHRASE(
                        "Copy them from %s and pg_hba.conf into \"pgregent config edit\". To erase them, add --force to that command.",
                        path_beside(change->paths.of[DECLARED_CONFIG], DECLARED_FILE, path))));
    }
}

/* A value that the node has already is the choice of its own operator. */
static void require_permitted(struct job *job, const struct change *change)
{
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(change->settings, "parameters"), name, value)
    {
        struct program program;
        const char *wanted = json_string_value(value);
        if (permits_parameter(&job->config->allowed, name, wanted) ||
            (strcmp(name, "archive_command") == 0 &&
             repository_owns_command(job->config->state_dir, wanted)) ||
            json_equal(value, json_object_get(json_object_get(change->present, "parameters"), name))) {
            continue;
        }
        const char *now = server_show(job, name, &program);
        if (now == NULL || strcmp(now, wanted) != 0) {
            refuse_unpermitted(job, TEXT("this value of %s", name), name);
        }
    }
    require_permitted_rules(job, change, DECLARED_HBA);
    require_permitted_rules(job, change, DECLARED_IDENT);
}

/* --- check */

/* A value of ALTER SYSTEM would hide one that the change sets. It comes back when the change is replaced. */
static void plan_altered(struct job *job, struct change *change)
{
    const json_t *previous = json_object_get(change->trial, "previous");
    bool is_replacing = trial_has(change->trial, "confirm_by") ||
                        (previous != NULL && json_count_at(previous, "version") == change->version &&
                         json_equal(json_object_get(previous, "settings"), change->settings));
    json_t *names = json_object(), *altered = parameters_read_altered(job->data), *value;
    const char *name;
    effect_add_names(names, is_replacing ? json_object_get(previous, "settings") : change->present,
                     change->settings);
    change->altered = json_object();
    json_object_foreach(is_replacing ? json_object_get(previous, "undo") : NULL, name, value)
    {
        if (json_object_get(names, name) == NULL) {
            (void)json_object_set(change->altered, name, value);
        }
    }
    json_object_foreach(json_object_get(change->settings, "parameters"), name, value)
    {
        if (json_object_get(names, name) != NULL && json_object_get(altered, name) != NULL) {
            (void)json_object_set_new(change->altered, name, json_null());
        }
    }
}

static bool declares(const json_t *settings, const char *name)
{
    return json_object_get(json_object_get(settings, "parameters"), name) != NULL;
}

static void plan_restored(struct change *change)
{
    const char *name;
    json_t *value;
    json_object_foreach(json_object_get(change->trial, "displaced"), name, value)
    {
        if (declares(change->present, name) && !declares(change->settings, name)) {
            (void)json_object_set(change->altered, name, value);
        }
    }
}

static void read_change(struct job *job, struct change *ret_change)
{
    struct error err = {0};
    json_t *given = json_object_get(job->arguments, "settings"), *normal = NULL;
    if (!json_is_object(given)) {
        job_refuse(job, PROBLEM(.code = "request_invalid", .message = "the request has no settings"));
    }
    if (declaration_read_settings(given, &normal, &err) != ERR_OK) {
        job_refuse(job, error_problem(&err));
    }
    *ret_change = (struct change){.trial = trial_load(job->config),
                                  .version = json_count_at(job->arguments, "version"),
                                  .settings = normal};
    find_paths(job, ret_change->trial, &ret_change->paths);
    ret_change->present = declared_read(&ret_change->paths);
    plan_altered(job, ret_change);
    if (json_is_true(json_object_get(job->arguments, "restores"))) {
        plan_restored(ret_change);
    }
}

/* Sets the job's result. */
static void check(struct job *job, const struct change *change)
{
    struct staging staging;
    char fault[PHRASE_SIZE] = "";
    const json_t *pending = json_object_get(change->trial, "pending");
    json_t *names = json_object(), *waiting = json_object();
    require_permitted(job, change);
    require_own_rules(job, change);
    if (json_flag_at(job->arguments, "only_adds")) {
        require_nothing_removed(job, change);
    }
    effect_add_names(names, change->present, change->settings);
    (void)json_object_update(names, change->altered);
    effect_drop_unchanged(job, names, json_object_get(change->settings, "parameters"));
    for (size_t i = 0; i < json_array_size(pending); i++) {
        (void)json_object_set_new(waiting, json_string_value(json_array_get(pending, i)), json_true());
    }
    if (local_is_running(job)) { /* A failure from here on would leave the copies behind. */
        PQclear(local_ask(job, "SELECT"));
    }
    staging_open(job, &change->paths, change->settings, change->altered, &staging);
    json_t *changes = effect_list_changes(job, names, staging.options);
    bool restarts = effect_list_pending(changes) != NULL ||
                    effect_list_pending(effect_list_changes(job, waiting, staging.options)) != NULL;
    bool has_fault =
        staging_find_fault(job, &staging, change->settings, differs(change, DECLARED_IDENT), fault);
    staging_close(&staging);
    if (has_fault) {
        job_refuse(job, PROBLEM(.code = "settings_rejected", .message = fault));
    }
    job->result = json_pack("{s:o, s:b, s:b, s:b, s:b}", "changes", changes, "hba",
                            differs(change, DECLARED_HBA), "ident", differs(change, DECLARED_IDENT),
                            "restart", restarts, "running", local_is_running(job));
}

/* --- try */

static void note_server(struct job *job, json_t *trial)
{
    char name[POSTMASTER_NAME_SIZE];
    (void)json_object_set_new(trial, "postmaster", json_string(trial_name_postmaster(job->data, name)));
    (void)json_object_set_new(trial, "since", moment_in(0));
    if (*name != '\0') {
        (void)json_object_set_new(trial, "logins", local_list_logins(job));
    }
}

static void set_deadline(const struct job *job, json_t *trial)
{
    uint64_t ms = json_count_at(job->arguments, "confirm_within_ms");
    (void)json_object_set_new(trial, "confirm_by",
                              moment_in(ms == 0                ? CONFIRM_MS
                                        : ms < CONFIRM_MOST_MS ? ms
                                                               : CONFIRM_MOST_MS));
}

static void add_undo(struct job *job, const struct change *change, json_t *state)
{
    json_t *altered = parameters_read_altered(job->data), *undo = json_object();
    for (void *at = json_object_iter(change->altered); at != NULL;
         at = json_object_iter_next(change->altered, at)) {
        json_t *old = json_object_get(altered, json_object_iter_key(at));
        (void)json_object_set(undo, json_object_iter_key(at), old != NULL ? old : json_null());
    }
    (void)json_object_update(undo, json_object_get(state, "undo"));
    (void)json_object_set_new(state, "undo", undo);
}

static void note_displaced(struct job *job, const struct change *change)
{
    json_t *altered = parameters_read_altered(job->data), *displaced = json_object(), *value;
    const char *name;
    json_object_foreach(json_object_get(change->settings, "parameters"), name, value)
    {
        const json_t *source =
            declares(change->present, name) ? json_object_get(change->trial, "displaced") : altered;
        if (json_object_get(source, name) != NULL) {
            (void)json_object_set(displaced, name, json_object_get(source, name));
        }
    }
    (void)json_object_set_new(change->trial, "displaced", displaced);
}

static void begin_trial(struct job *job, const struct change *change)
{
    static const char *const outdated[] = {"failed", "cause", "reason", "held", "held_for_start"};
    json_t *trial = change->trial, *pending = json_array();
    uint64_t version = trial_version(job->config, trial);
    if (!trial_has(trial, "confirm_by")) {
        (void)json_object_set_new(
            trial, "previous",
            json_pack("{s:I, s:O}", "version", (json_int_t)version, "settings",
                      version != 0 ? member_of(trial, "current", "settings") : change->present));
    }
    if (!trial_has(trial, "proven")) {
        (void)json_object_set_new(trial, "proven", json_deep_copy(json_object_get(trial, "previous")));
    }
    note_displaced(job, change);
    add_undo(job, change, json_object_get(trial, "previous"));
    add_undo(job, change, json_object_get(trial, "proven"));
    (void)json_array_extend(pending, json_object_get(trial, "pending"));
    (void)json_array_extend(pending, effect_list_pending(json_object_get(job->result, "changes")));
    for (size_t i = 0; i < sizeof outdated / sizeof outdated[0]; i++) {
        (void)json_object_del(trial, outdated[i]);
    }
    (void)json_object_update(trial,
                             json_pack("{s:{s:I, s:O}, s:O, s:o, s:s}", "current", "version",
                                       (json_int_t)change->version, "settings", change->settings, "altered",
                                       change->altered, "pending", pending, "writing", "try"));
    note_server(job, trial);
    set_deadline(job, trial);
    rollback_save(job, trial);
    job_step(job, "settings.begun");
}

/* What the running server finds in the files before it loads them. Only it knows the parameters of its extensions. */
static bool finds_error(struct job *job, const struct change *change, char ret_error[PHRASE_SIZE])
{
    if (!local_is_running(job)) {
        return false;
    }
    PGresult *result = local_ask(
        job,
        TEXT("SELECT format('invalid value for parameter \"%%s\": \"%%s\"', name, f.setting)"
             " FROM pg_file_settings f JOIN pg_settings USING (name) WHERE error IS NOT NULL"
             "  AND name LIKE '%%.%%' AND context <> 'postmaster' AND f.sourcefile LIKE '%%/" DECLARED_FILE
             "'"
             " UNION ALL SELECT format('line %%s of pg_hba.conf: %%s', line_number, error)"
             " FROM pg_hba_file_rules WHERE error NOT LIKE '%%record cannot match%%' %s",
             job->version >= 15 && differs(change, DECLARED_IDENT)
                 ? "UNION ALL SELECT format('line %s of pg_ident.conf: %s', line_number, error)"
                   " FROM pg_ident_file_mappings WHERE error IS NOT NULL"
                 : ""));
    bool has_error = PQntuples(result) > 0;
    (void)text_format(ret_error, PHRASE_SIZE, "%s", has_error ? PQgetvalue(result, 0, 0) : "");
    PQclear(result);
    return has_error;
}

static void add_status(struct job *job)
{
    job->result = job->result != NULL ? job->result : json_object();
    (void)json_object_set_new(job->result, "settings", trial_describe(job->config));
}

__attribute__((noreturn)) static void refuse_rolled_back(struct job *job, const json_t *trial)
{
    unsigned long long version = json_count_at(job->arguments, "version");
    add_status(job);
    job_refuse(job, PROBLEM(.code = SETTINGS_ROLLED_BACK,
                            .message = trial_has(trial, "cause") && json_count_at(trial, "failed") == version
                                           ? TEXT("version %llu of the settings was rolled back: %s", version,
                                                  json_text_at(trial, "reason"))
                                           : TEXT("the files do not contain version %llu of the settings",
                                                  version)));
}

static void try(struct job *job)
{
    struct change change;
    char reason[PHRASE_SIZE];
    read_change(job, &change);
    check(job, &change);
    json_t *trial = change.trial;
    if (json_equal(member_of(trial, "current", "settings"), change.settings) &&
        json_equal(change.present, change.settings) && trial_version(job->config, trial) == change.version &&
        !trial_has(trial, "cause")) {
        if (trial_has(trial, "confirm_by")) {
            set_deadline(job, trial);
        }
        rollback_save(job, trial); /* The files may have moved, as in a major upgrade. */
        return;
    }
    begin_trial(job, &change);
    rollback_write_files(job, trial);
    bool has_failed = finds_error(job, &change, reason);
    if (!has_failed) {
        rollback_put_in_force(job, trial);
        has_failed = local_locks_out(job, json_object_get(trial, "logins"), reason);
    }
    if (has_failed) {
        rollback_to_previous(job, trial, "login", reason);
        refuse_rolled_back(job, trial);
    }
    job_step(job, "settings.tried");
    (void)json_object_del(trial, "writing");
    set_deadline(job, trial);
    rollback_save(job, trial);
}

/* --- The other actions */

static bool holds_version(const struct job *job, const json_t *trial)
{
    return json_count_at(json_object_get(trial, "current"), "version") ==
           json_count_at(job->arguments, "version");
}

static void confirm(struct job *job, json_t *trial)
{
    if (!holds_version(job, trial)) {
        refuse_rolled_back(job, trial);
    }
    if (json_object_del(trial, "confirm_by") == 0) {
        job_step(job, "settings.confirming");
        rollback_save(job, trial);
    }
}

static void guard(struct job *job, json_t *trial)
{
    struct declared_paths paths;
    find_paths(job, trial, &paths);
    note_server(job, trial);
    (void)json_object_del(trial, "spared");
    (void)json_object_set_new(trial, "edits",
                              json_pack("{s:s, s:o}", "state", "guarded", "until", moment_in(GUARD_MS)));
    rollback_save(job, trial);
}

static void restore(struct job *job, json_t *trial)
{
    struct declared_paths paths;
    const char *reason = json_text_at(job->arguments, "reason");
    if (!trial_has(trial, "paths")) {
        find_paths(job, trial, &paths);
    }
    if (!rollback_edits(job, trial, local_is_running(job),
                        *reason != '\0' ? reason : "a controller asked for that") &&
        strcmp(json_text_at(json_object_get(trial, "edits"), "state"), "restored") != 0) {
        job_refuse(job, PROBLEM(.code = "request_invalid",
                                .message = "the agent has no earlier configuration files to restore"));
    }
    rollback_revive(job);
}

void verb_configure(struct job *job)
{
    if (is_action(job, "check")) {
        struct change change;
        if (!journal_has_server(job)) {
            job_try_later(job, PROBLEM(.code = "needs_clone", .message = "the node needs a clone"));
        }
        read_change(job, &change);
        check(job, &change);
        clients_check_change(job, change.paths.of[DECLARED_HBA], change.present, change.settings);
        return;
    }
    if (is_action(job, "refresh")) {
        clients_refresh_pooler(job);
        return;
    }
    rollback_settle(job);
    json_t *trial = trial_load(job->config);
    if (is_action(job, "try")) {
        try(job);
    } else if (is_action(job, "confirm")) {
        confirm(job, trial);
    } else if (is_action(job, "revert")) {
        if (holds_version(job, trial) && trial_has(trial, "previous")) {
            rollback_to_previous(job, trial, "request", "a controller asked for that");
        }
    } else if (is_action(job, "guard")) {
        guard(job, trial);
    } else if (is_action(job, "restore")) {
        restore(job, trial);
    } else {
        job_refuse(job, PROBLEM(.code = "request_invalid", .message = "the request's action is unknown"));
    }
    add_status(job);
}
