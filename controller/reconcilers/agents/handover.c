/* A host that is about to stop its server waits for the leader's answer (agent/server/planned_stop.h). A primary is switched
 * over first, and a standby leaves the synchronous set and the read pools. Whatever fails, the answer comes: the stop
 * then looks like a crash. Nothing is stored, because the agent tells each new leader that it is waiting.
 *
 * A primary whose disk is full is replaced, too. It answers every probe, but no table can grow. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/memory.h"
#include "cluster/full_disk.h"
#include "cluster/reasons.h"
#include "controller/core/status.h"
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/agents/watch.h"

enum {
    /* Every agent is asked meanwhile, so hosts that stop together are not made the primary one after the other. */
    OTHERS_MS = 1200,
    /* A standby that has just returned is in the way only for a moment. */
    RETRY_MS = 1000,
    REFUSALS_MAX = 8,
    LEAVING_MS = 10000, /* For a standby to leave, or an old primary to be made one. */
    STANDBYS_MS = 2000, /* For the standbys to stop, when all nodes do. */
    FAILOVER_MS = 5000, /* A failover that takes longer is probably blocked. */

    EVACUATION_RETRY_MS = 5000,
    ROOM_BYTES = 1 << 30, /* Or a tenth of the disk: otherwise the successor would soon be full, too. */
};

/* Outlives its watch. */
struct move {
    struct watch *watch; /* NULL: it is gone. */
    uint32_t node;
};

static uint64_t now_of(const struct watch *watch)
{
    return uv_now(watch->host->loop);
}

static bool is_heard(const struct contact *contact)
{
    return *contact->name != '\0' && now_of(contact->watch) - contact->heard_ms <= SILENT_MS;
}

static void on_reply(void *ctx, int code, struct problem answer)
{
    struct move *move = ctx;
    struct watch *watch = move->watch;
    if (watch != NULL) {
        struct stop *stop = &watch->contacts[move->node].stop;
        watch->move = NULL;
        stop->due_ms = now_of(watch) + RETRY_MS;
        /* Another request ends by itself, and may be an operator's switchover with its long checkpoint. */
        stop->n_refusals +=
            code != ERR_OK && (answer.code == NULL || strcmp(answer.code, REASON_REQUEST_RUNNING) != 0);
        (void)problem_join(code == ERR_OK ? PROBLEM(.message = "") : answer, stop->refusal,
                           sizeof stop->refusal);
    }
    free(move);
}

static void ask_for_move(struct watch *watch, const struct core *core, struct request *request)
{
    watch->move = allocate(sizeof *watch->move);
    *watch->move = (struct move){.watch = watch, .node = core->record.primary};
    (void)snprintf(request->cluster, sizeof request->cluster, "%s", core->cluster);
    request->committed_epoch = core->record.committed_epoch;
    request->is_unattended = core->format >= 3;
    watch->host->request(watch->host->data, request, on_reply, watch->move);
}

/* --- Planned stops */

__attribute__((format(printf, 2, 3))) static void answer(struct contact *contact, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(contact->stop.answer, sizeof contact->stop.answer, format, args);
    va_end(args);
    log_info("stop.released", "cluster=%s node=%s msg=\"%s may stop now: %s\"", contact->watch->cluster,
             contact->name, contact->name, contact->stop.answer);
}

static void move_primary(struct contact *contact, const struct core *core)
{
    struct watch *watch = contact->watch;
    struct stop *stop = &contact->stop;
    const struct recovery *last = &core->record.recovery;
    if (core->record.settings.failover_mode == FAILOVER_MANUAL) {
        answer(contact, "it stays the primary, because failover.mode is manual");
    } else if (watch->move != NULL || now_of(watch) < stop->due_ms) {
        return;
    } else if (last->id != stop->recovery_id && last->rolled_back && !last->restarts) {
        answer(contact, "the switchover was rolled back: %s", last->again);
    } else if (core_switchover_candidate(core, 0) == NO_NODE) {
        answer(contact, "no standby can be promoted");
    } else if (stop->n_refusals >= REFUSALS_MAX) {
        answer(contact, "the switchover was refused: %s", stop->refusal);
    } else {
        struct request request = {.kind = REQUEST_SWITCHOVER};
        (void)snprintf(request.operator_name, sizeof request.operator_name, "the shutdown of %s",
                       contact->name);
        /* What these would save is lost anyway in the failover that follows a refusal. */
        (void)snprintf(request.skip_hooks, sizeof request.skip_hooks, SKIP_OPEN_TRANSACTIONS "%s",
                       stop->n_refusals >= REFUSALS_MAX / 2 ? ",slots,archive,host" : "");
        ask_for_move(watch, core, &request);
    }
}

static nodeset find_running(const struct watch *watch, const struct core *core)
{
    nodeset running = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (*watch->contacts[i].name != '\0') {
            running |= node_status_of(core, i).verdict == VERDICT_DOWN ? 0 : NODE_BIT(i);
        }
    }
    return running;
}

/* When all nodes stop, the primary is the last. Otherwise its end would start a failover. */
static void attend_stop_of_all(struct contact *contact, const struct core *core, uint32_t node)
{
    if (node != core->record.primary) {
        answer(contact, "all nodes are stopping");
    } else if ((find_running(contact->watch, core) & ~NODE_BIT(node)) == 0 ||
               now_of(contact->watch) >= contact->stop.due_ms + STANDBYS_MS) {
        move_primary(contact, core);
    }
}

static void attend_stop(struct contact *contact, const struct core *core, uint32_t node, nodeset stopping)
{
    const struct record *record = &core->record;
    struct stop *stop = &contact->stop;
    uint64_t now = now_of(contact->watch);
    bool is_failing_over = record_is_unsettled(record) && record->recovery.kind == RECOVERY_FAILOVER;
    if (core_is_left_to_operator(core)) {
        answer(contact, "pgregent is %s, and moves no clients", record->paused ? "paused" : "not in charge");
    } else if (is_failing_over) {
        if (now - stop->begun_ms >= FAILOVER_MS) {
            answer(contact, "a failover is in progress");
        }
    } else if (!record_is_unsettled(record) &&
               ((find_running(contact->watch, core) | NODE_BIT(record->primary)) & ~stopping) == 0) {
        stop->begun_ms = now;
        attend_stop_of_all(contact, core, node);
    } else if (record_is_unsettled(record) || node == record->primary) {
        stop->begun_ms = now;
        if (!record_is_unsettled(record)) {
            move_primary(contact, core);
        }
    } else if (now - stop->begun_ms >= LEAVING_MS) {
        answer(contact, "%s is the primary, but the hooks or a repair have not finished",
               record->nodes[record->primary].spec.name);
    } else if (!record_is_recovering(record) && record->nodes[node].duty == DUTY_NONE &&
               core_has_left(core, node)) {
        answer(contact, "%s is the primary, so this server can stop",
               record->nodes[record->primary].spec.name);
    }
}

/* --- A full disk */

static bool has_room(const struct contact *contact)
{
    const struct agent_status *status = &contact->status;
    return is_heard(contact) && status->disk.total_bytes != 0 &&
           (status->disk.free_bytes >= ROOM_BYTES ||
            status->disk.free_bytes >= status->disk.total_bytes / 10);
}

/* By a failover, because a switchover has to write on the old primary. Only where that would be automatic. */
static void evacuate(struct watch *watch, const struct core *core)
{
    const struct contact *primary = &watch->contacts[core->record.primary];
    uint64_t now = now_of(watch);
    char why[TEXT_SIZE];
    if (!is_heard(primary) || primary->status.disk.full_ms < FULL_DISK_WAIT_MS || watch->move != NULL ||
        now < watch->evacuation_due_ms || record_is_unsettled(&core->record) ||
        !core_failover_ready(core, why, sizeof why)) {
        return;
    }
    nodeset cramped = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        cramped |= has_room(&watch->contacts[i]) ? 0 : NODE_BIT(i);
    }
    uint32_t successor = core_switchover_candidate(core, cramped);
    if (successor != NO_NODE) {
        struct request request = {.kind = REQUEST_FAILOVER};
        (void)snprintf(request.node, sizeof request.node, "%s", watch->contacts[successor].name);
        (void)snprintf(request.operator_name, sizeof request.operator_name, "the full disk of %s",
                       primary->name);
        watch->evacuation_due_ms = now + EVACUATION_RETRY_MS;
        ask_for_move(watch, core, &request);
    }
}

/* --- Both */

void handover_tick(struct watch *watch, const struct core *core)
{
    nodeset stopping = 0, waiting = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct contact *contact = &watch->contacts[i];
        enum server_state state = is_heard(contact) ? contact->status.server.state : SERVER_AS_USUAL;
        stopping |= state == SERVER_STOPPING || state == SERVER_STOPPED ? NODE_BIT(i) : 0;
        waiting |= state == SERVER_STOPPING ? NODE_BIT(i) : 0;
        if (state != SERVER_STOPPING) {
            contact->stop.postmaster = 0;
            *contact->stop.answer = '\0';
        } else if (contact->stop.postmaster != contact->status.server.postmaster) {
            contact->stop = (struct stop){.postmaster = contact->status.server.postmaster,
                                          .begun_ms = now_of(watch),
                                          .due_ms = now_of(watch) + OTHERS_MS,
                                          .recovery_id = core->record.recovery.id};
            log_info("stop.announced",
                     "cluster=%s node=%s msg=\"the host of %s is about to stop its server\"", watch->cluster,
                     contact->name, contact->name);
        }
    }
    watch->host->set_stopping(watch->host->data, watch->cluster, stopping);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((waiting & NODE_BIT(i)) != 0 && *watch->contacts[i].stop.answer == '\0') {
            attend_stop(&watch->contacts[i], core, i, stopping);
        }
    }
    evacuate(watch, core);
}

void handover_forget(struct watch *watch)
{
    if (watch->move != NULL) {
        watch->move->watch = NULL;
    }
}
