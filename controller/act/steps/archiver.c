#include "controller/act/steps/archiver.h"

#include <stdlib.h>

#include "controller/act/steps/notes.h"

enum {
    CALL_MS = 3000,     /* Short, because an action ends only after its call. */
    RESERVE_MS = 12000, /* Of the deadline, for what follows. */
    /* controller/archive looks once a second. What it has not seen archived, the next primary archives again, and a
     * command that refuses duplicates would turn that into the report of a gap. */
    SEEN_AFTER_MS = 1500,
};

static void on_held(struct agent_call *call)
{
    struct action *action = call->data;
    action->notes->hold.is_held = call->error == ERR_OK && call->code == AGENT_DONE;
    action->notes->hold.waits = json_is_true(json_object_get(call->result, "waits"));
    action_arrived(action, NULL);
}

static void call_agent(struct action *action, int next)
{
    const struct agent_order order = {.verb = "hold_archiver",
                                      .cluster = action->record.settings.cluster,
                                      .node = action->spec,
                                      .epoch = action->command.epoch,
                                      .system_identifier = action->record.system_identifier,
                                      .timeout_ms = CALL_MS};
    action->notes->hold.call.data = action;
    action_expect(action, next);
    agent_call_start(&action->notes->hold.call, action->executor->options.loop, &order, on_held);
}

void run_hold_archiver(struct action *action, int step)
{
    enum { START, ASKED, HELD, SEEN, DONE };
    switch (step) {
    case START:
        if (!action_has_agent(action) || action_remaining_ms(action) < RESERVE_MS) {
            action_return(action);
            return;
        }
        action_ask(action, action->look, ASKED,
                   "SELECT current_setting('archive_mode') <> 'off'"
                   " AND pg_size_bytes(current_setting('wal_keep_size'))"
                   " >= %d * pg_size_bytes(current_setting('wal_segment_size'))",
                   HOLD_KEEP_SEGMENTS);
        return;
    case ASKED:
        if (action_true(action, 0, 0)) {
            call_agent(action, HELD);
        } else {
            action_return(action);
        }
        return;
    case HELD:
        if (action->notes->hold.waits && action_remaining_ms(action) >= RESERVE_MS) {
            call_agent(action, HELD);
            return;
        }
        action_ask(
            action, action->look, SEEN,
            "SELECT (%1$d - least(%1$d, greatest(0, 1000 * extract(epoch FROM"
            " clock_timestamp() - coalesce(last_archived_time, 'epoch')))))::int FROM pg_stat_archiver",
            SEEN_AFTER_MS);
        return;
    case SEEN:
        action_wait(action, strtoull(action_text(action, 0, 0), NULL, 10), DONE,
                    "its last archived file is being recorded");
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
