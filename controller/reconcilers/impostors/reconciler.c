/* A server that streams under a standby's name is disconnected (steps/impostor.h), but a running copy is back at once and
 * acknowledges commits again. The names change with the epoch (R9), so a switchover makes it an ordinary outsider. */
#include "controller/reconcilers/impostors/reconciler.h"

#include <string.h>

#include "controller/act/steps/impostor.h"

enum {
    SENDERS_TO_REPORT = 2, /* One may be a connection that the standby itself has left behind. */
    SENDERS_TO_MOVE = 3,
    GONE_AFTER_MS = 15000, /* By default, a standby connects again after 5 s. */
    RETRY_MS = 10000,
};

struct watch {
    const struct reconciler_host *host;
    struct impostor last;
    uint32_t epoch;
    unsigned n_senders; /* That it has had in this epoch. */
    uint64_t seen_ms, due_ms;
    bool is_asking;
    /* Whoever has the new name too is rather the standby itself, from an address that the controllers do not know. */
    char moved_for[ADDRESS_SIZE];
};

static void open_watch(void *self, const struct reconciler_scope *scope)
{
    ((struct watch *)self)->host = scope->host;
}

static void on_reply(void *ctx, int code, struct problem answer)
{
    struct watch *watch = ctx;
    (void)answer; /* The report stays, and a switchover by hand gives the reason. */
    watch->is_asking = false;
    if (code == ERR_OK) {
        (void)memcpy(watch->moved_for, watch->last.address, sizeof watch->moved_for);
    }
}

static void ask_for_switchover(struct watch *watch, const struct core *core)
{
    struct request request = {.kind = REQUEST_SWITCHOVER,
                              .committed_epoch = core->record.committed_epoch,
                              .is_unattended = core->format >= 3};
    (void)text_format(request.cluster, sizeof request.cluster, "%s", core->cluster);
    (void)text_format(request.operator_name, sizeof request.operator_name, "a copy of %s",
                      core->record.nodes[watch->last.node].spec.name);
    watch->is_asking = true;
    watch->due_ms = core->now_ms + RETRY_MS;
    watch->host->request(watch->host->data, &request, on_reply, watch);
}

static void tick(void *self, const struct core *core)
{
    struct watch *watch = self;
    struct impostor found;
    const bool may_look = core->leads && core->record.adopted && !record_is_unsettled(&core->record);
    if (!may_look || watch->epoch != core->record.epoch || core->now_ms - watch->seen_ms > GONE_AFTER_MS) {
        watch->n_senders = 0;
    }
    if (!may_look || !impostor_find(watch->host->executor, core, &found)) {
        return;
    }
    watch->n_senders += watch->n_senders == 0 || found.pid != watch->last.pid;
    watch->last = found;
    watch->epoch = core->record.epoch;
    watch->seen_ms = core->now_ms;

    struct node_status own; /* While it is silent, the sender may be its own. */
    core_node_status(core, found.node, &own);
    if (watch->n_senders >= SENDERS_TO_MOVE && own.verdict == VERDICT_UP && !watch->is_asking &&
        core->now_ms >= watch->due_ms && strcmp(watch->moved_for, found.address) != 0 &&
        core->record.settings.failover_mode != FAILOVER_MANUAL) {
        ask_for_switchover(watch, core);
    }
}

static void report(void *self, const struct core *core, struct reconciler_report *ret_report)
{
    const struct watch *watch = self;
    if (watch->n_senders < SENDERS_TO_REPORT) {
        return;
    }
    const char *name = core->record.nodes[watch->last.node].spec.name;
    const struct problem problem = {
        .code = "standby_impersonated",
        .subject = name,
        .message = PHRASE("a server at %s acknowledges commits under the name of standby %s",
                          watch->last.address, name),
        .detail = "A failover can lose the commits that only this server has.",
        .hint = "Stop it, or change application_name in its primary_conninfo. A switchover also ends this."};
    problem_list_add(ret_report->problems, REPORT_ERROR, name, problem);
    report_finding(ret_report, REPORT_ERROR, problem);
}

static bool is_busy(const void *self)
{
    return ((const struct watch *)self)->is_asking;
}

const struct reconciler impostors_reconciler = {.state_size = sizeof(struct watch),
                                                .open = open_watch,
                                                .tick = tick,
                                                .report = report,
                                                .is_busy = is_busy};
