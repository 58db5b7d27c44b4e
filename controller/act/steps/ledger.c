#include "controller/act/steps/ledger.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"

const struct hook_result *last_run(const struct action *action, const char *name, enum hook_event event)
{
    for (unsigned i = 0; i < action->record.n_ledger; i++) {
        const struct hook_result *result = &action->record.ledger[i];
        if (strcmp(result->name, name) == 0 && result->event == event &&
            result->epoch == action->command.epoch) {
            return result;
        }
    }
    return NULL;
}

void hooks_report(struct action *action, const char *name, enum hook_event event,
                  const struct node_spec *node, int exit_code, uint64_t took_ms, const char *output)
{
    struct hook_result *result = &action->result.hooks[action->result.n_hooks++];
    const struct hook_result *last = last_run(action, name, event);
    size_t length = strlen(output), room = sizeof result->output - 1;
    if (length > room) { /* Keep the end, from the start of a line if there is one. */
        output += length - room;
        const char *line_end = strchr(output, '\n');
        output = line_end != NULL && line_end[1] != '\0' ? line_end + 1 : output;
    }
    *result = (struct hook_result){
        .event = event,
        .epoch = action->command.epoch,
        .done = exit_code == 0,
        .final = exit_code >= 2,
        .attempts = last == NULL ? 1 : last->attempts + 1,
        .exit_code = exit_code,
        .took_ms = took_ms,
        .time_ms = clock_wall_ms(),
    };
    (void)snprintf(result->name, sizeof result->name, "%s", name);
    (void)snprintf(result->node, sizeof result->node, "%s", node == NULL ? "" : node->name);
    (void)snprintf(result->output, sizeof result->output, "%s", output);
}
