#include "controller/reconcilers/restart/shutdown_state.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/fields.h"

static const char *const phase_names[] = {"none", "stopping", "stopped", "starting", NULL};

static const struct field state_fields[] = {
    FIELD_ENUM(struct shutdown_state, phase, phase_names),
    FIELD_U64(struct shutdown_state, serial),
    FIELD_TEXT(struct shutdown_state, operator_name),
    FIELD_I64(struct shutdown_state, time_ms),
    FIELD_TEXT(struct shutdown_state, failure),
    FIELD_TEXT(struct shutdown_state, reason),
    FIELD_U32(struct shutdown_state, left),
    FIELD_TEXT(struct shutdown_state, earlier_reason),
    FIELD_TEXT(struct shutdown_state, earlier_operator),
    FIELD_I64(struct shutdown_state, earlier_end_ms),
    FIELD_END,
};
static const struct schema state_schema = SCHEMA("shutdown", struct shutdown_state, state_fields);

void shutdown_state_load(const struct reconciler_host *host, const struct core *core,
                         struct shutdown_state *ret_state)
{
    const json_t *memo = host->memo(host->data, core->cluster, SHUTDOWN_MEMO);
    struct error err = {0};
    *ret_state = (struct shutdown_state){.phase = SHUTDOWN_NONE};
    if (memo != NULL && fields_decode(&state_schema, memo, ret_state, &err) != ERR_OK) {
        *ret_state = (struct shutdown_state){.phase = SHUTDOWN_NONE}; /* What is left is an ordinary pause. */
    }
}

void shutdown_state_save(struct job *job, const struct shutdown_state *state)
{
    job_save(job, SHUTDOWN_MEMO,
             state->phase == SHUTDOWN_NONE ? json_null() : fields_encode(&state_schema, state));
}

bool shutdown_owns_pause(const struct shutdown_state *state, const struct record *record)
{
    return record->paused && record->pause_for_ms == 0 && state->reason[0] != '\0' &&
           strcmp(record->pause_reason, state->reason) == 0;
}

static void report_failure(const struct shutdown_state *state, const struct core *core,
                           struct reconciler_report *report)
{
    const bool is_stop = state->phase == SHUTDOWN_STOPPING;
    char hint[2 * TEXT_SIZE];
    (void)snprintf(hint, sizeof hint, "Fix the cause, then run \"pgregent %s %s\" again.",
                   is_stop ? "stop" : "start", core->cluster);
    if (is_stop) {
        text_append(hint, sizeof hint, " To go back, run \"pgregent start %s\".", core->cluster);
    } else if (core->record.paused) {
        text_append(hint, sizeof hint, " To go on without the missing nodes, run \"pgregent resume %s\".",
                    core->cluster);
    }
    problem_list_add(
        report->problems, REPORT_ERROR, NULL,
        PROBLEM(.code = "shutdown_failed",
                .message = is_stop ? "the cluster could not be stopped" : "the cluster could not be started",
                .detail = state->failure, .hint = hint));
}

static void report_phase(const struct shutdown_state *state, const struct core *core, const char *waits_for,
                         struct reconciler_report *report)
{
    if (state->phase == SHUTDOWN_STOPPED) {
        problem_list_add(
            report->problems, REPORT_WARNING, NULL,
            PROBLEM(.code = "cluster_stopped",
                    .message = PHRASE("the cluster was stopped by %s at %s", state->operator_name,
                                      UTC(state->time_ms)),
                    .detail =
                        "Nothing fails over or is repaired, even if a host boots and starts its server.",
                    .hint = PHRASE("Run \"pgregent start %s\".", core->cluster)));
        return;
    }
    problem_list_add(
        report->problems, REPORT_NOTICE, NULL,
        PROBLEM(.code = "shutdown_running",
                .message = PHRASE("%s is %s the cluster", state->operator_name, phase_names[state->phase]),
                .detail = *waits_for == '\0' ? NULL : waits_for,
                .hint = PHRASE("To follow it, run \"pgregent %s %s\".",
                               state->phase == SHUTDOWN_STOPPING ? "stop" : "start", core->cluster)));
}

void shutdown_report(const struct shutdown_state *state, const struct core *core, const char *waits_for,
                     struct reconciler_report *report)
{
    char time[CLOCK_TEXT_SIZE];
    report_gauge(report, "pgregent_stopped", "1 from \"pgregent stop\" until the cluster has been started.",
                 NULL, state->reason[0] != '\0');
    if (state->phase == SHUTDOWN_NONE) {
        report_member(report, "shutdown", json_null());
        return;
    }
    (void)clock_format(state->time_ms, time, sizeof time);
    report_member(report, "shutdown",
                  json_pack("{s:s, s:o, s:s, s:o, s:o}", "state", phase_names[state->phase], "operator",
                            fields_encode_text(state->operator_name, sizeof state->operator_name), "time",
                            time, "step", fields_encode_optional(waits_for), "failure",
                            fields_encode_optional(state->failure)));
    if (state->failure[0] != '\0') {
        report_failure(state, core, report);
    } else {
        report_phase(state, core, waits_for, report);
    }
}
