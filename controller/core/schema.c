/* One table a struct, one line a member, in the order of the struct (tests/unit/test_schema.c finds gaps). */
#include "controller/core/schema.h"

#include "controller/core/core.h"

/* A slot of the record; and one that may be NO_NODE. */
#define FIELD_NODE(owner, member) FIELD_ONE(owner, member, U32, .limit = NODES_MAX)
#define FIELD_NODE_OR_NONE(owner, member)                                                                    \
    FIELD_ONE(owner, member, U32, .limit = NODES_MAX, .may_be_none = true)

static const struct field position_fields[] = {
    FIELD_U32(struct position, timeline),
    FIELD_LSN(struct position, lsn),
    FIELD_END,
};
const struct schema position_schema = SCHEMA("position", struct position, position_fields);

/* --- spec.h */

static const struct field node_spec_fields[] = {
    FIELD_TEXT(struct node_spec, name),
    FIELD_TEXT(struct node_spec, host),
    FIELD_U32(struct node_spec, port),
    FIELD_U32(struct node_spec, priority),
    FIELD_ENUM(struct node_spec, promote, promote_names),
    FIELD_BOOL(struct node_spec, sync),
    FIELD_TEXT(struct node_spec, site),
    FIELD_TEXT(struct node_spec, data_dir),
    FIELD_TEXT(struct node_spec, bin_dir),
    FIELD_TEXT(struct node_spec, service),
    FIELD_TEXT(struct node_spec, ssh),
    FIELD_U32(struct node_spec, agent_port, .since = 2),
    FIELD_TEXT(struct node_spec, replication_host, .since = 2),
    FIELD_U32(struct node_spec, replication_port, .since = 2),
    FIELD_TEXT(struct node_spec, replicate_from, .since = 2),
    FIELD_BOOL(struct node_spec, no_reads, .since = 2),
    FIELD_END,
};
const struct schema node_spec_schema = SCHEMA("node_spec", struct node_spec, node_spec_fields);

static const struct field frontend_spec_fields[] = {
    FIELD_TEXT(struct frontend_spec, name),
    FIELD_TEXT(struct frontend_spec, dsn),
    FIELD_END,
};
const struct schema frontend_spec_schema =
    SCHEMA("frontend_spec", struct frontend_spec, frontend_spec_fields);

static const struct field settings_fields[] = {
    FIELD_TEXT(struct settings, cluster),
    FIELD_TEXT(struct settings, take_over),
    FIELD_TEXT(struct settings, forced),
    FIELD_TEXT(struct settings, login_user),
    FIELD_TEXT(struct settings, login_dbname),
    FIELD_TEXT(struct settings, replication_user),
    FIELD_TEXT(struct settings, replication_sslmode),
    FIELD_TEXT(struct settings, replication_passfile),
    FIELD_TEXT(struct settings, rewind_user),
    FIELD_TEXT(struct settings, rewind_passfile),
    FIELD_ENUM(struct settings, method, method_names),
    FIELD_U32(struct settings, acks),
    FIELD_ENUM(struct settings, on_shortage, on_shortage_names),
    FIELD_U64(struct settings, degrade_after_ms),
    FIELD_U64(struct settings, probe_interval_ms),
    FIELD_U64(struct settings, probe_timeout_ms),
    FIELD_U64(struct settings, down_after_ms),
    FIELD_U64(struct settings, crash_restart_grace_ms),
    FIELD_U64(struct settings, storage_hung_after_ms),
    FIELD_U64(struct settings, postmaster_hung_after_ms),
    FIELD_ENUM(struct settings, failover_mode, failover_mode_names),
    FIELD_U64(struct settings, max_lag_bytes),
    FIELD_U64(struct settings, cooldown_ms),
    FIELD_U64(struct settings, promote_deadline_ms),
    FIELD_U64(struct settings, switchover_deadline_ms),
    FIELD_U64(struct settings, pause_deadline_ms),
    FIELD_STRUCTS(struct settings, frontends, n_frontends, frontend_spec_schema,
                  .growth = {3, FRONTENDS_MAX_FORMAT_2, "more than 4 frontends"}),
    FIELD_U64(struct settings, reads_max_lag_bytes, .since = 2),
    FIELD_U64(struct settings, reads_max_lag_ms, .since = 2),
    FIELD_U64(struct settings, reads_hysteresis_ms, .since = 2),
    FIELD_ENUM(struct settings, slots_mode, slots_mode_names, .since = 2),
    FIELD_U64(struct settings, slots_max_wal_bytes, .since = 2),
    FIELD_U64(struct settings, slots_idle_timeout_ms, .since = 2),
    FIELD_ARRAY(struct settings, ignored_slots, n_ignored_slots, TEXT, .since = 2),
    FIELD_ENUM(struct settings, write_probe, write_probe_names, .since = 2),
    FIELD_ENUM(struct settings, on_loss, on_loss_names, .since = 3),
    FIELD_ENUM(struct settings, commit_site, commit_site_names, .since = 3),
    FIELD_TEXT(struct settings, preferred_site, .since = 3),
    FIELD_U64(struct settings, return_after_ms, .since = 3),
    FIELD_U64(struct settings, max_checkpoint_bytes, .since = 3),
    FIELD_END,
};
const struct schema settings_schema = SCHEMA("settings", struct settings, settings_fields);

static const struct field spec_fields[] = {
    FIELD_STRUCT(struct spec, settings, settings_schema),
    FIELD_STRUCTS(struct spec, nodes, n_nodes, node_spec_schema),
    FIELD_END,
};
const struct schema spec_schema = SCHEMA("spec", struct spec, spec_fields);

/* --- rule.h */

static const struct field rule_fields[] = {
    FIELD_U64(struct rule, number),
    FIELD_U32(struct rule, epoch),
    FIELD_NODE(struct rule, primary),
    FIELD_ENUM(struct rule, method, method_names),
    FIELD_U32(struct rule, acks),
    FIELD_ARRAY(struct rule, names, n_names, U32, .limit = NODES_MAX),
    FIELD_BOOL(struct rule, is_sealed, .since = 2),
    FIELD_STRUCT(struct rule, seal, position_schema, .since = 2),
    FIELD_END,
};
const struct schema rule_schema = SCHEMA("rule", struct rule, rule_fields);

/* --- maintenance.h */

static const struct field restart_step_fields[] = {
    FIELD_TEXT(struct restart_step, node),
    FIELD_BOOL(struct restart_step, holds),
    FIELD_END,
};
const struct schema restart_step_schema = SCHEMA("restart_step", struct restart_step, restart_step_fields);

static const struct field restart_fields[] = {
    FIELD_U64(struct restart, id),
    FIELD_U64(struct restart, version),
    FIELD_ENUM(struct restart, phase, restart_phase_names),
    FIELD_STRUCTS(struct restart, steps, n_steps, restart_step_schema),
    FIELD_U32(struct restart, n_done, .limit = 2 * NODES_MAX + 1),
    FIELD_TEXT(struct restart, primary),
    FIELD_TEXT(struct restart, operator_name),
    FIELD_U64(struct restart, recovery_id),
    FIELD_U64(struct restart, started_us),
    FIELD_TEXT(struct restart, held_node),
    FIELD_TEXT(struct restart, held),
    FIELD_BOOL(struct restart, is_cancelled),
    FIELD_TEXT(struct restart, failure),
    FIELD_I64(struct restart, time_ms),
    FIELD_END,
};
const struct schema restart_schema = SCHEMA("restart", struct restart, restart_fields);

static const struct field schedule_fields[] = {
    FIELD_I64(struct scheduled_switchover, at_ms),
    FIELD_TEXT(struct scheduled_switchover, node),
    FIELD_TEXT(struct scheduled_switchover, operator_name),
    FIELD_U64(struct scheduled_switchover, deadline_ms),
    FIELD_TEXT(struct scheduled_switchover, skip_hooks),
    FIELD_TEXT(struct scheduled_switchover, failure),
    FIELD_END,
};
const struct schema schedule_schema = SCHEMA("schedule", struct scheduled_switchover, schedule_fields);

/* --- record.h */

static const struct field node_fields[] = {
    FIELD_STRUCT(struct node, spec, node_spec_schema),
    FIELD_TEXT(struct node, former),
    FIELD_BOOL(struct node, leaving),
    FIELD_BOOL(struct node, drained),
    FIELD_BOOL(struct node, fenced),
    FIELD_ENUM(struct node, duty, duty_names),
    FIELD_TEXT(struct node, duty_why),
    FIELD_U32(struct node, duty_epoch),
    FIELD_U32(struct node, frozen_epoch),
    FIELD_STRUCT(struct node, frozen, position_schema),
    FIELD_STRUCT(struct node, floor, position_schema),
    FIELD_U32(struct node, chosen_epoch),
    FIELD_U32(struct node, promoted_epoch),
    FIELD_BOOL(struct node, may_discard, .since = 3),
    FIELD_U32(struct node, restored_epoch, .since = 4),
    FIELD_BOOL(struct node, is_kept, .since = 5),
    FIELD_END,
};
const struct schema node_schema = SCHEMA("node", struct node, node_fields);

static const struct field frozen_fields[] = {
    FIELD_TEXT(struct frozen, node),
    FIELD_U32(struct frozen, epoch),
    FIELD_STRUCT(struct frozen, position, position_schema),
    FIELD_END,
};
const struct schema frozen_schema = SCHEMA("frozen", struct frozen, frozen_fields);

static const struct field witness_fields[] = {
    FIELD_U32(struct witness, controller),
    FIELD_ENUM(struct witness, verdict, verdict_names),
    FIELD_TEXT(struct witness, message),
    FIELD_END,
};
const struct schema witness_schema = SCHEMA("witness", struct witness, witness_fields);

static const struct field recovery_fields[] = {
    FIELD_U64(struct recovery, id),
    FIELD_ENUM(struct recovery, kind, recovery_kind_names),
    FIELD_ENUM(struct recovery, step, step_names),
    FIELD_U32(struct recovery, epoch),
    FIELD_U32(struct recovery, attempts),
    FIELD_TEXT(struct recovery, cause),
    FIELD_TEXT(struct recovery, again),
    FIELD_TEXT(struct recovery, operator_name),
    FIELD_BOOL(struct recovery, accept_loss),
    FIELD_TEXT(struct recovery, loss),
    FIELD_LSN(struct recovery, kept_lsn),
    FIELD_BOOL(struct recovery, rolled_back),
    FIELD_NODE_OR_NONE(struct recovery, old_primary),
    FIELD_NODE_OR_NONE(struct recovery, wanted),
    FIELD_NODE_OR_NONE(struct recovery, candidate),
    FIELD_U64(struct recovery, rule_number),
    FIELD_U32(struct recovery, timeline),
    FIELD_LSN(struct recovery, switch_lsn),
    FIELD_TEXT(struct recovery, arithmetic),
    FIELD_STRUCTS(struct recovery, witnesses, n_witnesses, witness_schema),
    FIELD_I64(struct recovery, began_ms),
    FIELD_SLOTS(struct recovery, step_time_ms, I64, ),
    FIELD_STRUCTS(struct recovery, frozen, n_frozen, frozen_schema),
    FIELD_TEXT(struct recovery, old_primary_name),
    FIELD_TEXT(struct recovery, candidate_name),
    FIELD_U64(struct recovery, deadline_ms),
    FIELD_TEXT(struct recovery, skip_hooks, .since = 2),
    FIELD_BOOL(struct recovery, restarts, .since = 2),
    FIELD_BOOL(struct recovery, is_asynchronous, .since = 2),
    FIELD_BOOL(struct recovery, is_unattended, .since = 3),
    FIELD_BOOL(struct recovery, skips_checkpoint, .since = 3),
    FIELD_U64(struct recovery, down_ms, .since = 4),
    FIELD_BOOL(struct recovery, restores, .since = 4),
    FIELD_BOOL(struct recovery, upgrades, .since = 5),
    FIELD_ENUM(struct recovery, doubt, doubt_names, .since = 5),
    FIELD_END,
};
const struct schema recovery_schema = SCHEMA("recovery", struct recovery, recovery_fields);

static const struct field timeline_fields[] = {
    FIELD_U32(struct timeline, number),
    FIELD_U32(struct timeline, parent),
    FIELD_LSN(struct timeline, switch_lsn),
    FIELD_U64(struct timeline, rule_number),
    FIELD_NODE(struct timeline, node),
    FIELD_U32(struct timeline, epoch),
    FIELD_BOOL(struct timeline, is_adopted, .since = 2),
    FIELD_END,
};
const struct schema timeline_schema = SCHEMA("timeline", struct timeline, timeline_fields);

static const struct field hook_result_fields[] = {
    FIELD_TEXT(struct hook_result, name),    FIELD_ENUM(struct hook_result, event, hook_event_names),
    FIELD_U32(struct hook_result, epoch),    FIELD_TEXT(struct hook_result, node),
    FIELD_BOOL(struct hook_result, done),    FIELD_BOOL(struct hook_result, final),
    FIELD_U32(struct hook_result, attempts), FIELD_I64(struct hook_result, exit_code),
    FIELD_U64(struct hook_result, took_ms),  FIELD_I64(struct hook_result, time_ms),
    FIELD_TEXT(struct hook_result, output),  FIELD_END,
};
const struct schema hook_result_schema = SCHEMA("hook_result", struct hook_result, hook_result_fields);

static const struct field notice_fields[] = {
    FIELD_U64(struct notice, version),
    FIELD_I64(struct notice, time_ms),
    FIELD_TEXT(struct notice, text),
    FIELD_END,
};
const struct schema notice_schema = SCHEMA("notice", struct notice, notice_fields);

static const struct field record_fields[] = {
    FIELD_U64(struct record, version),
    FIELD_U64(struct record, batch_id, .since = 3),
    FIELD_STRUCT(struct record, settings, settings_schema),
    FIELD_SLOTS(struct record, nodes, STRUCT, .schema = &node_schema),
    FIELD_BOOL(struct record, adopted),
    FIELD_U64(struct record, system_identifier),
    FIELD_U32(struct record, epoch),
    FIELD_U32(struct record, committed_epoch),
    FIELD_U64(struct record, rule_number),
    FIELD_NODE_OR_NONE(struct record, primary),
    FIELD_U32(struct record, timeline),
    FIELD_STRUCTS(struct record, rules, n_rules, rule_schema),
    FIELD_STRUCTS(struct record, unrevoked, n_unrevoked, rule_schema),
    FIELD_STRUCTS(struct record, timelines, n_timelines, timeline_schema),
    FIELD_U64(struct record, chosen_rule_number, .since = 2),
    FIELD_STRUCT(struct record, chosen_at, position_schema, .since = 2),
    FIELD_BOOL(struct record, needs_force, .since = 2),
    FIELD_STRUCT(struct record, recovery, recovery_schema),
    FIELD_I64(struct record, short_since_ms),
    FIELD_BOOL(struct record, paused),
    FIELD_TEXT(struct record, pause_reason),
    FIELD_U64(struct record, pause_for_ms),
    FIELD_TEXT(struct record, pause_operator, .since = 2),
    FIELD_I64(struct record, pause_time_ms, .since = 2),
    FIELD_STRUCT(struct record, restart, restart_schema, .since = 2),
    FIELD_STRUCT(struct record, schedule, schedule_schema, .since = 2),
    FIELD_BOOL(struct record, released),
    FIELD_BOOL(struct record, forgotten),
    FIELD_STRUCTS(struct record, history, n_history, recovery_schema),
    FIELD_STRUCTS(struct record, ledger, n_ledger, hook_result_schema,
                  .growth = {3, LEDGER_MAX_FORMAT_2, "more than 48 hook results"}),
    FIELD_STRUCTS(struct record, notices, n_notices, notice_schema),
    FIELD_END,
};
const struct schema record_schema = SCHEMA("record", struct record, record_fields);

static const struct field entry_fields[] = {
    FIELD_ENUM(struct entry, kind, entry_names,
               FIELD_VALUES_SINCE([ENTRY_RESTART] = 2, [ENTRY_SCHEDULE] = 2)),
    FIELD_TEXT(struct entry, cluster),
    FIELD_U64(struct entry, id),
    FIELD_U64(struct entry, version),
    FIELD_U32(struct entry, part, .since = 3),
    FIELD_U32(struct entry, row),
    FIELD_I64(struct entry, time_ms),
    FIELD_U32(struct entry, epoch),
    FIELD_NODE_OR_NONE(struct entry, node),
    FIELD_BOOL(struct entry, flag),
    FIELD_ENUM(struct entry, duty, duty_names),
    FIELD_STRUCT(struct entry, position, position_schema),
    FIELD_U32(struct entry, parent),
    FIELD_U64(struct entry, system_identifier),
    FIELD_U64(struct entry, duration_ms),
    FIELD_U64(struct entry, first_rule_number, .since = 2),
    FIELD_STRUCT(struct entry, rule, rule_schema),
    FIELD_TEXT(struct entry, text),
    FIELD_TEXT(struct entry, operator_name),
    FIELD_STRUCTS(struct entry, frozen, n_frozen, frozen_schema),
    FIELD_STRUCTS(struct entry, hooks, n_hooks, hook_result_schema),
    FIELD_STRUCT(struct entry, recovery, recovery_schema),
    FIELD_STRUCT(struct entry, spec, spec_schema),
    FIELD_STRUCT(struct entry, restart, restart_schema, .since = 2),
    FIELD_STRUCT(struct entry, schedule, schedule_schema, .since = 2),
    FIELD_END,
};
const struct schema entry_schema = SCHEMA("entry", struct entry, entry_fields);

/* --- core.h */

static const struct field sender_fields[] = {
    FIELD_TEXT(struct sender, name),         FIELD_TEXT(struct sender, address),
    FIELD_U32(struct sender, pid),           FIELD_BOOL(struct sender, streaming),
    FIELD_U32(struct sender, sync_priority), FIELD_LSN(struct sender, flush_lsn),
    FIELD_LSN(struct sender, replay_lsn),    FIELD_U64(struct sender, replied_ms),
    FIELD_END,
};
const struct schema sender_schema = SCHEMA("sender", struct sender, sender_fields);

static const struct field observation_fields[] = {
    FIELD_TEXT(struct observation, cluster),
    FIELD_TEXT(struct observation, node),
    FIELD_ENUM(struct observation, verdict, verdict_names),
    FIELD_TEXT(struct observation, reason_code, .since = 3),
    FIELD_TEXT(struct observation, message),
    FIELD_U64(struct observation, starting_ms),
    FIELD_ENUM(struct observation, obstacle, obstacle_names, .since = 4),
    FIELD_U64(struct observation, obstacle_ms, .since = 4),
    FIELD_BOOL(struct observation, is_failing, .since = 4),
    FIELD_BOOL(struct observation, answered),
    FIELD_U64(struct observation, answer_age_ms),
    FIELD_U64(struct observation, answer_took_ms),
    FIELD_TEXT(struct observation, address),
    FIELD_U64(struct observation, system_identifier),
    FIELD_U32(struct observation, server_version),
    FIELD_BOOL(struct observation, in_recovery),
    FIELD_STRUCT(struct observation, position, position_schema),
    FIELD_LSN(struct observation, receive_lsn),
    FIELD_BOOL(struct observation, receiver_streaming),
    FIELD_U64(struct observation, receiver_silent_ms),
    FIELD_TEXT(struct observation, receiver_name),
    FIELD_BOOL(struct observation, receiver_has_slot),
    FIELD_BOOL(struct observation, replay_paused),
    FIELD_TEXT(struct observation, replay_wait, .since = 2),
    FIELD_TEXT(struct observation, locked_catalog, .since = 2),
    FIELD_U64(struct observation, apply_delay_ms, .since = 2),
    FIELD_BOOL(struct observation, replay_lag_known, .since = 2),
    FIELD_U64(struct observation, replay_lag_ms, .since = 2),
    FIELD_U32(struct observation, synced_slots, .since = 2),
    FIELD_BOOL(struct observation, holds_slots, .since = 5),
    FIELD_BOOL(struct observation, ignores_cancels, .since = 5),
    FIELD_TEXT(struct observation, stamp),
    FIELD_BOOL(struct observation, settings_damaged),
    FIELD_TEXT(struct observation, pending_restart, .since = 2),
    FIELD_TEXT(struct observation, missing_data, .since = 2),
    FIELD_STRUCTS(struct observation, senders, n_senders, sender_schema),
    FIELD_TEXT(struct observation, sync_names),
    FIELD_END,
};
const struct schema observation_schema = SCHEMA("observation", struct observation, observation_fields);

static const struct field host_fields[] = {FIELD_BOOL(struct host_fitness, is_pending),
                                           FIELD_BOOL(struct host_fitness, is_wrong),
                                           FIELD_TEXT(struct host_fitness, fault), FIELD_END};
static const struct schema host_schema = SCHEMA("host", struct host_fitness, host_fields);

static const struct field fitness_fields[] = {
    FIELD_BOOL(struct fitness, is_impaired), FIELD_BOOL(struct fitness, cannot_freeze),
    FIELD_BOOL(struct fitness, cannot_lead), FIELD_U64(struct fitness, replay_ms),
    FIELD_TEXT(struct fitness, obstacle),    FIELD_BOOL(struct fitness, is_replaying),
    FIELD_STRUCT(struct fitness, host, host_schema),
    FIELD_END,
};
const struct schema fitness_schema = SCHEMA("fitness", struct fitness, fitness_fields);

static const struct field request_fields[] = {
    FIELD_U64(struct request, id),
    FIELD_ENUM(struct request, kind, request_names,
               FIELD_VALUES_SINCE([REQUEST_RESTART_PRIMARY] = 2, [REQUEST_RESTART_STEP] = 2,
                                  [REQUEST_SCHEDULE] = 2, [REQUEST_RESTART] = 2,
                                  [REQUEST_ACKNOWLEDGE_GAP] = 2, [REQUEST_STOP] = 2, [REQUEST_START] = 2)),
    FIELD_TEXT(struct request, cluster),
    FIELD_TEXT(struct request, node),
    FIELD_TEXT(struct request, operator_name),
    FIELD_TEXT(struct request, text),
    FIELD_U64(struct request, duration_ms),
    FIELD_BOOL(struct request, flag),
    FIELD_ENUM(struct request, event, hook_event_names),
    FIELD_U32(struct request, committed_epoch),
    FIELD_LSN(struct request, kept_lsn),
    FIELD_TEXT(struct request, skip_hooks, .since = 2),
    FIELD_STRUCT(struct request, spec, spec_schema),
    FIELD_BOOL(struct request, pending_only, .since = 2),
    FIELD_BOOL(struct request, cancels, .since = 2),
    FIELD_BOOL(struct request, is_unattended, .since = 3),
    FIELD_U64(struct request, restored_identifier, .since = 4),
    FIELD_BOOL(struct request, upgrades, .since = 5),
    FIELD_STRUCT(struct request, restart, restart_schema, .since = 2),
    FIELD_STRUCT(struct request, schedule, schedule_schema, .since = 2),
    FIELD_END,
};
const struct schema request_schema = SCHEMA("request", struct request, request_fields);

static const struct field survey_fields[] = {
    FIELD_NODE_OR_NONE(struct survey, node),
    FIELD_U64(struct survey, system_identifier),
    FIELD_U32(struct survey, epoch),
    FIELD_U64(struct survey, rule_number),
    FIELD_U64(struct survey, first_rule_number),
    FIELD_END,
};
static const struct schema survey_schema = SCHEMA("survey", struct survey, survey_fields);

static const struct field problem_fields[] = {
    FIELD_TEXT(struct kept_problem, code),    FIELD_TEXT(struct kept_problem, subject),
    FIELD_TEXT(struct kept_problem, message), FIELD_TEXT(struct kept_problem, detail),
    FIELD_TEXT(struct kept_problem, hint),    FIELD_END,
};
static const struct schema problem_schema = SCHEMA("problem", struct kept_problem, problem_fields);

static const struct field result_fields[] = {
    FIELD_STRUCT(struct result, position, position_schema),
    FIELD_U32(struct result, parent),
    FIELD_STRUCTS(struct result, frozen, n_frozen, frozen_schema),
    FIELD_BOOL(struct result, diverged),
    FIELD_BOOL(struct result, needs_clone),
    FIELD_STRUCTS(struct result, hooks, n_hooks, hook_result_schema),
    FIELD_STRUCT(struct result, survey, survey_schema),
    FIELD_TEXT(struct result, text),
    FIELD_STRUCT(struct result, problem, problem_schema, .since = 3),
    FIELD_U64(struct result, unwritten_bytes, .since = 3),
    FIELD_END,
};
const struct schema result_schema = SCHEMA("result", struct result, result_fields);

#define X(name, text) #name,
static const char *const error_names[] = {ERROR_MAP(X) NULL};
#undef X

static const struct field command_fields[] = {
    FIELD_ENUM(struct command, kind, command_names),
    FIELD_U64(struct command, id),
    FIELD_U32(struct command, row),
    FIELD_U32(struct command, epoch),
    FIELD_U64(struct command, rule_number),
    FIELD_NODE_OR_NONE(struct command, node),
    FIELD_NODE_OR_NONE(struct command, upstream),
    FIELD_U32(struct command, controller),
    FIELD_STRUCT(struct command, position, position_schema),
    FIELD_STRUCT(struct command, rule, rule_schema),
    FIELD_ENUM(struct command, hook, hook_event_names),
    FIELD_BOOL(struct command, was_empty),
    FIELD_BOOL(struct command, may_skip, .since = 3),
    FIELD_U64(struct command, deadline_ms),
    FIELD_ENUM(struct command, code, error_names),
    FIELD_TEXT(struct command, text),
    FIELD_TEXT(struct command, skip_hooks, .since = 2),
    FIELD_END,
};
const struct schema command_schema = SCHEMA("command", struct command, command_fields);
