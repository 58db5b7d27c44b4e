/* The orders of `pgregent restore`. All that can be known beforehand is checked before anything is stored, so that a wrong
 * target does not cost the copy of an earlier one. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "controller/diagnosis/problem_list.h"
#include "controller/reconcilers/backups/internal.h"

enum { CHECK, MARKED, PLANNED, MEASURED, STORED };
enum { ALIVE_WITHIN_MS = 5 * MINUTE_MS };

static const struct problem no_restore = {.code = "nothing_to_do", .message = "no restore is in progress"};

/* The node that is being given the restored data may be lost, or fail to start. */
static bool is_stuck(const struct backups *backups, const struct core *core,
                     const struct restore_state *restore)
{
    return restore->step == RESTORING_INSTALLING && backups->restore.failures > 0 &&
           runner_is_current(&backups->restore, core);
}

static bool refuse_late(struct backups *backups, const struct core *core)
{
    return runner_refuse(
        &backups->order,
        PROBLEM(.code = "restore_running", .message = "a restore has begun to replace the cluster's data",
                .hint =
                    PHRASE("Follow it with \"pgregent restore %s\". Afterwards you can restore to another "
                           "time, also a later one.",
                           core->cluster)));
}

/* --- restore */

static bool may_lead(const struct core *core, uint32_t node)
{
    const struct node *it = &core->record.nodes[node];
    return it->spec.promote != PROMOTE_NEVER && !it->drained && !it->fenced;
}

/* An earlier release would take it for an ordinary restore. */
static bool is_new_kind(const json_t *words)
{
    return json_flag_at(words, "in_place") || json_flag_at(words, "staging");
}

/* An agent of 0.5.0 would read the first repository, whatever branch the plan names. */
static bool knows_branches(const struct backups *backups, const struct core *core, uint32_t node)
{
    return json_object_get(backups_ask_agent(backups, core, node), "branch") != NULL;
}

static bool can_follow(const struct backups *backups, const struct core *core, uint32_t node)
{
    const json_t *era = json_object_get(backups->found, "era");
    const bool is_plain = *json_text_at(era, "home") == '\0' && !json_flag_at(era, "is_past");
    return agent_is_current(backups_ask_agent(backups, core, node)) &&
           (is_plain || knows_branches(backups, core, node));
}

/* The copy for a staging cluster gets WAL of its own, which no other copy can follow. */
static void choose_followers(const struct backups *backups, const struct core *core,
                             struct restore_state *restore)
{
    for (uint32_t i = 0; i < core->n_slots && !restore->beside && !restore->staging; i++) {
        if (i != backups->chosen && can_follow(backups, core, i) &&
            can_follow(backups, core, backups->chosen) && !(restore->in_place && i == core->record.primary)) {
            (void)text_format(restore->followers[restore->n_followers++], NAME_SIZE, "%s",
                              backups_node_name(core, i));
        }
    }
}

/* Rather a standby: the copy costs disk and processors, and a restore that is given up then leaves the primary whole. */
static void take_next_able(struct backups *backups, const struct core *core)
{
    const nodeset able = backups->able, others = able & ~NODE_BIT(core->record.primary);
    backups->chosen = backups_choose_standby(core, able);
    if (backups->chosen == NO_NODE) {
        backups->chosen = (uint32_t)__builtin_ctz(others != 0 ? others : able);
    }
    backups->able &= ~NODE_BIT(backups->chosen);
}

static bool choose_node(struct backups *backups, const struct core *core)
{
    const bool is_branched = *branch_of(backups_memo(backups, core, BACKUPS_MEMO)) != '\0';
    const char *name = json_text_at(backups->words, "node");
    const uint32_t named = record_find(&core->record, name);
    nodeset able = backups_find_agents(backups, core);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        able &= json_flag_at(backups->words, "beside") || may_lead(core, i) ? able : ~NODE_BIT(i);
        able &= !is_branched || knows_branches(backups, core, i) ? able : ~NODE_BIT(i);
    }
    for (uint32_t i = 0; i < core->n_slots && is_new_kind(backups->words); i++) {
        const char *node = backups_node_name(core, i);
        if ((backups_find_agents(backups, core) & NODE_BIT(i)) != 0 && !can_follow(backups, core, i)) {
            return runner_refuse(
                &backups->order,
                PROBLEM(.code = "agent_outdated", .subject = node,
                        .message = PHRASE("the agent of %s is too old for --in-place and --staging", node),
                        .hint = "Upgrade pgregent there, and restart pgregent-agent."));
        }
    }
    /* The primary's data is the way back. */
    if (json_flag_at(backups->words, "in_place") && (able & ~NODE_BIT(core->record.primary)) != 0) {
        able &= ~NODE_BIT(core->record.primary);
    }
    if (*name != '\0' && named == NO_NODE) {
        return runner_refuse(&backups->order,
                             PROBLEM(.code = "unknown_node", .subject = name,
                                     .message = PHRASE("%s is not a node of this cluster", name)));
    }
    able &= named != NO_NODE ? NODE_BIT(named) : able;
    if (able == 0) {
        return runner_refuse(
            &backups->order,
            PROBLEM(.code = "no_candidate", .subject = name,
                    .message =
                        PHRASE("%s can take the restore", named != NO_NODE ? "only another node" : "no node"),
                    .detail =
                        "It needs an agent that answers and, without --beside, a node that may be promoted. "
                        "--in-place needs a standby.",
                    .hint = PHRASE("Run \"pgregent status %s\".", core->cluster)));
    }
    backups->able = able;
    take_next_able(backups, core);
    return true;
}

static bool check_restore(struct backups *backups, const struct core *core)
{
    struct restore_state restore = backups_restore(backups, core);
    const bool is_beside = json_flag_at(backups->words, "beside");
    if (json_object_get(backups->words, "target") == NULL) {
        runner_reply(&backups->order, ERR_INVALID, PROBLEM(.message = "target is required"));
        return false;
    }
    const bool is_unconfirmed =
        !json_flag_at(backups->words, "confirmed") && !json_flag_at(backups->words, "dry_run");
    if ((is_beside && is_new_kind(backups->words)) ||
        (json_flag_at(backups->words, "in_place") && is_unconfirmed)) {
        runner_reply(&backups->order, ERR_INVALID,
                     PROBLEM(.message = is_beside ? "beside excludes in_place and staging"
                                                  : "in_place requires confirmed"));
        return false;
    }
    if (restore.is_replacing &&
        (is_beside || !(record_is_restoring(&core->record) || is_stuck(backups, core, &restore)))) {
        return refuse_late(backups, core);
    }
    if (!backups_name_repository(backups, core)) {
        return runner_refuse(&backups->order, PROBLEM(.code = "backups_not_set_up",
                                                      .message = "the cluster has no backup repository",
                                                      .hint = "Name one with --repo and --repo-config."));
    }
    return (!is_new_kind(backups->words) || order_admits(backups, core, INTENT_USE_FORMAT_5)) &&
           order_admits(backups, core, is_beside ? INTENT_RESTORE_BESIDE : INTENT_RESTORE) &&
           choose_node(backups, core);
}

static bool is_foreign(const struct backups *backups, const struct core *core)
{
    return strtoull(json_text_at(backups->found, "system_identifier"), NULL, 10) !=
           core->record.system_identifier;
}

/* The restored cluster goes on archiving there. Two clusters would give their timelines the same numbers. */
static bool judge_plan(struct backups *backups, const struct core *core)
{
    const char *location = json_text_at(json_object_get(backups->found, "shown"), "location");
    const int64_t until_ms = json_time_at(backups->found, "until_ms");
    const int64_t initdb_ms = (int64_t)(core->record.system_identifier >> 32) * 1000;
    if (json_flag_at(backups->words, "staging") &&
        backups_is_own_repository(backups, core, json_object_get(backups->found, "shown"))) {
        return runner_refuse(
            &backups->order,
            PROBLEM(.code = "repository_foreign",
                    .message = PHRASE("%s has the backups of this cluster itself", location),
                    .hint = "Run \"pgregent restore --staging\" on a host of the staging cluster, and "
                            "name production's repository with --repo."));
    }
    if (json_flag_at(backups->words, "beside") || json_flag_at(backups->words, "staging") ||
        !is_foreign(backups, core)) {
        return true;
    }
    if (until_ms > initdb_ms && core->wall_ms - until_ms < ALIVE_WITHIN_MS) {
        return runner_refuse(
            &backups->order,
            PROBLEM(.code = "repository_foreign",
                    .message = PHRASE("another cluster still archives to %s", location),
                    .detail = PHRASE("It has last written there at %s.", UTC(until_ms)),
                    .hint =
                        "Shut that cluster down for good, and wait five minutes. To read its data, pass --beside; to fill this cluster with it, --staging."));
    }
    return json_flag_at(backups->words, "force") ||
           runner_refuse(
               &backups->order,
               PROBLEM(.code = "repository_foreign",
                       .message = PHRASE("%s has the backups of another cluster", location),
                       .detail = PHRASE("Its system identifier is %s, and this cluster's is %" PRIu64 ".",
                                        json_text_at(backups->found, "system_identifier"),
                                        core->record.system_identifier),
                       .hint =
                           "If that cluster is gone for good and these hosts are to take its place, pass --force. For a staging cluster, pass --staging."));
}

static void ask_for_plan(struct backups *backups, const struct core *core)
{
    const json_t *words = backups->words;
    backups->order.stage = PLANNED;
    backups->asked = backups->chosen;
    backups->left =
        json_flag_at(words, "beside") ? 0 : backups_find_agents(backups, core) & ~NODE_BIT(backups->chosen);
    backups_call(backups, &backups->order, backups->chosen, words, "plan",
                 json_pack("{s:O*, s:b, s:b, s:I, s:s, s:s, s:I, s:b, s:I}", "marked_branch",
                           json_object_get(words, "marked_branch"), "staging", json_flag_at(words, "staging"),
                           "in_place", json_flag_at(words, "in_place"), "marked_lsn",
                           (json_int_t)json_count_at(words, "marked_lsn"), "to",
                           json_text_at(words, "target"), "backup", json_text_at(words, "backup"), "timeline",
                           (json_int_t)json_count_at(words, "timeline"), "beside",
                           json_flag_at(words, "beside"), "marked_ms",
                           (json_int_t)json_count_at(words, "marked_ms")),
                 CALL_MS);
}

static void store_restore(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    const json_t *words = backups->words;
    const struct restore_state last = backups_restore(backups, core);
    const uint64_t id = backups_next_serial(last.serial, core);
    struct restore_state next = {.serial = last.serial,
                                 .id = id,
                                 .first_id = id,
                                 .time_ms = core->wall_ms,
                                 .beside = json_flag_at(words, "beside"),
                                 .in_place = json_flag_at(words, "in_place"),
                                 .staging = json_flag_at(words, "staging"),
                                 .confirmed =
                                     json_flag_at(words, "confirmed") && !json_flag_at(words, "beside"),
                                 .repository = json_object_get(words, "repository"),
                                 .source = json_object_get(words, "source"),
                                 .shown = json_object_get(backups->found, "shown"),
                                 .marked_ms = json_count_at(words, "marked_ms"),
                                 .epoch = core->record.epoch};
    (void)text_format(next.operator_name, sizeof next.operator_name, "%s", json_text_at(words, "operator"));
    (void)text_format(next.node, sizeof next.node, "%s", backups_node_name(core, backups->chosen));
    fields_read(&restore_plan_schema, backups->found, &next.plan);
    choose_followers(backups, core, &next);
    runner->answer = json_pack(
        "{s:I, s:s, s:s, s:s, s:I, s:I, s:s, s:b, s:b, s:b, s:[]}", "id", (json_int_t)id, "node", next.node,
        "target", next.plan.to, "backup", next.plan.backup, "timeline", (json_int_t)next.plan.timeline,
        "size_bytes", (json_int_t)next.plan.size_bytes, "location", json_text_at(next.shown, "location"),
        "is_foreign", is_foreign(backups, core), "is_archive_behind", json_flag_at(words, "is_behind"),
        "dry_run", json_flag_at(words, "dry_run"), "followers");
    for (unsigned i = 0; i < next.n_followers; i++) {
        (void)json_array_append_new(json_object_get(runner->answer, "followers"),
                                    json_string(next.followers[i]));
    }
    if (json_flag_at(words, "dry_run")) {
        runner_answer(runner);
    } else if (last.is_replacing && last.serial != json_count_at(words, "replaces")) {
        (void)refuse_late(backups, core);
    } else {
        runner->stage = STORED;
        restore_save(&runner->job, next, next.in_place ? RESTORING_STOPPING : RESTORING_COPYING);
    }
}

void order_restore(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    const json_t *policy = backups_memo(backups, core, BACKUPS_MEMO);
    const bool is_own = json_text_is(policy, "repository", json_text_at(backups->words, "repository"));
    uint64_t lsn;
    switch (runner->stage) {
    case CHECK:
        json_put_number(backups->words, "replaces", backups_restore(backups, core).serial);
        if (!check_restore(backups, core)) {
            return;
        }
        if (policy == NULL || !backups_primary_is_up(core) ||
            backups_ask_agent(backups, core, core->record.primary) == NULL) {
            ask_for_plan(backups, core);
            return;
        }
        runner->stage = MARKED;
        backups_call(backups, runner, core->record.primary, policy, "mark", NULL, MARK_MS);
        return;
    case MARKED:
        json_put_number(backups->words, "marked_ms",
                        is_own ? json_count_at(runner->job.result, "time_ms") : 0);
        json_put_number(backups->words, "marked_lsn",
                        lsn_parse(json_text_at(runner->job.result, "lsn"), &lsn) ? lsn : 0);
        (void)json_object_set(backups->words, "marked_branch", json_object_get(runner->job.result, "branch"));
        (void)json_object_set_new(backups->words, "is_behind",
                                  json_boolean(is_own && runner->job.code != ERR_OK));
        ask_for_plan(backups, core);
        return;
    case PLANNED:
    case MEASURED:
        /* Another host may have the release of the backup. */
        if (runner->stage == PLANNED && runner->job.code != ERR_OK && backups->able != 0 &&
            strcmp(runner->job.problem.code, "program_missing") == 0) {
            take_next_able(backups, core);
            ask_for_plan(backups, core);
            return;
        }
        backups->found = backups->found != NULL ? backups->found : json_incref(runner->job.result);
        backups->has_met_gap |=
            is_own && runner->job.code != ERR_OK && strcmp(runner->job.problem.code, "backup_gap") == 0;
        if (!order_has_succeeded(backups, core) || (runner->stage == PLANNED && !judge_plan(backups, core))) {
            return;
        }
        runner->stage = MEASURED;
        if (order_next_node(backups)) {
            backups_call(backups, runner, backups->asked, backups->words, "room",
                         json_pack("{s:I, s:I, s:b}", "size_bytes",
                                   (json_int_t)json_count_at(backups->found, "size_bytes"), "wal_bytes",
                                   (json_int_t)json_count_at(backups->found, "wal_bytes"), "in_place",
                                   json_flag_at(backups->words, "in_place")),
                         CALL_MS);
        } else {
            store_restore(backups, core);
        }
        return;
    default: runner_answer(runner); return;
    }
}

/* --- confirm, cancel and release */

void order_confirm(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    struct restore_state restore = backups_restore(backups, core);
    const char *id = json_text_at(backups->words, "id");
    if (runner->stage == STORED) {
        runner_answer(runner);
    } else if (!restore.is_under_way) {
        (void)runner_refuse(runner, PROBLEM(.code = "nothing_to_do",
                                            .message = "no restore of the cluster waits for confirmation",
                                            .hint = "Run \"pgregent restore --to\" without --beside."));
    } else if (*id != '\0' && strtoull(id, NULL, 10) != restore.first_id) {
        (void)runner_refuse(runner, PROBLEM(.code = "state_changed",
                                            .message = "another restore has taken the place of that one"));
    } else {
        runner->answer = json_object();
        runner->stage = STORED;
        if (restore.confirmed) {
            runner_answer(runner);
            return;
        }
        restore.confirmed = true;
        restore_save(&runner->job, restore, restore.step);
    }
}

void order_cancel(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    struct restore_state restore = backups_restore(backups, core);
    if (runner->stage == STORED) {
        runner_answer(runner);
    } else if (restore.step == RESTORING_NONE || restore.step == RESTORING_FINISHED) {
        (void)runner_refuse(runner, no_restore);
    } else if (restore.is_replacing &&
               (!(is_stuck(backups, core, &restore) || restore.step == RESTORING_COPYING) ||
                record_is_unsettled(&core->record) ||
                record_find(&core->record, restore.node) == core->record.primary)) {
        (void)refuse_late(backups, core);
    } else {
        runner->stage = STORED;
        runner->answer = json_object();
        if (restore.is_replacing) {
            restore_save(&runner->job, restore, RESTORING_UNDOING);
        } else {
            job_save(&runner->job, RESTORE_MEMO, json_null());
        }
    }
}

void order_release(struct backups *backups, const struct core *core)
{
    struct runner *runner = &backups->order;
    if (runner->stage == CHECK) {
        if (backups_restore(backups, core).is_replacing) {
            (void)refuse_late(backups, core);
            return;
        }
        runner->stage = MEASURED;
        runner->answer = json_pack("{s:o}", "released", backups_show_kept(backups, core));
        backups->left = backups_find_agents(backups, core);
    } else if (!order_has_succeeded(backups, core)) {
        return;
    }
    if (order_next_node(backups)) {
        backups_call(backups, runner, backups->asked, NULL, "release", NULL, CALL_MS);
    } else {
        runner_answer(runner);
    }
}
