#include "controller/diagnosis/hooks.h"

#include <string.h>

#include "controller/act/steps/ledger.h"
#include "controller/diagnosis/internal.h"

const struct frontend_spec *frontend_find(const struct settings *settings, const char *name)
{
    for (unsigned i = 0; i < settings->n_frontends; i++) {
        if (strcmp(settings->frontends[i].name, name) == 0) {
            return &settings->frontends[i];
        }
    }
    return NULL;
}

bool hook_is_current(const struct record *record, const struct members *members,
                     const struct hook_result *hook)
{
    const char *at = strchr(hook->name, '@');
    return hook->epoch == record->epoch &&
           (*hook->node == '\0' || record_find(record, hook->node) != NO_NODE) &&
           (at == NULL || members_find(members, at + 1) != NULL) &&
           (!starts_with(hook->name, FRONTEND_PREFIX) ||
            frontend_find(&record->settings, hook->name + strlen(FRONTEND_PREFIX)) != NULL);
}

bool hook_is_unconfirmed(const struct hook_result *hook)
{
    return hook->done && starts_with(hook->name, FRONTEND_PREFIX) && hook->output[0] != '\0';
}

bool hook_routes_clients(const struct hook_result *hook)
{
    return hook->event == HOOK_SWITCH || hook->event == HOOK_RESUME || hook->event == HOOK_REPLICAS;
}

/* A round that has succeeded without a controller is not repeated for it, and `fence` ends with its recovery. */
static bool is_retried(const struct core *core, const struct hook_result *hook)
{
    return !hook->final && core->hooks[hook->event].state != TASK_DONE &&
           (hook->event != HOOK_FENCE || record_is_unsettled(&core->record));
}

/* A guarded hook that has missed a `switch` routes its pooler at the next `replicas`. */
static bool has_caught_up(const struct core *core, const struct hook_result *hook)
{
    const struct record *record = &core->record;
    if (hook->event != HOOK_SWITCH || hook->final || is_retried(core, hook) ||
        strchr(hook->name, '@') == NULL) {
        return false;
    }
    for (const struct hook_result *it = record->ledger; it < record->ledger + record->n_ledger; it++) {
        if (it->event == HOOK_REPLICAS && it->done && it->epoch == hook->epoch &&
            it->time_ms > hook->time_ms && strcmp(it->name, hook->name) == 0) {
            return true;
        }
    }
    return false;
}

static void report_failure(struct report *report, const struct hook_result *hook)
{
    const char *last_line = strrchr(hook->output, '\n');
    problem_list_add(
        report->problems, REPORT_WARNING, *hook->node == '\0' ? NULL : hook->node,
        PROBLEM(.code = REASON_HOOK_FAILED, .subject = hook->name,
                .message =
                    PHRASE("hook %s failed for the event %s%s", hook->name, hook_event_names[hook->event],
                           hook_routes_clients(hook) ? ", so clients may reach the wrong server" : ""),
                .detail = last_line == NULL || last_line[1] == '\0' ? hook->output : last_line + 1,
                .hint =
                    is_retried(report->core, hook)
                        ? PHRASE("pgregent keeps retrying. Run \"pgregent hooks %s\" to see the attempts.",
                                 report->cluster)
                    : hook->final || hook_routes_clients(hook)
                        ? PHRASE("Fix the cause, then run \"pgregent hooks %s retry %s\".", report->cluster,
                                 hook->name)
                        : PHRASE("Run \"pgregent hooks %s\" to see the attempts.", report->cluster)));
}

void report_hooks(struct report *report)
{
    const struct record *record = report->record;
    for (unsigned i = 0; i < record->n_ledger; i++) {
        const struct hook_result *hook = &record->ledger[i];
        /* Failed repairs are told with their node, and the other events of an earlier step are over. */
        bool is_told = hook_routes_clients(hook) || hook->event == HOOK_NOTIFY || hook->event == HOOK_FENCE;
        /* `hooks run`, with which `join` ends, marks a hook as not done before it has run. */
        if (!hook->done && hook->exit_code != 0 && is_told && !has_caught_up(report->core, hook) &&
            hook_is_current(record, report->input->members, hook)) {
            report_failure(report, hook);
        }
    }
}
