/* Prepares the primary for a switchover, while clients still write. It may take minutes, so it claims nothing. */
#include <inttypes.h>
#include <stdlib.h>

#include "controller/act/steps/archiver.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/hooks.h"
#include "controller/act/steps/notes.h"

enum { SHORT_CHECKPOINT_MS = 300, SLOW_CHECKPOINT_MS = 1000, AGENT_CALL_MS = 3000 };

/* The first change of a page after a checkpoint puts the page into the WAL, so the WAL since then is an estimate of the
 * dirty buffers. There is no row if the checkpoint is small, or the old primary depends on a clean shutdown: the new one
 * has to keep WAL for it during its crash recovery, and to archive its last segments. */
#define LARGE_CHECKPOINT_SQL                                                                                                     \
    "SELECT dirty FROM (SELECT pg_current_wal_lsn() - redo_lsn AS wal, pg_size_bytes(current_setting('wal_keep_size')) AS kept," \
    " least(pg_current_wal_lsn() - redo_lsn, pg_size_bytes(current_setting('shared_buffers'))) AS dirty"                         \
    " FROM pg_control_checkpoint()) AS bytes WHERE dirty > %" PRIu64                                                             \
    " AND (kept >= wal OR EXISTS (SELECT FROM pg_replication_slots WHERE slot_name ~ '^pgregent_' AND active))"                  \
    " AND (current_setting('archive_mode') = 'off' OR kept >= %d * pg_size_bytes(current_setting('wal_segment_size')))"

/* A large CHECKPOINT saturates the disk, and commits stall behind it although no client is held. A busy server then has
 * more to write at its shutdown. Sets result.unwritten_bytes if the agent can stop it without either. */
static void run_consider_skipping(struct action *action, int step)
{
    enum { START, ESTIMATED, ASKED };
    switch (step) {
    case START:
        if (action->command.may_skip && hooks_are_agents(action, HOOK_DEMOTE) &&
            hooks_configured(action, HOOK_START) && hooks_configured(action, HOOK_REJOIN)) {
            action_ask(action, action->look, ESTIMATED, LARGE_CHECKPOINT_SQL,
                       settings_max_checkpoint_bytes(&action->record.settings), HOLD_KEEP_SEGMENTS);
        } else {
            action_return(action);
        }
        return;
    case ESTIMATED:
        action->result.unwritten_bytes = strtoull(action_text(action, 0, 0), NULL, 10);
        if (action->result.unwritten_bytes == 0) {
            action_return(action);
            return;
        }
        action_ask_agent(action, "can_skip_checkpoint", "possible", AGENT_CALL_MS, ASKED);
        return;
    case ASKED:
        if (!action->notes->agent.says_yes) {
            action->result.unwritten_bytes = 0;
        }
        action_return(action);
        return;
    default: return;
    }
}

/* Clients wait for the shutdown checkpoint, which writes what they dirtied during the previous one. So checkpoints are
 * repeated for as long as they get much shorter, or at least somewhat if clients would notice. */
static bool is_worth_another(struct action *action)
{
    uint64_t took_ms = uv_now(action->executor->options.loop) - action->since;
    uint64_t before_ms = action->notes->checkpoint_ms;
    action->notes->checkpoint_ms = took_ms;
    const bool is_slow = took_ms > SLOW_CHECKPOINT_MS;
    return took_ms > SHORT_CHECKPOINT_MS &&
           (before_ms == 0 || took_ms < before_ms * (is_slow ? 90 : 75) / 100);
}

/* Then clients have dirtied more buffers meanwhile. Only once, because the next hold has nothing to wait for. */
static bool has_waited_for_archiver(struct action *action)
{
    return action->notes->is_archiver_held && action->count++ == 0 &&
           uv_now(action->executor->options.loop) - action->since > SHORT_CHECKPOINT_MS;
}

void run_checkpoint(struct action *action, int step)
{
    enum { START, CONSIDER, CONSIDERED, CHECKPOINT, WRITTEN, HELD, ASK, ASKED, DONE };
    switch (step) {
    case START: action_open(action, action->spec, CONSIDER); return;
    case CONSIDER: action_call(action, run_consider_skipping, CONSIDERED); return;
    case CONSIDERED:
        if (action->result.unwritten_bytes != 0) {
            action_call(action, run_hold_archiver, ASK);
        } else {
            action_go(action, CHECKPOINT);
        }
        return;
    case CHECKPOINT:
        action->since = uv_now(action->executor->options.loop);
        action_call(action, run_write_checkpoint, WRITTEN);
        return;
    case WRITTEN:
        if (is_worth_another(action)) {
            action_go(action, CHECKPOINT);
        } else {
            action->since = uv_now(action->executor->options.loop);
            action_call(action, run_hold_archiver, HELD);
        }
        return;
    case HELD: action_go(action, has_waited_for_archiver(action) ? CHECKPOINT : ASK); return;
    case ASK:
        /* The clean shutdown of a server that archives switches segments itself. Clients then wait while the unused rest
         * is filled with zeros and sent, so there should be little of it. */
        action_ask(action, action->look, ASKED,
                   "SELECT has_function_privilege('pg_switch_wal()', 'EXECUTE')"
                   " AND (current_setting('archive_mode') = 'off' OR %s)",
                   action->result.unwritten_bytes != 0 ? "true" : "false");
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
