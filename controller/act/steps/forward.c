/* COMMAND_FORWARD: a candidate fetches the WAL that it lacks from another standby. */
#include <stdio.h>

#include "controller/act/steps/commands.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/upstream.h"

/* A wanted candidate fetches what the most advanced standby has more, under a name that counts for nothing
 * (R5). Where it is no longer as it was frozen, an earlier leader had it fetch from another one, and what it has got by
 * now may lie on another branch: that is all this command tells then. */
void run_forward(struct action *action, int step)
{
    enum { START, FROZEN, LOOK, SEEN, DONE };
    /* It gets onto that standby's timeline, and no further: a promotion there may come to its end late (R10). */
    uint64_t first_rule = record_first_rule(&action->record, action->command.position.timeline);
    char name[64];
    switch (step) {
    case START: action_call(action, run_freeze, FROZEN); return;
    case FROZEN:
        if (is_as_frozen(action)) {
            action->notes->stamp.rule_number =
                first_rule > action->notes->stamp.rule_number ? first_rule : action->notes->stamp.rule_number;
            (void)snprintf(name, sizeof name, "%s_forward", action->spec->name);
            want_following(action, action->command.upstream, name, "");
            /* The cluster has no primary meanwhile, so replay must not wait for a query. */
            want(action, SETTING_MAX_STANDBY_STREAMING_DELAY, "0");
            action_call(action, run_configure, LOOK);
        } else {
            action_return(action);
        }
        return;
    case LOOK: action_ask(action, action->server->session, SEEN, "SELECT pg_last_wal_replay_lsn()"); return;
    case SEEN:
        if (action_lsn(action, 0, 0) >= action->command.position.lsn) {
            action_call(action, run_freeze, DONE);
        } else {
            action_wait(action, POLL_MS, LOOK, "it has not caught up with the most advanced standby");
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}
