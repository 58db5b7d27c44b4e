#include <stdio.h>
#include <string.h>

#include "cluster/progress.h"
#include "controller/core/hold.h"
#include "controller/core/internal.h"
#include "controller/core/status.h"

/* What operators ask for. A request is refused at once, with the reason and what to do, or worked on until
 * its entry is committed; one at a time. Nothing is changed by a request that is refused. */

enum { QUICK_CHECKPOINT_MS = 2000 }; /* Not worth a word. */
enum { RESTORE_FORMAT = 4 };

static bool refuse_for(struct commands *out, const struct request *request, struct problem why)
{
    task_reply(out, request->id, ERR_REFUSED, why);
    return false;
}

#define refuse(out, request, ...) refuse_for((out), (request), PROBLEM(__VA_ARGS__))

/* Why a specification would take away what commits rest on; false: it may take effect, also in the middle of a
 * recovery, which may be waiting for just that: a new standby, or fewer acknowledgements. */
static bool spec_is_barred(const struct record *record, const struct spec *spec, struct kept_problem *ret_why)
{
    uint32_t primary = record_acting_primary(record);
    bool is_moving = record_is_unsettled(record);
    unsigned n_slots = spec->n_nodes;
    nodeset named = primary == NO_NODE ? 0 : NODE_BIT(primary);
    named |= record_is_restoring(record) ? NODE_BIT(record->recovery.wanted) : 0;
    for (unsigned i = 0; i < record->n_rules; i++) {
        named |= rule_members(&record->rules[i]);
    }
    for (uint32_t slot = 0; record->adopted && slot < NODES_MAX; slot++) {
        const struct node_spec *now = &record->nodes[slot].spec, *next = NULL;
        for (unsigned i = 0; i < spec->n_nodes; i++) {
            next = strcmp(spec->nodes[i].name, now->name) == 0 ? &spec->nodes[i] : next;
        }
        if (now->name[0] == '\0') {
            continue;
        }
        if (next == NULL && slot == primary) {
            return because(ret_why, .code = "node_is_primary", .subject = now->name,
                           .message = PHRASE("%s is the primary and cannot be removed", now->name),
                           .hint = PHRASE("Run \"pgregent switchover %s\" first.", record->settings.cluster));
        }
        if (next == NULL && is_moving && (named & NODE_BIT(slot)) != 0) {
            return because(ret_why, .code = "recovery_running", .subject = now->name,
                           .message =
                               PHRASE("%s cannot be removed: it may have commits that the running %s needs",
                                      now->name, recovery_kind_names[record->recovery.kind]),
                           .hint = "Try again afterwards.");
        }
        if (next != NULL && (is_moving || (named & NODE_BIT(slot)) != 0) &&
            (strcmp(next->host, now->host) != 0 || next->port != now->port)) {
            return because(
                ret_why, .code = "node_needed", .subject = now->name,
                .message = PHRASE("the address of %s cannot change while commits depend on it", now->name),
                .hint =
                    PHRASE("Run \"pgregent node drain %s %s\" first.", record->settings.cluster, now->name));
        }
        n_slots += next == NULL;
    }
    if (n_slots > NODES_MAX) {
        return because(
            ret_why, .code = "limit_reached",
            .message = PHRASE("the old and new nodes add up to %u, and the limit is %d", n_slots, NODES_MAX),
            .hint = "Remove the old nodes first.");
    }
    return false;
}

static bool refuse_unknown_node(const struct core *core, struct commands *out, const struct request *request,
                                const char *name)
{
    return refuse(out, request, .code = "unknown_node", .subject = name,
                  .message = PHRASE("%s is not a node of this cluster", name),
                  .hint = PHRASE("\"pgregent status %s\" lists the nodes.", core->cluster));
}

static bool refuse_candidate(const struct core *core, struct commands *out, const struct request *request,
                             const struct node *node)
{
    const char *name = node->spec.name;
    if (node->drained) {
        return refuse(out, request, .code = "node_drained", .subject = name,
                      .message = PHRASE("%s may not be promoted: it is drained", name),
                      .hint = PHRASE("Run \"pgregent node drain %s %s --undo\".", core->cluster, name));
    }
    if (node->fenced) {
        return refuse(out, request, .code = "node_fenced", .subject = name,
                      .message = PHRASE("%s may not be promoted: it is fenced", name),
                      .hint = PHRASE("Run \"pgregent node unfence %s %s\".", core->cluster, name));
    }
    const uint32_t slot = record_find(&core->record, name);
    if (core_lacks_data(core, slot)) {
        return refuse(out, request, .code = REASON_DATA_MISSING, .subject = name,
                      .message = PHRASE("%s may not be promoted: %.150s", name,
                                        view_latest(core, slot)->observation.missing_data),
                      .hint = "Name another node with --to.");
    }
    const char *why = node->leaving                ? "it was removed from the specification"
                      : node->duty == DUTY_RECLONE ? "it has to be re-cloned"
                                                   : "it is specified with promote: never";
    return refuse(out, request, .code = "not_promotable", .subject = name,
                  .message = PHRASE("%s may not be promoted: %s", name, why),
                  .hint = "Name another node with --to.");
}

static bool check_spec(struct core *core, struct commands *out, const struct request *request)
{
    struct kept_problem why;
    return !spec_is_barred(&core->record, &request->spec, &why) ||
           refuse_for(out, request, problem_borrow(&why));
}

/* R14: somebody has to be left, and at the price that was agreed to. */
static bool check_forced(struct core *core, struct commands *out, const struct request *request,
                         uint32_t wanted)
{
    char loss[TEXT_SIZE];
    if (wanted == NO_NODE && record_is_restoring(&core->record)) { /* All nodes are in quarantine (R17). */
        const char *name = view_name(core, core->record.recovery.wanted);
        return refuse(out, request, .code = "recovery_running", .subject = name,
                      .message = PHRASE("a restore is in progress, and only %s has the restored data", name),
                      .hint =
                          PHRASE("Start %s. To return to the old data, name another node with --to.", name));
    }
    /* A former primary or candidate may be all that is left. */
    bool is_possible = (view_standbys(core) & ~view_delayed(core)) != 0 || wanted != NO_NODE;
    for (uint32_t i = 0; record_is_unsettled(&core->record) && i < NODES_MAX; i++) {
        is_possible |= view_is_up(core, i);
    }
    if (!is_possible) {
        const bool is_down = !view_is_up(core, core->record.primary);
        return refuse(out, request, .code = "no_candidate", .message = "no standby is up",
                      .hint =
                          PHRASE("Start %s%sa standby, or name a running node with \"pgregent failover %s "
                                 "--accept-data-loss --to NODE\".",
                                 is_down ? view_name(core, core->record.primary) : "", is_down ? " or " : "",
                                 core->cluster));
    }
    if (core_loss_bound(core, wanted, loss, sizeof loss) < request->kept_lsn) {
        return refuse(out, request, .code = "loss_not_accepted",
                      .message = "more would be lost than you accepted", .detail = PHRASE("%.170s", loss),
                      .hint = "Run the command again.");
    }
    return true;
}

/* Why a node could not be stopped, frozen or promoted. The message goes after its name; none: nothing is known against it. */
static struct problem find_handicap(const struct core *core, uint32_t node)
{
    if (!view_is_up(core, node)) {
        return PROBLEM(.code = "node_down", .message = "does not answer");
    }
    if (!view_is_heard(core, node)) {
        return PROBLEM(.code = "login_refused", .message = "refuses the controllers' connections");
    }
    if (view_latest(core, node)->observation.settings_damaged) {
        return PROBLEM(.code = "settings_damaged",
                       .message = "has an error in its configuration files (see pg_file_settings)");
    }
    return PROBLEM(.message = NULL);
}

/* Refuses what would otherwise be rolled back after the primary was stopped. */
static bool check_switchover(struct core *core, struct commands *out, const struct request *request,
                             uint32_t wanted)
{
    const uint32_t primary = core->record.primary;
    if (!view_is_up(core, primary)) {
        return refuse(out, request, .code = "node_down", .subject = view_name(core, primary),
                      .message = PHRASE("the primary %s does not answer", view_name(core, primary)),
                      .hint = PHRASE("To replace it, run \"pgregent failover %s\".", core->cluster));
    }
    if (wanted != NO_NODE && !view_is_streaming(core, wanted)) {
        return refuse(out, request, .code = "standby_not_streaming", .subject = request->node,
                      .message = PHRASE("%s does not stream from the primary", request->node),
                      .hint = PHRASE("Run \"pgregent explain %s\".", core->cluster));
    }
    uint32_t likely = core_switchover_candidate(core, 0), target = wanted != NO_NODE ? wanted : likely;
    if (likely == NO_NODE) {
        return refuse(out, request, .code = "node_stopping",
                      .message = "every candidate is being stopped by its host",
                      .hint = "Try again when one is back.");
    }
    if ((core->stopping & NODE_BIT(target)) != 0) {
        return refuse(out, request, .code = "node_stopping", .subject = request->node,
                      .message = PHRASE("%s is being stopped by its host", request->node),
                      .hint = "Name another node with --to.");
    }
    nodeset usable = view_standbys(core);
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const struct problem handicap = find_handicap(core, i);
        const bool is_handicapped = view_is_up(core, i) && handicap.message != NULL;
        usable &= is_handicapped ? ~NODE_BIT(i) : usable;
        if (is_handicapped && (i == primary || i == target || move_is_barred(core, usable, NULL))) {
            return refuse(
                out, request, .code = handicap.code, .subject = view_name(core, i),
                .message = PHRASE("%s %s, and the switchover needs it", view_name(core, i), handicap.message),
                .hint = PHRASE("Run \"pgregent check %s\".", core->cluster));
        }
    }
    struct kept_problem why;
    return !fitness_bars_switchover(core, target, request->duration_ms, &why) ||
           refuse_for(out, request, problem_borrow(&why));
}

/* Do clients get held while the primary is stopped? */
static bool is_planned(const struct request *request)
{
    return request->kind == REQUEST_SWITCHOVER || request->kind == REQUEST_RESTART_PRIMARY;
}

static bool begins_recovery(const struct request *request)
{
    return is_planned(request) || request->kind == REQUEST_FAILOVER;
}

static bool check_restart(struct core *core, struct commands *out, const struct request *request)
{
    const uint32_t primary = core->record.primary;
    const struct problem handicap = find_handicap(core, primary);
    return handicap.message == NULL ||
           refuse(out, request, .code = handicap.code, .subject = view_name(core, primary),
                  .message = PHRASE("the primary %s %s", view_name(core, primary), handicap.message),
                  .hint = PHRASE("Run \"pgregent check %s\".", core->cluster));
}

/* A scheduled switchover is checked in full when it is due. Until then only the choice of its target can be wrong. */
static bool check_schedule(struct core *core, struct commands *out, const struct request *request)
{
    const char *name = request->schedule.node;
    uint32_t wanted = record_find(&core->record, name);
    if (!schedule_is_pending(&request->schedule) || name[0] == '\0') {
        return true;
    }
    if (wanted == NO_NODE) {
        return refuse_unknown_node(core, out, request, name);
    }
    if (wanted == core->record.primary) {
        return refuse(out, request, .code = "node_is_primary", .subject = name,
                      .message = PHRASE("%s is already the primary", name));
    }
    return view_may_lead(core, wanted) || refuse_candidate(core, out, request, &core->record.nodes[wanted]);
}

static bool check_move(struct core *core, struct commands *out, const struct request *request)
{
    const struct record *record = &core->record;
    bool forced = request->kind == REQUEST_FAILOVER && request->flag;
    struct kept_problem why;
    uint32_t wanted = record_find(record, request->node);
    if (request->committed_epoch != 0 && request->committed_epoch != record->committed_epoch) {
        return refuse(out, request, .code = "state_changed", .subject = view_name(core, record->primary),
                      .message = PHRASE("%s has become the primary since the command started",
                                        view_name(core, record->primary)),
                      .hint = PHRASE("Run \"pgregent status %s\".", core->cluster));
    }
    if (record_is_unsettled(record) && !forced) {
        const struct problem reason = core_reason(core);
        return refuse(out, request, .code = "recovery_running",
                      .message =
                          PHRASE("%s %llu is in progress: %.200s", recovery_kind_names[record->recovery.kind],
                                 (unsigned long long)record->recovery.id, reason.message),
                      .detail = reason.detail, .hint = reason.hint);
    }
    if (request->node[0] != '\0' && wanted == NO_NODE) {
        return refuse_unknown_node(core, out, request, request->node);
    }
    if (wanted != NO_NODE && !forced && !view_may_lead(core, wanted)) {
        return refuse_candidate(core, out, request, &record->nodes[wanted]);
    }
    if (wanted != NO_NODE && wanted == record->primary && !record_is_unsettled(record)) {
        return refuse(out, request, .code = "node_is_primary", .subject = request->node,
                      .message = PHRASE("%s is already the primary", request->node));
    }
    if (forced && wanted != NO_NODE && !view_is_up(core, wanted)) {
        return refuse(out, request, .code = "node_down", .subject = request->node,
                      .message = PHRASE("%s does not answer", request->node),
                      .hint = "Start it, or name another node with --to.");
    }
    /* PostgreSQL itself pauses one whose settings are too low for its primary's, and it ends when that is resumed. */
    for (uint32_t i = 0; is_planned(request) && i < NODES_MAX; i++) {
        const struct seen *seen = view_exists(core, i) && view_is_up(core, i) ? view_latest(core, i) : NULL;
        if (seen != NULL && seen->observation.replay_paused && !core_keeps_delay(core, i)) {
            return refuse(out, request, .code = "replay_paused", .subject = view_name(core, i),
                          .message = PHRASE("WAL replay is paused on %s", view_name(core, i)),
                          .hint =
                              "Read its PostgreSQL log. Restart it if a setting such as max_connections is "
                              "too low; otherwise run SELECT pg_wal_replay_resume() there.");
        }
    }
    if (forced) {
        return check_forced(core, out, request, wanted);
    }
    if (request->kind == REQUEST_RESTART_PRIMARY) {
        return check_restart(core, out, request); /* It needs no candidate. */
    }
    if (move_is_barred(core, view_standbys(core), &why)) {
        return refuse_for(out, request, problem_borrow(&why));
    }
    return request->kind != REQUEST_SWITCHOVER || check_switchover(core, out, request, wanted);
}

/* The pause has kept the core away from the node while its files were replaced. The entry ends it, so a request that is
 * repeated cannot discard what the restored cluster has acknowledged (R17). */
static bool check_restore(struct core *core, struct commands *out, const struct request *request)
{
    if (request->kind != REQUEST_FAILOVER || !request->flag) {
        return refuse(out, request, .code = "request_invalid",
                      .message = "a restore has to be a forced failover");
    }
    if (core->format < RESTORE_FORMAT) {
        return refuse(out, request, .code = "upgrade_incomplete",
                      .message = "a restore is not supported by every controller",
                      .hint = "Upgrade the older ones; \"pgregent controller list\" shows their versions.");
    }
    if ((!core->record.paused && !MUTANT("r17-repeated")) ||
        request->committed_epoch != core->record.committed_epoch) {
        return refuse(out, request, .code = "state_changed",
                      .message = "the cluster is no longer paused for this restore");
    }
    return view_exists(core, record_find(&core->record, request->node)) ||
           refuse_unknown_node(core, out, request, request->node);
}

static bool check_node(struct core *core, struct commands *out, const struct request *request)
{
    uint32_t node = record_find(&core->record, request->node);
    if (node == NO_NODE) {
        return refuse_unknown_node(core, out, request, request->node);
    }
    bool takes_back = request->kind == REQUEST_UNFENCE || (request->kind == REQUEST_DRAIN && !request->flag);
    if (node == record_acting_primary(&core->record) && !takes_back) {
        return refuse(out, request, .code = "node_is_primary", .subject = request->node,
                      .message = PHRASE("%s is the primary", request->node),
                      .hint = PHRASE("Run \"pgregent switchover %s\" first.", core->cluster));
    }
    bool rebuilds = request->kind == REQUEST_REJOIN || request->kind == REQUEST_RECLONE;
    /* The new primary may need a held node as its standby before it can settle. */
    if (rebuilds && record_is_unsettled(&core->record) && record_find_hold(&core->record, node) == NULL) {
        return refuse(out, request, .code = "recovery_running", .subject = request->node,
                      .message = PHRASE("a failover or switchover is in progress and may need the WAL on %s",
                                        request->node),
                      .hint = "Try again afterwards.");
    }
    return true;
}

/* Has every other controller shown that it does not lead? Nothing but the stamps keeps a former leader off the servers, should it
 * go on where it stood, and a release takes them away (R8). */
static bool is_undisputed(const struct core *core)
{
    bool have_reported = true;
    for (unsigned c = 0; c < core->n_controllers; c++) {
        have_reported &= core->reported_ms[c] > core->role_since_ms;
    }
    return have_reported;
}

#define OR_NO_RELEASE "remove it from the specification, or run \"pgregent forget %s\" without --release."

static bool check_release(struct core *core, struct commands *out, const struct request *request)
{
    if (request->flag && record_is_recovering(&core->record)) {
        return refuse(out, request, .code = "recovery_running",
                      .message = "a failover or switchover is in progress, and a release would leave nodes "
                                 "fenced or clients paused",
                      .hint = "Try again afterwards.");
    }
    for (uint32_t i = 0; request->flag && i < NODES_MAX; i++) {
        const char *name = view_name(core, i);
        if (view_exists(core, i) && !view_is_up(core, i)) {
            return refuse(out, request, .code = "node_down", .subject = name,
                          .message = PHRASE("%s does not answer", name),
                          .hint = PHRASE("Start it, " OR_NO_RELEASE, core->cluster));
        }
        if (view_exists(core, i) && i != core->record.primary && !view_is_streaming(core, i)) {
            return refuse(out, request, .code = "standby_not_streaming", .subject = name,
                          .message =
                              PHRASE("%s does not stream from the primary and would stay that way", name),
                          .hint = PHRASE("Repair it, " OR_NO_RELEASE, core->cluster));
        }
    }
    if (request->flag && !is_undisputed(core) &&
        core->now_ms - core->role_since_ms > view_stale_after_ms(core)) {
        return refuse(out, request, .code = "controller_down",
                      .message = "a controller has not reported since the last election and might still "
                                 "change the nodes",
                      .hint = "Find it with \"pgregent controller list\" and start or remove it, or omit "
                              "--release.");
    }
    return true;
}

static bool is_acceptable(struct core *core, struct commands *out, const struct request *request)
{
    struct kept_problem why;
    if (core->record.released) {
        return refuse(out, request, .code = "release_running", .message = "the cluster is being released",
                      .hint = "Run \"pgregent apply\" once it has left \"pgregent status\".");
    }
    if (!core->record.adopted && request->kind != REQUEST_APPLY && request->kind != REQUEST_FORGET) {
        return refuse(out, request, .code = "not_adopted", .message = "the cluster is not adopted yet",
                      .hint = PHRASE("Run \"pgregent explain %s\".", core->cluster));
    }
    if (request->skip_hooks[0] != '\0' && core->format < 2) {
        return refuse(out, request, .code = "upgrade_incomplete",
                      .message = "--skip-hook is not supported by every controller",
                      .hint = "Upgrade the older ones; \"pgregent controller list\" shows their versions.");
    }
    if (request->restored_identifier != 0) {
        return check_restore(core, out, request);
    }
    if (core->record.paused && begins_recovery(request)) {
        return refuse(out, request, .code = REASON_CLUSTER_PAUSED, .message = "the cluster is paused",
                      .hint = PHRASE("Run \"pgregent resume %s\" first.", core->cluster));
    }
    if (maintenance_bars(core, request, &why)) {
        return refuse_for(out, request, problem_borrow(&why));
    }
    switch (request->kind) {
    case REQUEST_APPLY: return check_spec(core, out, request);
    case REQUEST_SWITCHOVER:
    case REQUEST_RESTART_PRIMARY:
    case REQUEST_FAILOVER: return check_move(core, out, request);
    case REQUEST_SCHEDULE: return check_schedule(core, out, request);
    case REQUEST_REJOIN:
    case REQUEST_RECLONE:
    case REQUEST_FENCE:
    case REQUEST_UNFENCE:
    case REQUEST_DRAIN: return check_node(core, out, request);
    case REQUEST_FORGET: return check_release(core, out, request);
    case REQUEST_PAUSE:
    case REQUEST_RESUME:
    case REQUEST_RESTART_STEP:
    case REQUEST_RETRY_HOOK: return true;
    case REQUEST_RESTART:
    case REQUEST_ACKNOWLEDGE_GAP:
    case REQUEST_STOP:
    case REQUEST_START:
    case REQUEST_NONE:
    case REQUEST_KIND_NR: break;
    }
    return refuse(out, request, .code = "request_invalid", .message = "unknown request");
}

static void begin_work(struct core *core)
{
    core->waiting_entry_id = core->release_entry_id = 0;
    /* It is about the primary that there is now, not about whoever takes its place before the hooks have answered. */
    core->waiting.committed_epoch = core->record.committed_epoch;
}

/* The request that is being worked on has changed nothing yet, and may take minutes. */
static bool awaits_checkpoint(const struct core *core)
{
    if (core->waiting.id == 0 || !is_planned(&core->waiting)) {
        return false;
    }
    const struct task *task = &core->tasks[COMMAND_CHECKPOINT][core->record.primary];
    return task->state == TASK_RUNNING && task->key == core->waiting.id;
}

static bool cancels_switchover(const struct request *request)
{
    return request->kind == REQUEST_SCHEDULE && request->schedule.at_ms == 0;
}

/* Does @request call off the one that awaits its checkpoint? */
static bool goes_first(const struct core *core, const struct request *request)
{
    return request->kind == REQUEST_FAILOVER || request->kind == REQUEST_PAUSE ||
           (core->waiting.kind == REQUEST_SWITCHOVER
                ? cancels_switchover(request)
                : request->kind == REQUEST_RESTART_STEP && request->restart.is_cancelled);
}

static void call_off(struct core *core, const struct request *request, struct commands *out)
{
    const bool is_all = cancels_switchover(request) && core->waiting.schedule.at_ms == 0;
    if (!is_all && !is_acceptable(core, out, request)) {
        return;
    }
    (void)refuse(out, &core->waiting, .code = "called_off",
                 .message = PHRASE("%s has called it off%s, and nothing was changed", request->operator_name,
                                   request->kind == REQUEST_FAILOVER ? " with a failover"
                                   : request->kind == REQUEST_PAUSE  ? " with a pause"
                                                                     : ""));
    if (is_all) {
        core->waiting.id = 0;
        task_reply(out, request->id, ERR_OK, PROBLEM(.message = "the switchover is cancelled"));
    } else {
        core->waiting = *request;
        begin_work(core);
    }
}

void request_take(struct core *core, const struct request *request, struct commands *out)
{
    if (awaits_checkpoint(core) && goes_first(core, request)) {
        call_off(core, request, out);
    } else if (core->waiting.id != 0) {
        (void)refuse(out, request, .code = REASON_REQUEST_RUNNING,
                     .message = PHRASE("another request (%s by %s) is still running",
                                       request_names[core->waiting.kind], core->waiting.operator_name),
                     .hint = "Try again when it has finished.");
    } else if (is_acceptable(core, out, request)) {
        core->waiting = *request;
        begin_work(core);
    }
}

/* Does it still make sense? While it waited, for hooks or another entry, the primary may have failed. */
static bool is_still_acceptable(struct core *core, struct commands *out)
{
    if (!is_acceptable(core, out, &core->waiting)) {
        core->waiting.id = 0;
        return false;
    }
    begin_work(core);
    return true;
}

static bool give_up(struct core *core, struct commands *out, struct problem why)
{
    /* What was released before is being taken back. */
    int code = core->waiting.kind == REQUEST_FORGET ? ERR_UNKNOWN : ERR_REFUSED;
    task_reply(out, core->waiting.id, code, why);
    core->waiting.id = 0;
    return false;
}

/* @what has a code and a message, after which goes why @task failed. */
static bool give_up_after(struct core *core, struct commands *out, const struct task *task,
                          struct problem what)
{
    struct problem why = core_task_failure(core, task);
    why.code = what.code;
    why.message = PHRASE("%s: %s", what.message, why.message);
    return give_up(core, out, why);
}

void request_abandon(struct core *core, struct commands *out, int code)
{
    task_reply(out, core->waiting.id, code,
               PROBLEM(.code = "leader_changed",
                       .message = "the leading controller changed, so the outcome is unknown",
                       .hint = PHRASE("Run \"pgregent status %s\".", core->cluster)));
    core->waiting.id = 0;
}

/* The message of @warning is "" if there is none. Earlier releases print what follows the semicolon. */
static void accept_request(struct core *core, struct commands *out, const char *answer, const char *label,
                           struct problem warning)
{
    struct problem accepted =
        PROBLEM(.code = warning.code, .subject = warning.subject,
                .message = PHRASE("%s; %s%s", answer, label, warning.message), .detail = warning.message);
    task_reply(out, core->waiting.id, ERR_OK,
               warning.message[0] == '\0' ? PROBLEM(.message = answer) : accepted);
    core->waiting.id = 0;
}

/* Whoever goes on with a recovery that is stuck does not begin one. */
static bool veto_is_answered(struct core *core, struct commands *out)
{
    if (record_is_unsettled(&core->record) || core->waiting.restored_identifier != 0) {
        return true;
    }
    /* Automatic failovers ask by the epoch. */
    const struct task *veto = task_hooks(core, out, HOOK_VETO, core->waiting.id | 1ULL << 32);
    if (veto->state == TASK_FAILED) {
        return give_up_after(core, out, veto, PROBLEM(.code = "vetoed", .message = "a veto hook refused"));
    }
    return veto->state == TASK_DONE;
}

/* Without a checkpoint, the old primary is away for its crash recovery, so no possible successor may need it for its
 * commits. Whoever stops the primary's unit, or restarts it, expects a clean shutdown. */
static bool may_skip_checkpoint(const struct core *core)
{
    const struct record *record = &core->record;
    const uint32_t wanted = record_find(record, core->waiting.node);
    const nodeset helpers = view_streaming(core) & ~core->stopping & ~fitness_impaired(core);
    bool may = core->waiting.kind == REQUEST_SWITCHOVER && core->format >= 3 && record->settings.acks > 0 &&
               (core->stopping & NODE_BIT(record->primary)) == 0;
    for (unsigned i = 0; i < record->n_rules; i++) {
        may &= record->rules[i].acks > 0;
    }
    for (uint32_t i = 0; i < core->n_slots; i++) {
        if (wanted != NO_NODE ? i == wanted : i != record->primary && view_may_lead(core, i)) {
            may &= view_has_enough(core, i, helpers & ~NODE_BIT(record->primary));
        }
    }
    return may;
}

/* What can be found out, or done, before clients are held: the `check` hooks may object, and a checkpoint now
 * makes the clean stop short. A dry run only asks. */
static bool switchover_is_prepared(struct core *core, struct commands *out)
{
    const struct task *check = task_hooks(core, out, HOOK_CHECK, core->waiting.id);
    struct command *command;
    if (check->state == TASK_FAILED) {
        return give_up_after(core, out, check,
                             PROBLEM(.code = REASON_HOOK_CHECK_FAILED,
                                     .message = "a check hook failed (--skip-hook NAME leaves one out)"));
    }
    if (core->waiting.flag) {
        return check->state == TASK_DONE;
    }
    struct task *last = &core->tasks[COMMAND_CHECKPOINT][core->record.primary];
    if (last->state == TASK_DONE && last->unwritten_bytes != 0 && !may_skip_checkpoint(core)) {
        task_reset(last);
    }
    const struct task *checkpoint =
        task_run(core, out, COMMAND_CHECKPOINT, core->record.primary, core->waiting.id, &command);
    if (command != NULL) {
        command->deadline_ms = PROGRESS_STALL_MS;
        command->may_skip = may_skip_checkpoint(core);
    }
    if (checkpoint->state == TASK_FAILED) {
        return give_up_after(
            core, out, checkpoint,
            PROBLEM(.code = "checkpoint_failed",
                    .message = "CHECKPOINT on the primary failed, so the switchover did not start"));
    }
    if (awaits_checkpoint(core) && core->now_ms - checkpoint->started_ms >= QUICK_CHECKPOINT_MS) {
        const char *name = view_name(core, core->record.primary);
        const char *what = core->waiting.kind == REQUEST_SWITCHOVER ? "switchover" : "restart";
        return wait_because(
            core, .code = REASON_CHECKPOINT_RUNNING, .subject = name,
            .message = PHRASE("%s is writing a checkpoint before the %s", name, what),
            .detail = "Clients are not held yet.",
            .hint = PHRASE("To call it off, run \"pgregent %s %s --cancel\".", what, core->cluster));
    }
    return check->state == TASK_DONE && checkpoint->state == TASK_DONE;
}

static void accept_move(struct core *core, struct commands *out, const char *answer, uint32_t target)
{
    const uint64_t left_s = cooldown_left_s(core, target);
    accept_request(
        core, out, answer, "warning: ",
        left_s == 0
            ? PROBLEM(.message = "")
            : PROBLEM(.code = "failed_recently", .subject = view_name(core, target),
                      .message =
                          PHRASE("%s failed within failover.cooldown, so for another %llu s it is given more "
                                 "time to recover before a failover",
                                 view_name(core, target), (unsigned long long)left_s)));
}

static bool end_dry_run(struct core *core, struct commands *out)
{
    uint32_t wanted = record_find(&core->record, core->waiting.node);
    uint32_t target = wanted != NO_NODE ? wanted : core_switchover_candidate(core, 0);
    accept_move(core, out,
                PHRASE("%s would become the primary; nothing was changed", view_name(core, target)), target);
    return false;
}

static bool is_releasing(const struct core *core)
{
    return core->release_entry_id != 0 &&
           (core->accepted_id == core->release_entry_id || core->record.released);
}

/* Runs RELEASE on every node, once for each state of the record. Returns whether all have ended, and in @ret_failed one that
 * has failed, or NULL. */
static bool release_nodes(struct core *core, struct commands *out, const struct task **ret_failed)
{
    bool have_ended = true;
    *ret_failed = NULL;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct command *command;
        if (!view_exists(core, i)) {
            continue;
        }
        const struct task *task = task_run(core, out, COMMAND_RELEASE, i, core->record.version, &command);
        if (command != NULL) {
            command->upstream = core->record.primary;
            command->rule = *record_newest_rule(&core->record);
            /* Should it come late, it has to yield to who has installed that very rule, and so taken it back (R8). */
            command->rule_number = command->rule.number - 1;
        }
        *ret_failed = task->state == TASK_FAILED ? task : *ret_failed;
        have_ended = have_ended && (task->state == TASK_DONE || task->failures > 0);
    }
    return have_ended;
}

/* A release changes the list, so it is recorded like any other change (R2). Where it breaks off, that rule is
 * installed and proven, which takes the release back. The stamps stay until it no longer can: a standby without one
 * would have to be cloned (R10). Returns false: it is given up. */
static bool release(struct core *core, struct commands *out)
{
    struct entry *entry;
    const struct task *failed;
    if (!is_releasing(core)) {
        (void)task_propose(core, out, ENTRY_RULE, &entry);
        rule_compose_last(core, &entry->rule);
        entry->flag = true;
        core->release_entry_id = entry->id;
        return true;
    }
    bool have_ended = release_nodes(core, out, &failed);
    if (failed != NULL) {
        return give_up_after(core, out, failed,
                             PROBLEM(.code = "release_failed", .message = "a node could not be released"));
    }
    return !have_ended || task_propose(core, out, ENTRY_RELEASED, &entry);
}

/* For the end of the answer, by which time the record has no names any more. */
static void note_stamps_left(struct core *core)
{
    char names[TEXT_SIZE / 3];
    nodeset left = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        left |= view_exists(core, i) && core->tasks[COMMAND_RELEASE][i].state != TASK_DONE ? NODE_BIT(i) : 0;
    }
    if (left != 0) {
        (void)snprintf(core->waiting.text, sizeof core->waiting.text,
                       "pgregent.stamp may still be set on %s: run ALTER SYSTEM RESET pgregent.stamp there, "
                       "and reload, unless it was restored from a backup",
                       view_names(core, left, names, sizeof names));
    }
}

/* A node that fails now keeps its stamp, which the next adoption objects to (R15). */
bool request_end_release(struct core *core, struct commands *out)
{
    struct entry *entry;
    const struct task *failed;
    if (core->record.released && release_nodes(core, out, &failed)) {
        note_stamps_left(core);
        (void)task_propose(core, out, ENTRY_FORGET, &entry);
        core->waiting_entry_id = entry->id;
    }
    return core->record.released;
}

static void describe_move(struct core *core, const struct request *request, struct recovery *recovery)
{
    bool planned = is_planned(request);
    recovery->restarts = request->kind == REQUEST_RESTART_PRIMARY;
    recovery->kind = planned ? RECOVERY_SWITCHOVER : RECOVERY_FAILOVER;
    recovery->wanted = record_find(&core->record, request->node);
    /* Otherwise a standby that has just failed, is about to stop or is unfit could win by being frozen first. */
    nodeset avoided =
        cooldown_nodes(core) | ((core->stopping | fitness_unfit(core)) & ~NODE_BIT(core->record.primary));
    if (request->kind == REQUEST_SWITCHOVER && recovery->wanted == NO_NODE && avoided != 0) {
        recovery->wanted = core_switchover_candidate(core, 0);
    }
    recovery->accept_loss = !planned && request->flag;
    recovery->is_unattended = request->is_unattended;
    recovery->deadline_ms = request->duration_ms;
    (void)snprintf(recovery->skip_hooks, TEXT_SIZE, "%s", planned ? request->skip_hooks : "");
    view_testify(core, recovery);
    (void)snprintf(recovery->operator_name, OPERATOR_SIZE, "%s", request->operator_name);
    (void)snprintf(recovery->cause, TEXT_SIZE, "%srequested by %s", recovery->restarts ? "restart " : "",
                   request->operator_name);
    const uint64_t unwritten_bytes = core->tasks[COMMAND_CHECKPOINT][core->record.primary].unwritten_bytes;
    recovery->skips_checkpoint = planned && unwritten_bytes != 0;
    if (recovery->skips_checkpoint) {
        (void)snprintf(recovery->cause, TEXT_SIZE, "requested by %s; %s skips a checkpoint of up to %llu MB",
                       request->operator_name, view_name(core, core->record.primary),
                       (unsigned long long)(unwritten_bytes >> 20) + 1);
    }
    recovery->restores = request->restored_identifier != 0;
    if (recovery->restores) {
        (void)snprintf(recovery->cause, TEXT_SIZE, "%.140s, requested by %s", request->text,
                       request->operator_name);
        (void)snprintf(recovery->loss, TEXT_SIZE, "every commit after the target of the restore");
    } else if (recovery->accept_loss) {
        recovery->kept_lsn = core_loss_bound(core, recovery->wanted, recovery->loss, sizeof recovery->loss);
    }
}

/* The hook counts as not done in this epoch: row 642 has it run. */
static bool propose_hook_again(struct core *core, struct commands *out, const struct request *request)
{
    const struct hook_result *last = NULL;
    for (unsigned i = 0; i < core->record.n_ledger; i++) {
        const struct hook_result *result = &core->record.ledger[i];
        bool is_asked_for = request->event == HOOK_NONE ? !result->done : result->event == request->event;
        last = strcmp(result->name, request->text) == 0 && is_asked_for ? result : last;
    }
    if (last == NULL && request->event == HOOK_NONE) {
        return give_up(
            core, out,
            PROBLEM(.code = "nothing_to_do", .subject = request->text,
                    .message = "nothing to run again: no hook of this name has a failed run on record"));
    }
    enum hook_event event = last != NULL ? last->event : request->event;
    if (event == HOOK_PAUSE) {
        return give_up(
            core, out,
            PROBLEM(.code = "request_invalid", .subject = request->text,
                    .message = "not run again: a pause hook would queue the clients, and only a switchover "
                               "releases them"));
    }
    if (event == HOOK_NOTIFY) {
        news_tell(core, "%s is testing the notify hooks", request->operator_name);
    }
    struct entry *entry;
    (void)task_propose(core, out, ENTRY_HOOKS, &entry);
    struct hook_result *again = &entry->hooks[entry->n_hooks++];
    *again = last != NULL ? *last : (struct hook_result){.event = request->event};
    (void)snprintf(again->name, sizeof again->name, "%.*s", HOOK_NAME_SIZE - 1, request->text);
    again->epoch = core->record.epoch;
    again->done = again->final = false;
    task_reset(&core->hooks[again->event]);
    return true;
}

bool request_continue(struct core *core, struct commands *out)
{
    static const enum entry_kind entry_of[REQUEST_KIND_NR] = {
        [REQUEST_APPLY] = ENTRY_SPEC,           [REQUEST_FORGET] = ENTRY_FORGET,
        [REQUEST_SWITCHOVER] = ENTRY_BEGIN,     [REQUEST_FAILOVER] = ENTRY_BEGIN,
        [REQUEST_PAUSE] = ENTRY_PAUSE,          [REQUEST_RESUME] = ENTRY_RESUME,
        [REQUEST_REJOIN] = ENTRY_DUTY,          [REQUEST_RECLONE] = ENTRY_DUTY,
        [REQUEST_FENCE] = ENTRY_FENCE,          [REQUEST_UNFENCE] = ENTRY_FENCE,
        [REQUEST_DRAIN] = ENTRY_DRAIN,          [REQUEST_RESTART_PRIMARY] = ENTRY_BEGIN,
        [REQUEST_RESTART_STEP] = ENTRY_RESTART, [REQUEST_SCHEDULE] = ENTRY_SCHEDULE,
    };
    const struct request *request = &core->waiting;
    if (request->id == 0 || core->waiting_entry_id != 0) {
        return false;
    }
    /* What is being released looks like in need of repair. */
    if (!is_releasing(core) && !is_still_acceptable(core, out)) {
        return false;
    }
    if (is_planned(request) && !switchover_is_prepared(core, out)) {
        return false;
    }
    if (entry_of[request->kind] == ENTRY_BEGIN && !veto_is_answered(core, out)) {
        return false;
    }
    if (is_planned(request) && request->flag) {
        return end_dry_run(core, out);
    }
    if (core->record.released) {
        return false; /* Row 102 answers it. */
    }
    if (request->kind == REQUEST_FORGET && request->flag && !is_releasing(core) && !is_undisputed(core)) {
        return false; /* Their reports are due. */
    }
    /* A cluster that was never adopted is as its operator left it. */
    if (request->kind == REQUEST_FORGET && request->flag && core->record.adopted) {
        return release(core, out); /* What is let go must not be put right again. */
    }
    struct entry *entry = &out->entry;
    if (request->kind == REQUEST_RETRY_HOOK) {
        if (!propose_hook_again(core, out, request)) {
            return false;
        }
    } else {
        /* Forced while one is stuck: it goes on in a new epoch, at the stated price. */
        bool is_stuck = record_is_unsettled(&core->record);
        bool is_move = entry_of[request->kind] == ENTRY_BEGIN;
        (void)task_propose(core, out, is_move && is_stuck ? ENTRY_AGAIN : entry_of[request->kind], &entry);
        entry->node = record_find(&core->record, request->node);
        entry->flag = request->kind == REQUEST_FENCE || (request->kind == REQUEST_DRAIN && request->flag);
        entry->duration_ms = request->duration_ms;
        entry->system_identifier = request->restored_identifier;
        /* No rewind does for who needs a clone (R10), whatever it is asked for. */
        bool needs_clone = entry->node != NO_NODE && core->record.nodes[entry->node].duty == DUTY_RECLONE;
        entry->duty = request->kind == REQUEST_RECLONE  ? DUTY_RECLONE
                      : request->kind != REQUEST_REJOIN ? DUTY_NONE
                      : needs_clone                     ? DUTY_RECLONE
                                                        : DUTY_REJOIN;
        if (request->kind == REQUEST_APPLY) {
            entry->spec = request->spec;
        } else if (request->kind == REQUEST_RESTART_STEP) {
            entry->restart = request->restart;
        }
        entry->schedule = request->schedule;
        if (request->kind == REQUEST_SCHEDULE && schedule_is_pending(&request->schedule)) {
            (void)memcpy(entry->schedule.operator_name, request->operator_name, OPERATOR_SIZE);
        }
        (void)snprintf(entry->text, sizeof entry->text, "%s", request->text);
        (void)snprintf(entry->operator_name, sizeof entry->operator_name, "%s", request->operator_name);
        if (is_move) {
            describe_move(core, request, &entry->recovery);
            (void)snprintf(entry->text, sizeof entry->text, "%s", entry->recovery.cause);
        }
    }
    core->waiting_entry_id = entry->id;
    return true;
}

static void answer_committed(struct core *core, struct commands *out)
{
    const struct record *record = &core->record;
    const char *version = PHRASE("version %llu", (unsigned long long)record->version);
    if (begins_recovery(&core->waiting)) {
        accept_move(core, out, PHRASE("recovery %llu", (unsigned long long)record->recovery.id),
                    record->recovery.wanted);
    } else if (core->waiting.kind == REQUEST_PAUSE && record_is_unsettled(record)) {
        accept_request(
            core, out, version, "warning: ",
            PROBLEM(.code = "recovery_running",
                    .message = "a failover or switchover is unfinished, and there is no primary until you "
                               "run \"pgregent resume\""));
    } else if (core->waiting.kind == REQUEST_FORGET) {
        accept_request(core, out, version, "", PROBLEM(.code = "stamp_left", .message = core->waiting.text));
    } else {
        accept_request(core, out, version, "", PROBLEM(.message = ""));
    }
}

void request_entry_ended(struct core *core, struct commands *out, int code)
{
    if (core->waiting.id == 0 || core->waiting_entry_id == 0) {
        return;
    }
    if (core->accepted_id == core->waiting_entry_id) {
        answer_committed(core, out);
    } else if (code != ERR_OK) {
        request_abandon(core, out, code);
    } else { /* Overtaken by another entry, after which it may have to be refused. */
        (void)is_still_acceptable(core, out);
    }
}
