/* Frozen copy from release 0.1.0: do not change (format1.h). */
#include "controller/core/format1/format1.h"
#include "controller/core/format1/record.h"

#define X(name, text) text,
static const char *const verdict_names[] = {VERDICT_MAP(X) NULL};
static const char *const step_names[] = {STEP_MAP(X) NULL};
const char *const format1_recovery_kind_names[] = {RECOVERY_KIND_MAP(X) NULL};
const char *const format1_duty_names[] = {DUTY_MAP(X) NULL};
static const char *const entry_names[] = {ENTRY_KIND_MAP(X) NULL};
static const char *const hook_event_names[] = {HOOK_EVENT_MAP(X) NULL};
#undef X
static const char *const promote_names[] = {"neutral", "prefer", "prefer-not", "never", NULL};
static const char *const method_names[] = {"any", "first", NULL};
static const char *const on_shortage_names[] = {"degrade", "block", NULL};
static const char *const failover_mode_names[] = {"automatic", "manual", NULL};

/* A slot of the record; and one that may be NO_NODE. */
#define FIELD_NODE(owner, member) FIELD_ONE(owner, member, U32, .limit = NODES_MAX)
#define FIELD_NODE_OR_NONE(owner, member)                                                                    \
    FIELD_ONE(owner, member, U32, .limit = NODES_MAX, .may_be_none = true)

static const struct field position_fields[] = {
    FIELD_U32(struct position, timeline),
    FIELD_LSN(struct position, lsn),
    FIELD_END,
};
static const struct schema position_schema = SCHEMA("position", struct position, position_fields);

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
    FIELD_END,
};
static const struct schema node_spec_schema = SCHEMA("node_spec", struct node_spec, node_spec_fields);

static const struct field frontend_spec_fields[] = {
    FIELD_TEXT(struct frontend_spec, name),
    FIELD_TEXT(struct frontend_spec, dsn),
    FIELD_END,
};
static const struct schema frontend_spec_schema =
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
    FIELD_STRUCTS(struct settings, frontends, n_frontends, frontend_spec_schema),
    FIELD_END,
};
static const struct schema settings_schema = SCHEMA("settings", struct settings, settings_fields);

static const struct field spec_fields[] = {
    FIELD_STRUCT(struct spec, settings, settings_schema),
    FIELD_STRUCTS(struct spec, nodes, n_nodes, node_spec_schema),
    FIELD_END,
};
static const struct schema spec_schema = SCHEMA("spec", struct spec, spec_fields);

static const struct field rule_fields[] = {
    FIELD_U64(struct rule, number),
    FIELD_U32(struct rule, epoch),
    FIELD_NODE(struct rule, primary),
    FIELD_ENUM(struct rule, method, method_names),
    FIELD_U32(struct rule, acks),
    FIELD_ARRAY(struct rule, names, n_names, U32, .limit = NODES_MAX),
    FIELD_END,
};
static const struct schema rule_schema = SCHEMA("rule", struct rule, rule_fields);

static const struct field node_fields[] = {
    FIELD_STRUCT(struct node, spec, node_spec_schema),
    FIELD_TEXT(struct node, former),
    FIELD_BOOL(struct node, leaving),
    FIELD_BOOL(struct node, drained),
    FIELD_BOOL(struct node, fenced),
    FIELD_ENUM(struct node, duty, format1_duty_names),
    FIELD_TEXT(struct node, duty_why),
    FIELD_U32(struct node, duty_epoch),
    FIELD_U32(struct node, frozen_epoch),
    FIELD_STRUCT(struct node, frozen, position_schema),
    FIELD_STRUCT(struct node, floor, position_schema),
    FIELD_U32(struct node, chosen_epoch),
    FIELD_U32(struct node, promoted_epoch),
    FIELD_U64(struct node, void_rule_number),
    FIELD_END,
};
static const struct schema node_schema = SCHEMA("node", struct node, node_fields);

static const struct field frozen_fields[] = {
    FIELD_TEXT(struct frozen, node),
    FIELD_U32(struct frozen, epoch),
    FIELD_STRUCT(struct frozen, position, position_schema),
    FIELD_END,
};
static const struct schema frozen_schema = SCHEMA("frozen", struct frozen, frozen_fields);

static const struct field witness_fields[] = {
    FIELD_U32(struct witness, controller),
    FIELD_ENUM(struct witness, verdict, verdict_names),
    FIELD_TEXT(struct witness, message),
    FIELD_END,
};
static const struct schema witness_schema = SCHEMA("witness", struct witness, witness_fields);

static const struct field recovery_fields[] = {
    FIELD_U64(struct recovery, id),
    FIELD_ENUM(struct recovery, kind, format1_recovery_kind_names),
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
    FIELD_END,
};
static const struct schema recovery_schema = SCHEMA("recovery", struct recovery, recovery_fields);

static const struct field timeline_fields[] = {
    FIELD_U32(struct timeline, number),     FIELD_U32(struct timeline, parent),
    FIELD_LSN(struct timeline, switch_lsn), FIELD_U64(struct timeline, rule_number),
    FIELD_NODE(struct timeline, node),      FIELD_U32(struct timeline, epoch),
    FIELD_BOOL(struct timeline, disowned),  FIELD_END,
};
static const struct schema timeline_schema = SCHEMA("timeline", struct timeline, timeline_fields);

static const struct field hook_result_fields[] = {
    FIELD_TEXT(struct hook_result, name),    FIELD_ENUM(struct hook_result, event, hook_event_names),
    FIELD_U32(struct hook_result, epoch),    FIELD_TEXT(struct hook_result, node),
    FIELD_BOOL(struct hook_result, done),    FIELD_BOOL(struct hook_result, final),
    FIELD_U32(struct hook_result, attempts), FIELD_I64(struct hook_result, exit_code),
    FIELD_U64(struct hook_result, took_ms),  FIELD_I64(struct hook_result, time_ms),
    FIELD_TEXT(struct hook_result, output),  FIELD_END,
};
static const struct schema hook_result_schema = SCHEMA("hook_result", struct hook_result, hook_result_fields);

static const struct field notice_fields[] = {
    FIELD_U64(struct notice, version),
    FIELD_I64(struct notice, time_ms),
    FIELD_TEXT(struct notice, text),
    FIELD_END,
};
static const struct schema notice_schema = SCHEMA("notice", struct notice, notice_fields);

static const struct field record_fields[] = {
    FIELD_U64(struct record, version),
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
    FIELD_U64(struct record, least_rule_number),
    FIELD_U64(struct record, committed_rule_number),
    FIELD_STRUCT(struct record, recovery, recovery_schema),
    FIELD_I64(struct record, short_since_ms),
    FIELD_BOOL(struct record, paused),
    FIELD_TEXT(struct record, pause_reason),
    FIELD_U64(struct record, pause_for_ms),
    FIELD_BOOL(struct record, released),
    FIELD_BOOL(struct record, forgotten),
    FIELD_STRUCTS(struct record, history, n_history, recovery_schema),
    FIELD_STRUCTS(struct record, ledger, n_ledger, hook_result_schema),
    FIELD_STRUCTS(struct record, notices, n_notices, notice_schema),
    FIELD_END,
};
const struct schema format1_record_schema = SCHEMA("record", struct record, record_fields);

static const struct field entry_fields[] = {
    FIELD_ENUM(struct entry, kind, entry_names),
    FIELD_TEXT(struct entry, cluster),
    FIELD_U64(struct entry, id),
    FIELD_U64(struct entry, version),
    FIELD_U32(struct entry, row),
    FIELD_I64(struct entry, time_ms),
    FIELD_U32(struct entry, epoch),
    FIELD_NODE_OR_NONE(struct entry, node),
    FIELD_BOOL(struct entry, flag),
    FIELD_ENUM(struct entry, duty, format1_duty_names),
    FIELD_STRUCT(struct entry, position, position_schema),
    FIELD_U32(struct entry, parent),
    FIELD_U64(struct entry, system_identifier),
    FIELD_U64(struct entry, duration_ms),
    FIELD_STRUCT(struct entry, rule, rule_schema),
    FIELD_TEXT(struct entry, text),
    FIELD_TEXT(struct entry, operator_name),
    FIELD_STRUCTS(struct entry, frozen, n_frozen, frozen_schema),
    FIELD_STRUCTS(struct entry, hooks, n_hooks, hook_result_schema),
    FIELD_STRUCT(struct entry, recovery, recovery_schema),
    FIELD_STRUCT(struct entry, spec, spec_schema),
    FIELD_END,
};
const struct schema format1_entry_schema = SCHEMA("entry", struct entry, entry_fields);
