#include "controller/reconcilers/upgrade/reconciler.h"

#include "controller/reconcilers/upgrade/internal.h"

static void answer_order(void *self, const struct core *core)
{
    (void)core;
    runner_answer(&((struct upgrade *)self)->order);
}

static void open_upgrade(void *self, const struct reconciler_scope *scope)
{
    static const struct operation order = {.step = answer_order};
    struct upgrade *upgrade = self;
    upgrade->host = scope->host;
    runner_open(&upgrade->order, scope, &order, upgrade);
    runner_open(&upgrade->runner, scope, &upgrade_operation, upgrade);
    runner_open(&upgrade->statistics, scope, &statistics_operation, upgrade);
}

/* An agent ends pg_upgrade when its caller hangs up. */
static void tick(void *self, const struct core *core)
{
    struct upgrade *upgrade = self;
    if (upgrade->calls.job != NULL && !runner_is_current(&upgrade->runner, core)) {
        calls_cancel(&upgrade->calls);
    }
    if (!runner_is_current(&upgrade->statistics, core)) {
        calls_cancel(&upgrade->statistics_calls);
    }
    if (upgrade->runner.mark != 0 && upgrade->runner.job.state != JOB_IDLE) {
        upgrade->host->end_rest(upgrade->host->data, core->cluster);
    }
}

static void stop_calling(void *self)
{
    calls_release(&((struct upgrade *)self)->calls);
    calls_release(&((struct upgrade *)self)->statistics_calls);
}

static json_t *show_list(const json_t *list)
{
    return list != NULL ? json_deep_copy(list) : json_array();
}

static json_t *show(const struct upgrade *upgrade, const struct core *core, const struct upgrade_state *state)
{
    json_t *pending = json_array();
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if ((state->pending & NODE_BIT(i)) != 0) {
            (void)json_array_append_new(pending, json_string(core->record.nodes[i].spec.name));
        }
    }
    json_t *shown =
        json_pack("{s:I, s:s, s:o, s:o, s:i, s:i, s:b, s:o, s:o, s:o?, s:o?, s:o, s:b, s:b, s:b, s:o, s:o?}",
                  "id", (json_int_t)state->id, "state", upgrade_step_names[state->step], "operator",
                  fields_encode_optional(state->operator_name), "time", report_time(state->time_ms), "from",
                  (int)state->from, "to", (int)state->to, "confirmed", state->confirmed, "roles",
                  json_deep_copy(state->roles), "waits_for",
                  fields_encode_optional(runner_waits_for(&upgrade->runner, core)), "expected_pause_ms",
                  state->expected_ms != 0 ? json_integer((json_int_t)state->expected_ms) : NULL, "pause_ms",
                  state->pause_ms != 0 ? json_integer((json_int_t)state->pause_ms) : NULL, "resumed",
                  report_time(state->resumed_ms), "has_own_archive", state->has_own_archive,
                  "interrupted_clients", state->was_paused, "reverted", state->has_reverted, "pending",
                  pending, "problem", json_deep_copy(state->problem));
    (void)json_object_set_new(shown, "losses", show_list(state->losses));
    (void)json_object_set_new(shown, "return_losses", show_list(state->return_losses));
    (void)json_object_set_new(shown, "warnings", show_list(state->warnings));
    (void)json_object_set_new(shown, "outdated_extensions", show_list(state->extensions));
    (void)json_object_set_new(shown, "stranded_extensions", show_list(state->stranded_extensions));
    (void)json_object_set_new(shown, "collects_statistics",
                              json_boolean(statistics_are_due(upgrade, core, state)));
    return shown;
}

static void report(void *self, const struct core *core, struct reconciler_report *report)
{
    const struct upgrade *upgrade = self;
    const struct upgrade_state state = upgrade_read(upgrade, core);
    const char *waits_for = runner_waits_for(&upgrade->runner, core), *cluster = core->cluster;
    report_member(report, "upgrade", state.step == UPGRADE_NONE ? json_null() : show(upgrade, core, &state));
    statistics_report(upgrade, core, report);
    if (upgrade_is_running(&state) || state.pending != 0) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "major_upgrade_running",
                    .message = PHRASE(
                        state.step == UPGRADE_READY ? "the upgrade to PostgreSQL %u waits for confirmation"
                        : state.step >= UPGRADE_UPGRADED
                            ? "some hosts have yet to clean up after the upgrade to PostgreSQL %u"
                            : "an upgrade to PostgreSQL %u is in progress",
                        state.to),
                    .detail = waits_for, .hint = PHRASE("Follow it with \"pgregent upgrade %s\".", cluster)));
    } else if (state.step == UPGRADE_UPGRADED || state.step == UPGRADE_REVERTED) {
        const bool can_revert = !state.has_reverted && *state.kept != '\0';
        problem_list_add(
            report->problems, can_revert ? REPORT_WARNING : REPORT_NOTICE, can_revert ? state.kept : NULL,
            PROBLEM(.code = REASON_UPGRADE_KEPT, .subject = can_revert ? state.kept : NULL,
                    .message =
                        can_revert
                            ? PHRASE("%s is stopped on PostgreSQL %u, as the way back from the upgrade",
                                     state.kept, state.from)
                            : PHRASE("the data of PostgreSQL %u is kept",
                                     state.has_reverted ? state.to : state.from),
                    .hint = PHRASE("When you no longer need that, run \"pgregent upgrade %s --finish\".",
                                   cluster)));
    } else if (state.step == UPGRADE_FAILED && state.was_paused) {
        problem_list_add(
            report->problems, REPORT_NOTICE, NULL,
            PROBLEM(.code = REASON_UPGRADE_FAILED,
                    .message = PHRASE("the upgrade to PostgreSQL %u failed, and was undone", state.to),
                    .detail = problem_decode(state.problem).message,
                    .hint = PHRASE("To dismiss this, run \"pgregent upgrade %s --cancel\".", cluster)));
    }
}

/* During the outage, only the upgrade may end its pause or change the nodes. A host that stops its primary cannot wait. */
static bool take_request(void *self, const struct core *core, const struct request *request,
                         reconciler_reply_cb done, void *ctx)
{
    const struct upgrade *upgrade = self;
    const enum upgrade_step step = upgrade_read(upgrade, core).step;
    const bool owns_cluster = step >= UPGRADE_CONVERTING && step <= UPGRADE_REVERTING &&
                              step != UPGRADE_TIDYING && !(step == UPGRADE_PROMOTING && !core->record.paused);
    const bool interferes = request->kind == REQUEST_SWITCHOVER ? !request->is_unattended
                            : request->kind == REQUEST_FORGET
                                ? true
                                : owns_cluster && request->kind != REQUEST_FAILOVER;
    const uint32_t node = *request->node != '\0' ? record_find(&core->record, request->node) : NO_NODE;
    struct kept_problem why;
    if (!upgrade->is_asking && node != NO_NODE && core->record.nodes[node].is_kept &&
        (request->kind == REQUEST_REJOIN || request->kind == REQUEST_RECLONE ||
         request->kind == REQUEST_DRAIN)) {
        done(ctx, ERR_REFUSED,
             PROBLEM(.code = REASON_UPGRADE_KEPT, .subject = request->node,
                     .message = PHRASE("%s is stopped on the old release, as the way back from the upgrade",
                                       request->node),
                     .hint = PHRASE("When you no longer need that, run \"pgregent upgrade %s --finish\".",
                                    core->cluster)));
        return true;
    }
    if (upgrade->is_asking || !interferes ||
        !conflicts_find(upgrade->host, core,
                        request->kind == REQUEST_FORGET ? INTENT_FORGET : INTENT_DISTURB_UPGRADE, &why)) {
        return false;
    }
    done(ctx, ERR_REFUSED, problem_borrow(&why));
    return true;
}

const struct reconciler upgrade_reconciler = {.name = "upgrade",
                                              .state_size = sizeof(struct upgrade),
                                              .open = open_upgrade,
                                              .tick = tick,
                                              .report = report,
                                              .request = take_request,
                                              .forget = stop_calling,
                                              .close = stop_calling};
