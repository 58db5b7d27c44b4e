/* Prepares the primary for a switchover, while clients still write. It may take minutes, so it claims nothing. */
#include "controller/act/steps/archiver.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/notes.h"

enum { SHORT_CHECKPOINT_MS = 300 };

/* Clients wait for the shutdown checkpoint, which writes what they dirtied during the previous one. So checkpoints are
 * repeated for as long as they get much shorter. */
static bool is_worth_another(struct action *action)
{
    uint64_t took_ms = uv_now(action->executor->options.loop) - action->since;
    uint64_t before_ms = action->notes->checkpoint_ms;
    action->notes->checkpoint_ms = took_ms;
    return took_ms > SHORT_CHECKPOINT_MS && (before_ms == 0 || took_ms < before_ms * 3 / 4) &&
           action_remaining_ms(action) > 4 * took_ms;
}

/* Then clients have dirtied more buffers meanwhile. Only once, because the next hold has nothing to wait for. */
static bool has_waited_for_archiver(struct action *action)
{
    bool has_waited = action->notes->hold.is_held && action->count++ == 0 &&
                      uv_now(action->executor->options.loop) - action->since > SHORT_CHECKPOINT_MS;
    return has_waited && action_remaining_ms(action) > 4 * action->notes->checkpoint_ms;
}

void run_checkpoint(struct action *action, int step)
{
    enum { START, CHECKPOINT, WRITTEN, HELD, ASKED, DONE };
    switch (step) {
    case START: action_open(action, action->spec, CHECKPOINT); return;
    case CHECKPOINT:
        action->since = uv_now(action->executor->options.loop);
        action_ask(action, action->look, WRITTEN, "CHECKPOINT");
        return;
    case WRITTEN:
        if (is_worth_another(action)) {
            action_go(action, CHECKPOINT);
        } else {
            action->since = uv_now(action->executor->options.loop);
            action_call(action, run_hold_archiver, HELD);
        }
        return;
    case HELD:
        if (has_waited_for_archiver(action)) {
            action_go(action, CHECKPOINT);
        } else {
            action_ask(action, action->look, ASKED,
                       "SELECT has_function_privilege('pg_switch_wal()', 'EXECUTE')");
        }
        return;
    case ASKED:
        /* After the promotion, each standby fetches the current segment twice from its start. The grant is optional. */
        if (action_true(action, 0, 0)) {
            action_ask(action, action->look, DONE, "SELECT pg_switch_wal()");
        } else {
            action_return(action);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
