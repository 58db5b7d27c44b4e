/* Helpers for wording a problem. */

#include "base/problem_json.h"
#include "controller/diagnosis/internal.h"

static bool is_given(const char *text)
{
    return text != NULL && *text != '\0';
}

void report_because(struct report *report, enum report_level level, const char *node, struct problem problem,
                    struct problem why)
{
    char detail[2 * PHRASE_SIZE];
    problem.detail = why.message;
    if (is_given(why.detail)) {
        problem.detail = text_format(detail, sizeof detail, "%s. %s", why.message, why.detail);
    } else if (is_given(why.hint)) {
        problem.detail = text_format(detail, sizeof detail, "%s.", why.message);
    }
    problem.hint = is_given(why.hint) ? why.hint : problem.hint;
    problem_list_add(report->problems, level, node, problem);
}

void list_as_warning(struct report *report)
{
    const struct problem last =
        problem_decode(json_array_get(report->problems, json_array_size(report->problems) - 1));
    (void)json_array_append_new(
        report->warnings, json_sprintf("%s%s%s", last.message, is_given(last.hint) ? ". " : "", last.hint));
}

struct problem report_obstacle(struct report *report)
{
    report->is_reason_told = true;
    return report->record->paused ? PROBLEM(.message = "The cluster is paused.")
                                  : core_obstacle(report->core);
}

const char *report_node_name(const struct report *report, uint32_t slot)
{
    return slot < NODES_MAX ? report->record->nodes[slot].spec.name : "the primary";
}
