/* The declared settings in `status`. */
#include <inttypes.h>

#include "base/clock.h"
#include "base/json_stream.h"
#include "cluster/agent_protocol.h"
#include "controller/reconcilers/settings/state.h"

enum { FAILURE_SHOWN_MS = 24 * 3600 * 1000 };

static const json_t *find_newest(const json_t *memo)
{
    const json_t *history = json_object_get(memo, "history");
    return json_array_get(history, json_array_size(history) - 1);
}

static json_t *describe(const json_t *memo, const char *waits_for)
{
    const json_t *trial = memo_trial(memo);
    const int64_t at_ms = memo_state(trial) == VERSION_SCHEDULED ? (int64_t)json_count_at(trial, "at_ms") : 0;
    json_t *shown = memo_show_entry(find_newest(memo));
    char at[CLOCK_TEXT_SIZE];
    (void)json_object_del(shown, "changes");
    (void)json_object_update_new(shown, json_pack("{s:I, s:s?, s:o?}", "good_version",
                                                  (json_int_t)memo_version(json_object_get(memo, "good")),
                                                  "restart_at",
                                                  at_ms == 0 ? NULL : clock_format(at_ms, at, sizeof at),
                                                  "waits_for", json_printable(waits_for)));
    return shown;
}

static void report_trial(const struct settings_state *state, const struct core *core, const json_t *memo,
                         const char *waits_for, struct reconciler_report *report)
{
    const json_t *trial = memo_trial(memo), *entry = memo_find_entry(memo, memo_version(trial));
    const char *title = PHRASE("version %" PRId64 " of the settings", memo_version(trial));
    if (memo_state(trial) == VERSION_RESTART_PENDING) {
        /* With a node it is about a PgBouncer, which may have caught up since. */
        const char *reason = *json_text_at(entry, "node") == '\0' ? json_text_at(entry, "reason") : "";
        problem_list_add(report->problems, *reason == '\0' ? REPORT_NOTICE : REPORT_WARNING, NULL,
                         PROBLEM(.code = "settings_await_restart",
                                 .message = PHRASE("%s stays on trial until a restart", title),
                                 .detail = reason,
                                 .hint = PHRASE("Run \"pgregent restart %s --pending\".", core->cluster)));
    } else if (memo_state(trial) == VERSION_SCHEDULED) {
        problem_list_add(report->problems, REPORT_NOTICE, NULL,
                         PROBLEM(.code = "settings_await_restart",
                                 .message = PHRASE("%s has scheduled the restart for %s at %s",
                                                   json_text_at(trial, "operator"), title,
                                                   UTC((int64_t)json_count_at(trial, "at_ms")))));
    } else {
        problem_list_add(
            report->problems, world_is_overdue(state, core) ? REPORT_WARNING : REPORT_NOTICE, NULL,
            PROBLEM(.code = "settings_changing",
                    .message =
                        PHRASE("%s is %s", title,
                               memo_state(trial) == VERSION_ROLLING_BACK ? "being rolled back" : "on trial"),
                    .detail = waits_for));
    }
}

/* A command that is still there has said so. Nobody may have seen a failure at a later restart. */
static void report_failure(const struct core *core, const json_t *entry, struct reconciler_report *report)
{
    const char *node = json_text_at(entry, "node");
    if (memo_state(entry) == VERSION_ROLLED_BACK &&
        core->wall_ms - (int64_t)json_count_at(entry, "failed_ms") < FAILURE_SHOWN_MS) {
        problem_list_add(
            report->problems, REPORT_NOTICE, NULL,
            PROBLEM(.code = SETTINGS_ROLLED_BACK, .subject = node,
                    .message = PHRASE("version %" PRId64 " of the settings failed%s%s and was rolled back",
                                      memo_version(entry), *node == '\0' ? "" : " on ", node),
                    .detail = json_text_at(entry, "reason"),
                    .hint = PHRASE("Run \"pgregent config history %s\".", core->cluster)));
    }
}

static void report_node(const struct node_notes *notes, const char *name, int64_t version,
                        struct reconciler_report *report)
{
    const bool is_known = notes->said != NULL;
    report_node_member(report, name, "settings_version",
                       is_known ? json_integer(memo_version(notes->said)) : json_null());
    if (is_known && notes->is_refusing && notes->trouble.code[0] != '\0' &&
        memo_version(notes->said) != version) {
        problem_list_add(
            report->problems, REPORT_WARNING, name,
            PROBLEM(.code = "settings_not_applied", .subject = name,
                    .message = PHRASE("%s does not have version %" PRId64 " of the settings", name, version),
                    .detail = DESCRIBE(&notes->trouble),
                    .hint =
                        notes->trouble.hint[0] != '\0'
                            ? notes->trouble.hint
                            : "Fix the cause, or declare another value for it with \"pgregent config set --node\"."));
    }
}

void settings_report(const struct settings_state *state, const struct core *core,
                     struct reconciler_report *report)
{
    const json_t *memo = settings_memo(state, core), *trial = memo_trial(memo);
    const char *waits_for = trial != NULL ? runner_waits_for(&state->runner, core) : "";
    report_member(report, "settings", memo == NULL ? json_null() : describe(memo, waits_for));
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (core->record.nodes[i].spec.name[0] != '\0') {
            report_node(&state->nodes[i], core->record.nodes[i].spec.name, settings_version(memo), report);
        }
    }
    if (trial != NULL) {
        report_trial(state, core, memo, waits_for, report);
    }
    report_failure(core, find_newest(memo), report);
}
