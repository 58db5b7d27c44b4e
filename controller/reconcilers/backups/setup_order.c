/* The orders of `pgregent backup`. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/names.h"
#include "controller/reconcilers/backups/internal.h"

enum { CHECK, TESTED, CREATED, STORED };
enum { EVERY_LEAST_MS = 10000 };

static const struct problem not_set_up = {.code = "backups_not_set_up",
                                          .message = "the cluster has no backup repository",
                                          .hint = "Run \"pgregent backup setup --repo\"."};

/* --- setup */

static bool check_setup(struct backups *backups, const struct core *core)
{
    const struct reconciler_host *host = backups->host;
    if (!order_admits(backups, core, INTENT_SET_UP_BACKUPS)) {
        return false;
    }
    for (const char *const *key = ARGUMENTS("every", "prove_every"); *key != NULL; key++) {
        if (json_count_at(backups->words, *key) != 0 &&
            json_count_at(backups->words, *key) < EVERY_LEAST_MS) {
            runner_reply(&backups->order, ERR_INVALID,
                         PROBLEM(.message = PHRASE("%s: expected 0, or at least 10s", *key)));
            return false;
        }
    }
    if (json_object_get(backups->words, "time_zone") != NULL && json_count_at(backups->words, "at_ms") == 0) {
        runner_reply(&backups->order, ERR_INVALID, PROBLEM(.message = "time_zone requires at"));
        return false;
    }
    if (!backups_name_repository(backups, core)) {
        return runner_refuse(&backups->order, not_set_up);
    }
    backups->left = backups_find_agents(backups, core);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const char *name = backups_node_name(core, i);
        if (*name != '\0' && json_is_null(host->agent_backup(host->data, core, i))) {
            return runner_refuse(&backups->order,
                                 PROBLEM(.code = "agent_outdated", .subject = name,
                                         .message = PHRASE("the agent of %s is too old for backups", name),
                                         .hint = "Upgrade pgregent there, and restart pgregent-agent."));
        }
    }
    const char *primary = backups_node_name(core, core->record.primary);
    return ((backups->left & NODE_BIT(core->record.primary)) != 0 && backups_primary_is_up(core)) ||
           runner_refuse(
               &backups->order,
               PROBLEM(.code = "agent_unreachable", .subject = primary,
                       .message = PHRASE("the primary %s or its agent does not answer", primary),
                       .hint = "Backups need pgregent-agent on every node. Run \"pgregent status\"."));
}

static bool is_upgrade(const struct backups *backups, const struct core *core)
{
    const uint64_t identifier = strtoull(json_text_at(backups->found, "system_identifier"), NULL, 10);
    return identifier != 0 && identifier != core->record.system_identifier;
}

/* Keeps what pgBackRest has warned of in the last answer, unless another node has said the same. */
static void note_warning(struct backups *backups)
{
    json_t *warning = json_object_get(backups->order.job.result, "warning");
    if (json_object_get(backups->found, "warnings") == NULL) {
        (void)json_object_set_new(backups->found, "warnings", json_array());
    }
    json_t *warnings = json_object_get(backups->found, "warnings");
    JSON_EACH (known, warnings) {
        if (json_equal(known, warning)) {
            return;
        }
    }
    if (json_is_string(warning)) {
        (void)json_array_append(warnings, warning);
    }
}

static bool judge_test(struct backups *backups, const struct core *core)
{
    json_t *result = backups->order.job.result;
    const json_t *shown = json_object_get(result, "shown");
    const char *name = backups_node_name(core, backups->asked);
    const bool is_forced = json_flag_at(backups->words, "force");
    backups->found = backups->found != NULL ? backups->found : json_incref(result);
    note_warning(backups);
    (void)json_object_set(backups->found, "zone", json_object_get(result, "zone"));
    if (json_flag_at(result, "needs_restart")) {
        (void)json_object_set_new(backups->found, "needs_restart", json_true());
    }
    if (!json_equal(shown, json_object_get(backups->found, "shown")) ||
        !json_text_is(result, "system_identifier", json_text_at(backups->found, "system_identifier"))) {
        return runner_refuse(
            &backups->order,
            PROBLEM(.code = "repository_not_shared", .subject = name,
                    .message = PHRASE(
                        "%s sees another repository than the other nodes, or has another state_dir", name),
                    .hint = "Compare the hosts' name resolution, and their agent.yaml."));
    }
    if (is_upgrade(backups, core) && !(is_forced && json_flag_at(result, "is_older"))) {
        return runner_refuse(
            &backups->order,
            PROBLEM(.code = "repository_foreign",
                    .message = PHRASE("the stanza \"%s\" in %s belongs to another cluster",
                                      json_text_at(shown, "stanza"), json_text_at(shown, "location")),
                    .detail =
                        PHRASE("Its system identifier is %s, and this cluster's is %" PRIu64 ".",
                               json_text_at(result, "system_identifier"), core->record.system_identifier),
                    .hint =
                        json_flag_at(result, "is_older")
                            ? "Choose another path or --stanza. If pg_upgrade has made this cluster of that one, pass --force."
                            : "Choose another path or --stanza. To get that cluster's data, run \"pgregent restore --repo\"."));
    }
    return is_forced || !json_flag_at(result, "archives_elsewhere") ||
           runner_refuse(
               &backups->order,
               PROBLEM(.code = "archive_in_use", .subject = name,
                       .message = PHRASE("%s has an archive_command or archive_library of its own", name),
                       .detail = "pgregent would replace it, and WAL would go only to this repository.",
                       .hint = "If that is what you want, pass --force."));
}

/* "14 days" or "2 full backups". One cannot be compared with the other. */
static bool is_lower(const char *retention, const char *former)
{
    return *former != '\0' && (strtoul(retention, NULL, 10) < strtoul(former, NULL, 10) ||
                               ends_with(retention, "days") != ends_with(former, "days"));
}

/* NULL: the order has none. */
static json_t *name_zone(const json_t *words)
{
    return json_object_get(words, "time_zone") == NULL
               ? NULL
               : json_pack("{s:s, s:I}", "name", json_text_at(words, "time_zone"), "at_ms",
                           (json_int_t)json_count_at(words, "at_ms"));
}

static json_t *compose(struct backups *backups, const struct core *core)
{
    static const char *const keys[][2] = {
        {"every", "every_ms"}, {"full_every", "full_every_ms"}, {"prove_every", "prove_every_ms"}};
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO);
    (void)json_object_set(backups->words, "shown", json_object_get(backups->found, "shown"));
    json_t *next = schedule_adopt(memo, backups->words, core);
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (json_object_get(backups->words, keys[i][0]) != NULL) {
            json_put_number(next, keys[i][1], json_count_at(backups->words, keys[i][0]));
        }
    }
    if (json_count_at(backups->words, "at_ms") != 0) {
        json_put_number(next, "at_ms", json_count_at(backups->words, "at_ms"));
        (void)json_object_del(next, "zone");
        /* If no agent can describe it now, a later survey may. */
        const json_t *described = json_object_get(backups->found, "zone");
        (void)json_object_set_new(next, "zone",
                                  described != NULL ? json_deep_copy(described) : name_zone(backups->words));
    }
    /* The operator needs room now, even within the days after a restore. */
    if (is_lower(json_text_at(json_object_get(next, "shown"), "retention"),
                 json_text_at(json_object_get(memo, "shown"), "retention")) &&
        json_object_get(next, "catalog") != NULL) {
        schedule_want(next, "expire");
        (void)json_object_del(next, "restored_ms");
    }
    json_decref(backups->order.answer);
    backups->order.answer = backups_show_policy(next);
    (void)json_object_update_new(
        backups->order.answer,
        json_pack("{s:b, s:I, s:b, s:b, s:b}", "needs_restart", json_flag_at(backups->found, "needs_restart"),
                  "backups", (json_int_t)json_count_at(backups->found, "backups"), "is_new",
                  json_object_get(next, "catalog") == NULL || is_upgrade(backups, core),
                  "has_archive_timeout", json_flag_at(backups->found, "has_timeout"), "dry_run",
                  json_flag_at(backups->words, "dry_run")));
    for (const char *const *key = ARGUMENTS("has_backups", "expiring_backups", "left_out", "warnings");
         *key != NULL; key++) {
        (void)json_object_set(backups->order.answer, *key, json_object_get(backups->found, *key));
    }
    return next;
}

void order_setup(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    if (runner->stage == STORED) {
        runner_answer(runner);
        return;
    }
    if (runner->stage == CHECK ? !check_setup(backups, core)
                               : !order_has_succeeded(backups, core) ||
                                     (runner->stage == TESTED && !judge_test(backups, core))) {
        return;
    }
    if (order_next_node(backups)) {
        const char *token = runner->stage == CHECK                    ? "leave"
                            : json_flag_at(backups->found, "is_full") ? "none"
                            : backups->left == 0                      ? "take"
                                                                      : "expect";
        const bool foresees = runner->stage == CHECK && json_flag_at(backups->words, "dry_run");
        runner->stage = TESTED;
        backups_call(backups, runner, backups->asked, backups->words, "test",
                     json_pack("{s:s, s:b, s:o*}", "token", token, "foresees", foresees, "zone",
                               name_zone(backups->words)),
                     CALL_MS);
    } else if (json_flag_at(backups->words, "dry_run")) {
        json_decref(compose(backups, core));
        runner_answer(runner);
    } else if (runner->stage == TESTED) {
        runner->stage = CREATED;
        backups->asked = core->record.primary;
        backups_call(backups, runner, backups->asked, backups->words, "create",
                     json_pack("{s:b}", "upgrades", is_upgrade(backups, core)), CALL_MS);
    } else {
        runner->stage = STORED;
        note_warning(backups);
        job_save(&runner->job, BACKUPS_MEMO, compose(backups, core));
    }
}

/* --- run and off */

void order_run(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    const json_t *memo = backups_memo(backups, core, BACKUPS_MEMO);
    const char *kind =
        json_object_get(backups->words, "task") != NULL ? json_text_at(backups->words, "task") : "backup";
    struct kept_problem why;
    if (runner->stage == STORED) {
        runner_answer(runner);
    } else if (strcmp(kind, "backup") != 0 && strcmp(kind, "proof") != 0 && strcmp(kind, "survey") != 0) {
        runner_reply(runner, ERR_INVALID, PROBLEM(.message = "task: expected backup, proof or survey"));
    } else if (memo == NULL) {
        (void)runner_refuse(runner, not_set_up);
    } else if (strcmp(kind, "survey") != 0 &&
               backups_lack_repository(backups, core, core->record.primary, &why)) {
        (void)runner_refuse(runner, problem_borrow(&why));
    } else if (strcmp(kind, "survey") == 0 || order_admits(backups, core, INTENT_BACKUP)) {
        json_t *next = backups_revise(memo, core);
        schedule_want(next, kind);
        if (json_flag_at(backups->words, "full")) {
            schedule_want(next, "full");
        }
        runner->stage = STORED;
        runner->answer = json_pack("{s:O}", "after", json_object_get(next, "serial"));
        job_save(&runner->job, BACKUPS_MEMO, next);
    }
}

void order_off(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    if (runner->stage == STORED) {
        runner_answer(runner);
    } else if (order_admits(backups, core, INTENT_SET_UP_BACKUPS)) {
        runner->stage = STORED;
        runner->answer = json_object();
        job_save(&runner->job, BACKUPS_MEMO, json_null());
    }
}
