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

void run_hold_archiver(struct action *action, int step)
{
    enum { START, ASKED, HOLD, HELD, SEEN, DONE };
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
            action_go(action, HOLD);
        } else {
            action_return(action);
        }
        return;
    case HOLD: action_ask_agent(action, "hold_archiver", "waits", CALL_MS, HELD); return;
    case HELD:
        action->notes->is_archiver_held = action->notes->agent.is_done;
        if (action->notes->agent.says_yes && action_remaining_ms(action) >= RESERVE_MS) {
            action_go(action, HOLD);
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
