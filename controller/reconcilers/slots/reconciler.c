#include "controller/reconcilers/slots/reconciler.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/memory.h"
#include "cluster/reasons.h"
#include "controller/act/action/queue.h"
#include "controller/core/status.h"
#include "controller/reconcilers/archive/progress.h"
#include "controller/reconcilers/slots/carried.h"
#include "controller/reconcilers/slots/pace.h"
#include "controller/reconcilers/slots/round.h"
#include "controller/reconcilers/slots/status.h"

/* The leader gives each node its own rounds, so one that is slow or silent holds up no other. A round plans with the
 * latest views of the other nodes. Nothing runs during a recovery, and little while the cluster is paused (plan.c). */

#define MEMO "slots"

enum {
    WATCHED_EVERY_MS = 1000, /* See needs_watching() and pace.h. */
    EVERY_MS = 5000,
    ROUND_DEADLINE_MS = 3000,
    VIEW_LIFE_MS = 4 * EVERY_MS,
    ATTACH_APART_MS = 2000,     /* A standby reconnects for its slot; the others acknowledge meanwhile. */
    WORKER_PATIENCE_MS = 30000, /* PostgreSQL restarts the slot synchronization worker every 10 s. */
    CATCH_UP_DEADLINE_MS = 5000,
    CATCH_UP_POLL_MS = 10,
};

struct watch {
    struct slot_view view;
    uint64_t seen_ms; /* 0: there is no view of this epoch. */
    uint64_t due_ms;  /* Of the next round; 0: at once. */
    uint64_t worker_seen_ms;
    bool is_outdated; /* The primary's slots have changed since its view, and the memo waits for the next. */
    struct slots_round *round; /* Under way; NULL: none. */
    struct measurement measurement;
    struct pace pace;
    char failure[TEXT_SIZE]; /* Of the last round. */
};

struct cluster {
    const struct reconciler_host *host;
    const char *name;
    unsigned n_users; /* Callbacks to come. */
    /* As of the last tick. */
    uint64_t term, rule_number, version;
    uint32_t epoch;
    int64_t wall_ms;
    bool may_change;
    bool is_paused;
    struct slots_world seen; /* Only what the core and the agents tell. */

    bool has_news; /* A view is newer than the memo. */
    bool is_saving;
    bool is_memo_current;
    bool is_watched;
    bool wakes_standbys; /* At the primary's next view. */
    unsigned n_releases; /* `forget --release` is under way. */
    bool is_passing_on;  /* The request at hand is our own. */
    uint64_t attached_ms;
    struct watch watches[NODES_MAX];
};

static uint64_t now_ms(const struct cluster *cluster)
{
    return uv_now(cluster->host->loop);
}

/* NULL: this controller does not lead the cluster. */
static struct cluster *find_cluster(void *self, const struct core *core)
{
    return core->leads && core->record.adopted ? self : NULL;
}

static void build_world(const struct cluster *cluster, const struct record *record,
                        struct carried *ret_carried, struct slots_world *ret_world)
{
    carried_decode(cluster->host->memo(cluster->host->data, cluster->name, MEMO), record, ret_carried);
    struct archive_progress archive;
    progress_read(cluster->host->memo(cluster->host->data, cluster->name, ARCHIVE_MEMO), &archive);
    *ret_world = cluster->seen;
    ret_world->record = record;
    ret_world->unarchived_lsn =
        archive.segment_bytes == 0 ? 0 : progress_first_open(&archive) * archive.segment_bytes;
    ret_world->carried = ret_carried;
    ret_world->is_memo_current = cluster->is_memo_current;
    ret_world->now_ms = now_ms(cluster);
    ret_world->wall_ms = cluster->wall_ms;
    for (uint32_t i = 0; cluster->epoch == record->epoch && i < NODES_MAX; i++) {
        const struct watch *watch = &cluster->watches[i];
        if (watch->seen_ms != 0 && ret_world->now_ms - watch->seen_ms < VIEW_LIFE_MS &&
            watch->view.in_recovery == (i != record->primary)) {
            ret_world->views[i] = &watch->view;
            ret_world->unsynchronized |=
                watch->seen_ms - watch->worker_seen_ms >= WORKER_PATIENCE_MS ? NODE_BIT(i) : 0;
        }
        ret_world->keeping_up |= watch->pace.keeps_up ? NODE_BIT(i) : 0;
    }
}

static void wake(struct cluster *cluster, nodeset nodes)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        cluster->watches[i].due_ms = (nodes & NODE_BIT(i)) != 0 ? 0 : cluster->watches[i].due_ms;
    }
}

/* --- Rounds */

static bool has_same_slots(const struct slot_view *a, const struct slot_view *b)
{
    bool is_same = a->n_slots == b->n_slots;
    for (unsigned i = 0; is_same && i < a->n_slots; i++) {
        is_same = strcmp(a->slots[i].name, b->slots[i].name) == 0 &&
                  a->slots[i].decoder == b->slots[i].decoder &&
                  (a->slots[i].lsn == 0) == (b->slots[i].lsn == 0);
    }
    return is_same;
}

/* Does the primary have consumers, or a standby's slot that is not in use? */
static bool needs_watching(const struct slot_view *primary, const struct settings *settings)
{
    bool does = slot_view_holds_consumers(primary, settings);
    for (unsigned i = 0; i < primary->n_slots; i++) {
        const struct slot *slot = &primary->slots[i];
        does |= slot_is_outside(slot, settings) || (slot_is_ours(slot->name) && !slot->is_active);
    }
    return does;
}

static void note_primary(struct cluster *cluster, const struct record *record, const struct slot_view *view)
{
    struct watch *watch = &cluster->watches[record->primary];
    if (cluster->wakes_standbys || watch->seen_ms == 0 || !has_same_slots(view, &watch->view)) {
        wake(cluster, ~NODE_BIT(record->primary));
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            cluster->watches[i].is_outdated = i != record->primary && cluster->watches[i].seen_ms != 0;
        }
    }
    cluster->is_watched = needs_watching(view, &record->settings);
    if (cluster->is_watched && watch->due_ms > now_ms(cluster) + WATCHED_EVERY_MS) {
        watch->due_ms = now_ms(cluster) + WATCHED_EVERY_MS;
    }
    cluster->wakes_standbys &= watch->due_ms == 0; /* This round began before the request. */
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (record->nodes[i].spec.name[0] != '\0') {
            pace_note(&cluster->watches[i].pace, view, record, i, now_ms(cluster));
        }
    }
}

/* Standbys reconnect one at a time. The plan has that change last. */
static void space_attachments(struct cluster *cluster, struct watch *watch, struct slots_plan *plan)
{
    if (plan->n == 0 || plan->changes[plan->n - 1].kind != CHANGE_ATTACH) {
        return;
    }
    if (cluster->attached_ms != 0 && now_ms(cluster) - cluster->attached_ms < ATTACH_APART_MS) {
        plan->n--;
        watch->due_ms = watch->due_ms == 0 ? 0 : cluster->attached_ms + ATTACH_APART_MS;
    } else {
        cluster->attached_ms = now_ms(cluster);
    }
}

static void on_view(struct action *action, struct slot_view *view, struct slots_plan *ret_plan)
{
    struct cluster *cluster = ((struct slots_round *)action->data)->data;
    const struct record *record = &action->record;
    const uint32_t node = action->command.node;
    struct watch *watch = &cluster->watches[node];
    if (record->epoch != cluster->epoch) { /* It has waited in line since before a recovery. */
        slot_view_release(view);
        return;
    }
    if (node == record->primary) {
        note_primary(cluster, record, view);
    }
    slot_view_note_idle(view, &watch->view, now_ms(cluster));
    watch->worker_seen_ms = view->has_worker || watch->seen_ms == 0 ? now_ms(cluster) : watch->worker_seen_ms;
    slot_view_release(&watch->view);
    watch->view = *view;
    watch->seen_ms = now_ms(cluster);
    cluster->has_news = true;

    struct carried carried;
    struct slots_world world;
    build_world(cluster, record, &carried, &world);
    /* A copy that is made again now would not fit the mark that is being saved. */
    if (ret_plan != NULL && cluster->may_change && !cluster->is_saving &&
        record->rule_number == cluster->rule_number && record->paused == cluster->is_paused &&
        world.views[node] != NULL) {
        slots_plan_make(&world, node, ret_plan);
        space_attachments(cluster, watch, ret_plan);
    }
}

/* That a node does not answer is the probes' news. */
static void conclude_round(struct action *action, int code)
{
    struct slots_round *round = action->data;
    struct cluster *cluster = round->data;
    struct watch *watch = &cluster->watches[action->command.node];
    const char *failure = code == ERR_REJECTED && round->failure[0] == '\0' && action->server->is_claimed
                              ? action->result.text
                              : round->failure;
    if (failure[0] != '\0' && strcmp(failure, watch->failure) != 0) {
        log_warning("slot.failed",
                    "cluster=%s node=%s message=\"%s\" reason_code=" REASON_SLOT_COPY_FAILED
                    " msg=\"cannot maintain the replication slots on %s: %s\"",
                    cluster->name, action->spec->name, failure, action->spec->name, failure);
    }
    (void)snprintf(watch->failure, sizeof watch->failure, "%s", failure);
    watch->seen_ms = round->is_changing ? 0 : watch->seen_ms;
    watch->is_outdated &= watch->due_ms == 0; /* This round began before the change. */
    measurement_end(&watch->measurement, code == ERR_OK || failure[0] != '\0');
    watch->round = NULL;
    free(round);
    executor_leave(action);
    cluster->n_users--;
}

static void start_round(struct cluster *cluster, const struct core *core, uint32_t node)
{
    const struct record *record = &core->record;
    struct executor *executor = cluster->host->executor;
    const struct command command = {.node = node,
                                    .epoch = record->epoch,
                                    .rule_number = record->rule_number,
                                    .deadline_ms = ROUND_DEADLINE_MS};
    struct slots_round *round = allocate(sizeof *round);
    round->data = cluster;
    round->on_view = on_view;
    cluster->watches[node].round = round;
    measurement_begin(&cluster->watches[node].measurement);
    cluster->n_users++;
    executor_enter_term(executor, core->term);
    struct action *action = action_new(executor, record, &command, run_slots_round);
    action->is_probing = true;
    action->server = executor_server(executor, record->settings.cluster, action->spec);
    action->data = round;
    action->is_leading = true;
    action->conclude = conclude_round;
    executor_enter(action);
}

/* --- The memo */

static void on_saved(void *ctx, int code, struct problem answer)
{
    struct cluster *cluster = ctx;
    (void)answer;
    cluster->is_saving = false;
    if (code == ERR_OK) { /* Otherwise the next view brings the same news. */
        wake(cluster, ~(nodeset)0);
    }
    cluster->n_users--;
}

static void log_losses(const struct slots_world *world, const struct carried *after)
{
    const char *primary = world->record->nodes[world->record->primary].spec.name;
    for (unsigned i = 0; i < after->n; i++) {
        const struct carried_slot *it = &after->slots[i], *before = carried_find(world->carried, it->name);
        if (it->lost_ms != 0 && before != NULL && before->lost_ms != it->lost_ms) {
            log_warning("slot.lost",
                        "cluster=%s node=%s slot=%s reason_code=slot_lost"
                        " msg=\"the new primary %s lacks the replication slot %s, so its"
                        " consumer may have missed changes\"",
                        world->record->settings.cluster, primary, it->name, primary, it->name);
        }
    }
}

/* A copy is entered in the memo before it is made, and leaves it after it was dropped. */
static void update_memo(struct cluster *cluster, const struct record *record)
{
    const struct reconciler_host *host = cluster->host;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct slots_round *round = cluster->watches[i].round;
        if (i != record->primary && round != NULL && round->plan.n > 0) {
            return; /* Its view is about to be outdated. */
        }
        if (cluster->watches[i].is_outdated) {
            return; /* A namesake that it has got meanwhile would pass for the copy. */
        }
    }
    struct carried before, after;
    struct slots_world world;
    build_world(cluster, record, &before, &world);
    cluster->has_news = false;
    if (world.views[record->primary] == NULL || !cluster->may_change || record->paused) {
        return;
    }
    carried_update(&world, cluster->n_releases > 0, &after);
    cluster->is_memo_current = true;
    json_t *json = carried_encode(&after, record);
    const json_t *stored = host->memo(host->data, cluster->name, MEMO);
    if (stored == NULL ? json_is_null(json) : json_equal(stored, json)) {
        json_decref(json);
        return;
    }
    log_losses(&world, &after);
    cluster->is_saving = true;
    cluster->n_users++;
    host->save_memo(host->data, cluster->name, MEMO, json, on_saved, cluster);
}

/* --- Ticks */

static void note_record(struct cluster *cluster, const struct core *core)
{
    const struct record *record = &core->record;
    bool has_changed = cluster->term != core->term || cluster->version != record->version;
    for (uint32_t i = 0; has_changed && i < NODES_MAX; i++) {
        struct watch *watch = &cluster->watches[i];
        if (cluster->term != core->term || record->nodes[i].spec.name[0] == '\0') {
            slot_view_release(&watch->view); /* Its slots may have been in use meanwhile. */
        }
        if (cluster->term != core->term || cluster->epoch != record->epoch ||
            record->nodes[i].spec.name[0] == '\0') {
            *watch = (struct watch){.view = watch->view, .round = watch->round};
        }
    }
    if (cluster->version != record->version) {
        wake(cluster, ~(nodeset)0);
    }
    cluster->is_memo_current &= cluster->term == core->term;
    cluster->term = core->term;
    cluster->epoch = record->epoch;
    cluster->rule_number = record->rule_number;
    cluster->version = record->version;
    cluster->wall_ms = core->wall_ms;
    cluster->is_paused = record->paused;
    cluster->may_change = !record_is_unsettled(record) && !record->released &&
                          (core->waiting.id == 0 || core->waiting.kind != REQUEST_FORGET);
}

static void note_return(struct slots_world *seen, const struct core *core, uint32_t node,
                        const struct node_status *status)
{
    const struct node *it = &core->record.nodes[node];
    const struct observation *primary = &core->seen[core->record.primary].observation;
    const bool is_repaired = it->duty != DUTY_NONE &&
                             core->tasks[COMMAND_REJOIN][node].state == TASK_RUNNING &&
                             !core_host_is_silent(core, node);
    const bool catches_up = it->duty == DUTY_NONE && !it->fenced && !status->streaming &&
                            (status->verdict == VERDICT_UP || (core->replaying & NODE_BIT(node)) != 0);
    seen->returning |= is_repaired || catches_up ? NODE_BIT(node) : 0;
    seen->cloning |= is_repaired && it->duty == DUTY_RECLONE ? NODE_BIT(node) : 0;
    for (unsigned i = 0; is_repaired && core->seen[core->record.primary].at_ms != 0 && i < primary->n_senders;
         i++) {
        if (strcmp(primary->senders[i].name, PHRASE("%s_rejoining", it->spec.name)) == 0) {
            seen->received[node] = primary->senders[i].flush_lsn;
        }
    }
}

/* Returns the nodes that can be given a round. */
static nodeset note_nodes(struct cluster *cluster, const struct core *core)
{
    const struct record *record = &core->record;
    nodeset usable = 0;
    cluster->seen = (struct slots_world){0};
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node *node = &record->nodes[i];
        struct node_status status;
        if (node->spec.name[0] == '\0') {
            continue;
        }
        core_node_status(core, i, &status);
        bool is_down = status.verdict == VERDICT_DOWN || status.verdict == VERDICT_HUNG;
        bool is_sound = !node->fenced && node->duty == DUTY_NONE;
        note_return(&cluster->seen, core, i, &status);
        /* A new leader releases no slot for want of a report that is about to come. */
        const uint64_t free_bytes =
            cluster->host->agent_status(cluster->host->data, core, i)->disk.wal_free_bytes;
        cluster->seen.free_bytes[i] = free_bytes == 0 && core->now_ms - core->role_since_ms < VIEW_LIFE_MS
                                          ? UINT64_MAX / 8
                                          : free_bytes;
        cluster->seen.upstreams[i] = status.upstream;
        cluster->seen.streaming |=
            status.streaming && status.upstream == record->primary && is_sound && !is_down ? NODE_BIT(i) : 0;
        usable |= status.verdict == VERDICT_UP && (is_sound || i == record->primary) ? NODE_BIT(i) : 0;
        /* A second primary: an operator has taken over (R15). */
        cluster->may_change &= i == record->primary || !is_sound || status.verdict != VERDICT_UP ||
                               status.latest == NULL || status.latest->observation.in_recovery;
    }
    return record_is_unsettled(record) ? 0 : usable;
}

static void tick(void *self, const struct core *core)
{
    struct cluster *cluster = find_cluster(self, core);
    if (cluster == NULL) {
        return;
    }
    note_record(cluster, core);
    nodeset streamed = cluster->seen.streaming, usable = note_nodes(cluster, core);
    if (cluster->seen.streaming != streamed) {
        wake(cluster, NODE_BIT(core->record.primary));
    }
    if (cluster->has_news && !cluster->is_saving) {
        update_memo(cluster, &core->record);
    }
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct watch *watch = &cluster->watches[i];
        if ((usable & NODE_BIT(i)) == 0) {
            watch->due_ms = 1; /* As soon as it can be, but nothing waits for that. */
            watch->is_outdated = false;
            measurement_drop(&watch->measurement);
        } else if ((measurement_is_due(&watch->measurement, EVERY_MS) || watch->due_ms <= now_ms(cluster)) &&
                   watch->round == NULL && !cluster->is_saving) {
            watch->due_ms = now_ms(cluster) + (cluster->is_watched ? WATCHED_EVERY_MS : EVERY_MS);
            start_round(cluster, core, i);
        }
    }
}

/* --- Catching up, before a switchover or a release */

struct waiter {
    struct cluster *cluster;
    void (*done)(void *ctx);
    void *ctx;
};

static void run_catch_up(struct action *action, int step)
{
    const struct cluster *cluster = ((struct waiter *)action->data)->cluster;
    bool is_busy = cluster->has_news || cluster->is_saving;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        is_busy |= cluster->watches[i].round != NULL || cluster->watches[i].due_ms == 0;
    }
    if (is_busy) {
        action_wait(action, CATCH_UP_POLL_MS, step, "the replication slots are being examined");
    } else {
        action_return(action);
    }
}

/* After a timeout the latest views will have to do. */
static void conclude_catch_up(struct action *action, int code)
{
    struct waiter *waiter = action->data;
    (void)code;
    waiter->done(waiter->ctx);
    waiter->cluster->n_users--;
    free(waiter);
    executor_leave(action);
}

static void prepare_switchover(void *self, const struct core *core, void (*done)(void *ctx), void *ctx)
{
    struct cluster *cluster = find_cluster(self, core);
    if (cluster == NULL) {
        done(ctx);
        return;
    }
    struct waiter *waiter = allocate(sizeof *waiter);
    *waiter = (struct waiter){.cluster = cluster, .done = done, .ctx = ctx};
    cluster->n_users++;
    cluster->wakes_standbys = true;
    wake(cluster, NODE_BIT(core->record.primary));
    const struct command command = {.node = NO_NODE, .deadline_ms = CATCH_UP_DEADLINE_MS};
    executor_enter_term(cluster->host->executor, core->term);
    struct action *action = action_new(cluster->host->executor, &core->record, &command, run_catch_up);
    action->data = waiter;
    action->is_leading = true;
    action->conclude = conclude_catch_up;
    executor_enter(action);
}

struct release {
    struct cluster *cluster;
    struct request request;
    reconciler_reply_cb done;
    void *ctx;
};

static void on_copies_dropped(void *ctx)
{
    struct release *release = ctx;
    const struct reconciler_host *host = release->cluster->host;
    release->cluster->n_releases--;
    release->cluster->is_passing_on = true;
    host->request(host->data, &release->request, release->done, release->ctx);
    release->cluster->is_passing_on = false;
    free(release);
}

/* After `forget --release` nothing would advance the copies of outside slots, so they are dropped first. */
static bool take_request(void *self, const struct core *core, const struct request *request,
                         reconciler_reply_cb done, void *ctx)
{
    struct cluster *cluster = find_cluster(self, core);
    if (cluster == NULL || request->kind != REQUEST_FORGET || !request->flag || cluster->is_passing_on ||
        cluster->host->memo(cluster->host->data, cluster->name, MEMO) == NULL) {
        return false;
    }
    struct release *release = allocate(sizeof *release);
    *release = (struct release){.cluster = cluster, .request = *request, .done = done, .ctx = ctx};
    cluster->n_releases++;
    prepare_switchover(self, core, on_copies_dropped, release);
    return true;
}

/* --- The rest of the interface */

static void report(void *self, const struct core *core, struct reconciler_report *ret_report)
{
    struct cluster *cluster = find_cluster(self, core);
    struct carried carried;
    struct slots_world world;
    if (cluster == NULL) {
        report_member(ret_report, "slots", json_null());
        report_member(ret_report, "standby_slots", json_null());
        report_member(ret_report, "consumers_wait_for", json_null());
        return;
    }
    build_world(cluster, &core->record, &carried, &world);
    slots_report(&world, ret_report);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        char message[TEXT_SIZE];
        const char *name = core->record.nodes[i].spec.name;
        const struct source source = {.name = "slots",
                                      .subject = name,
                                      .what = PHRASE("the check of the replication slots on %s", name)};
        if (*name != '\0' && report_measurement(ret_report, source, &cluster->watches[i].measurement) &&
            cluster->watches[i].failure[0] != '\0') {
            (void)snprintf(message, sizeof message, "cannot maintain the replication slots on %s", name);
            problem_list_add(ret_report->problems, REPORT_WARNING, name,
                             PROBLEM(.code = REASON_SLOT_COPY_FAILED, .subject = name, .message = message,
                                     .detail = cluster->watches[i].failure,
                                     .hint = "See its PostgreSQL log, and run \"pgregent check\"."));
        }
    }
}

static bool bars_switchover(void *self, const struct core *core, uint32_t candidate,
                            struct kept_problem *ret_why)
{
    const struct cluster *cluster = find_cluster(self, core);
    struct carried carried;
    struct slots_world world;
    if (cluster == NULL) {
        return false;
    }
    build_world(cluster, &core->record, &carried, &world);
    return slots_bar_switchover(&world, candidate, ret_why);
}

static void open_slots(void *self, const struct reconciler_scope *scope)
{
    struct cluster *cluster = self;
    cluster->host = scope->host;
    cluster->name = scope->cluster;
}

static bool has_users(const void *self)
{
    return ((const struct cluster *)self)->n_users > 0;
}

static void close_slots(void *self)
{
    struct cluster *cluster = self;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        slot_view_release(&cluster->watches[i].view);
    }
}

const struct reconciler slots_reconciler = {
    .name = "slots",
    .state_size = sizeof(struct cluster),
    .open = open_slots,
    .tick = tick,
    .report = report,
    .prepare_switchover = prepare_switchover,
    .bars_switchover = bars_switchover,
    .request = take_request,
    .is_busy = has_users,
    .close = close_slots,
};
