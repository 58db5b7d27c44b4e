#include "controller/reconcilers/reads/reconciler.h"

#include <stdio.h>

#include "base/units.h"
#include "cluster/reasons.h"
#include "controller/core/status.h"
#include "controller/reconcilers/reads/early_pause.h"

static void reads_open(void *self, const struct reconciler_scope *scope)
{
    ((struct early_pauses *)self)->host = scope->host;
}

static void reads_tick(void *self, const struct core *core)
{
    early_pauses_tick(self, core);
}

/* A late standby that is back within its limit still waits for reads.hysteresis. */
static bool is_behind(const struct lag *lag)
{
    return lag->is_late && lag->turning_since_ms == 0;
}

/* Names the limit that it has exceeded. A standby that receives its WAL late replays it at once, and so is 0 s behind. */
static void report_late(const struct core *core, uint32_t slot, const struct observation *seen,
                        struct reconciler_report *report)
{
    const struct settings *settings = &core->record.settings;
    const char *name = core->record.nodes[slot].spec.name;
    const bool is_slow = is_behind(&core->time_lags[slot]);
    char limit[UNITS_TEXT_SIZE], detail[TEXT_SIZE], lag[64] = "";
    if (!is_slow && !is_behind(&core->byte_lags[slot])) {
        problem_list_add(
            report->problems, REPORT_NOTICE, name,
            PROBLEM(.code = "readers_returning", .subject = name,
                    .message = PHRASE(
                        "%s has caught up, and gets readers again within %s (reads.hysteresis)", name,
                        duration_format(settings_reads_hysteresis_ms(settings), limit, sizeof limit))));
        return;
    }
    if (is_slow && seen->replay_lag_known && seen->replay_lag_ms >= 1000) {
        (void)snprintf(lag, sizeof lag, "It is %.0f s behind. ", (double)seen->replay_lag_ms / 1000);
    }
    (void)snprintf(detail, sizeof detail, "%sIt has exceeded %s (%s), and has to get below half of that.",
                   lag, is_slow ? "reads.max_lag_time" : "reads.max_lag",
                   is_slow ? duration_format(settings_reads_max_lag_ms(settings), limit, sizeof limit)
                           : size_format(settings_reads_max_lag_bytes(settings), limit, sizeof limit));
    const char *hint = seen->replay_paused ? "Replay is paused. Run \"SELECT pg_wal_replay_resume()\" there."
                       : is_slow           ? "Look for long queries or a slow disk there."
                                           : "Look for a slow network, long queries or a slow disk there.";
    problem_list_add(
        report->problems, REPORT_WARNING, name,
        PROBLEM(.code = REASON_REPLAY_LAGS, .subject = name,
                .message = PHRASE("%s is out of the read pools because %s", name,
                                  is_slow ? "its replay lags" : "it is too far behind the primary"),
                .detail = detail, .hint = hint));
}

/* Would it get readers but for its lag? The primary lists a host that has lost power as streaming for a while. A
 * delayed standby lags by design. */
static bool is_only_late(const struct core *core, uint32_t slot, const struct node_status *status)
{
    const struct node *node = &core->record.nodes[slot];
    return status->late && status->streaming && !status->readable && status->verdict == VERDICT_UP &&
           status->latest->observation.apply_delay_ms == 0 && !node->spec.no_reads && !node->drained &&
           !node->fenced && node->duty == DUTY_NONE && slot != record_restarting(&core->record) &&
           (core->stopping & NODE_BIT(slot)) == 0 && !core_lacks_data(core, slot) &&
           !core_doubts_host(core, slot);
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
    if (seen != NULL && is_only_late(core, slot, &status)) {
        report_late(core, slot, seen, report);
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
    early_pauses_drop(self);
}

const struct reconciler reads_reconciler = {
    .state_size = sizeof(struct early_pauses),
    .open = reads_open,
    .tick = reads_tick,
    .report = reads_report,
    .close = reads_close,
};
