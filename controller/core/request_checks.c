#include "controller/core/request_checks.h"

#include <stdio.h>
#include <string.h>

#include "controller/core/hold.h"
#include "controller/core/status.h"

enum { RESTORE_FORMAT = 4 };

bool refuse_for(struct commands *out, const struct request *request, struct problem why)
{
    task_reply(out, request->id, ERR_REFUSED, why);
    return false;
}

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

bool request_is_planned(const struct request *request)
{
    return request->kind == REQUEST_SWITCHOVER || request->kind == REQUEST_RESTART_PRIMARY;
}

bool request_begins_recovery(const struct request *request)
{
    return request_is_planned(request) || request->kind == REQUEST_FAILOVER;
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
    for (uint32_t i = 0; request_is_planned(request) && i < NODES_MAX; i++) {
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

bool request_is_undisputed(const struct core *core)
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
    if (request->flag && !request_is_undisputed(core) &&
        core->now_ms - core->role_since_ms > view_stale_after_ms(core)) {
        return refuse(out, request, .code = "controller_down",
                      .message = "a controller has not reported since the last election and might still "
                                 "change the nodes",
                      .hint = "Find it with \"pgregent controller list\" and start or remove it, or omit "
                              "--release.");
    }
    return true;
}

bool request_is_acceptable(struct core *core, struct commands *out, const struct request *request)
{
    struct kept_problem why;
    if (core->record.released) {
        return refuse(out, request, .code = "release_running", .message = "the cluster is being released",
                      .hint = "Run \"pgregent apply -f FILE\" once it has left \"pgregent status\".");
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
    if (core->record.paused && request_begins_recovery(request)) {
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
