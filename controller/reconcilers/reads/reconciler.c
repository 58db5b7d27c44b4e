#include "controller/reconcilers/reads/reconciler.h"

#include <stdio.h>

#include "base/units.h"
#include "cluster/reasons.h"
#include "controller/reconcilers/reads/hold.h"

static void reads_open(void *self, const struct reconciler_scope *scope)
{
    ((struct holds *)self)->host = scope->host;
}

static void reads_tick(void *self, const struct core *core)
{
    holds_tick(self, core);
}

static void report_late(const struct core *core, const char *name, const struct node_status *status,
                        struct reconciler_report *report)
{
    const struct settings *settings = &core->record.settings;
    const struct observation *seen = &status->latest->observation;
    char message[TEXT_SIZE], detail[TEXT_SIZE], size[UNITS_TEXT_SIZE], time[UNITS_TEXT_SIZE], lag[64] = "";
    if (seen->replay_lag_known) {
        (void)snprintf(lag, sizeof lag, "It is %.0f s behind. ", (double)seen->replay_lag_ms / 1000);
    }
    (void)snprintf(message, sizeof message, "%s gets no readers because its replay lags", name);
    (void)snprintf(detail, sizeof detail, "%sreads.max_lag is %s, and reads.max_lag_time is %s.", lag,
                   size_format(settings_reads_max_lag_bytes(settings), size, sizeof size),
                   duration_format(settings_reads_max_lag_ms(settings), time, sizeof time));
    problem_list_add(
        report->problems, REPORT_WARNING, name,
        PROBLEM(.code = REASON_REPLAY_LAGS, .subject = name, .message = message, .detail = detail,
                .hint = seen->replay_paused ? "Replay is paused. Run \"SELECT pg_wal_replay_resume()\" there."
                                            : "Look for long queries or a slow disk there."));
}

static void report_node(const struct core *core, uint32_t slot, struct reconciler_report *report)
{
    const struct node *node = &core->record.nodes[slot];
    const char *name = node->spec.name;
    struct node_status status;
    core_node_status(core, slot, &status);
    const struct observation *seen = status.latest == NULL ? NULL : &status.latest->observation;
    bool has_lag = seen != NULL && status.verdict == VERDICT_UP && seen->replay_lag_known;
    double seconds = has_lag ? (double)seen->replay_lag_ms / 1000 : 0;
    report_node_member(report, name, "lag_seconds", has_lag ? json_real(seconds) : json_null());
    report_node_member(report, name, "readable", json_boolean(status.readable));
    if (has_lag) {
        report_gauge(report, "pgregent_node_lag_seconds",
                     "Age of the oldest WAL that the standby has yet to replay.",
                     json_pack("{s:s}", "node", name), seconds);
    }
    report_gauge(report, "pgregent_node_readable", "1 if the standby gets readers.",
                 json_pack("{s:s}", "node", name), status.readable);
    /* A delayed standby lags by design. */
    if (seen != NULL && status.late && status.streaming && !status.readable && !node->spec.no_reads &&
        !node->drained && seen->apply_delay_ms == 0) {
        report_late(core, name, &status, report);
    }
}

static void reads_report(void *self, const struct core *core, struct reconciler_report *report)
{
    (void)self;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (core->record.nodes[i].spec.name[0] != '\0') {
            report_node(core, i, report);
        }
    }
}

static void reads_close(void *self)
{
    holds_drop(self);
}

const struct reconciler reads_reconciler = {
    .state_size = sizeof(struct holds),
    .open = reads_open,
    .tick = reads_tick,
    .report = reads_report,
    .close = reads_close,
};
