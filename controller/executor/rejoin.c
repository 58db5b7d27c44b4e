#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mutant.h"
#include "controller/executor/action.h"

/* A node that diverged, or that was the primary, needs its files put right by somebody on its host (R11): the
 * hooks `rejoin` (pg_rewind) and `reclone` (pg_basebackup), which start it as a standby afterwards. It comes
 * up under a name that counts for nothing, and FOLLOW verifies it like any other.
 *
 * The upstream has to have written a checkpoint on its new timeline: without it pg_rewind of PostgreSQL 15
 * finds that nothing is to be done, and leaves a diverged node. One is enough, however often the hook is
 * tried. */

static void set_done(struct result *result, bool done)
{
    for (unsigned i = 0; i < result->n_hooks; i++) {
        result->hooks[i].done = done;
    }
}

/* Is a server with the stamp @text not the primary that this command means? It may have been succeeded since, or be an old
 * backup; or its address leads to another one. The files that would be replaced may be the better ones then. */
static bool is_another_source(const struct action *action, const char *text)
{
    struct stamp stamp;
    return stamp_parse(text, &stamp) && stamp.epoch != 0 &&
           !record_is_taken_over(&action->record, stamp.epoch) &&
           (stamp.epoch != action->command.epoch || is_of_another_cluster(action, &stamp) ||
            strcmp(stamp.node, action->record.nodes[action->command.upstream].spec.name) != 0);
}

void run_rejoin(struct action *action, int step)
{
    enum { START, LOOK, CHECKPOINT, RUN, RAN, END, ENDED };
    const struct command *command = &action->command;
    char name[64];
    switch (step) {
    case START:
        if (hooks_configured(action, command->hook)) {
            action_open(action, &action->record.nodes[command->upstream].spec, LOOK);
        } else {
            action_fail(action, ERR_REFUSED, "no hook is configured for `%s`: mend it by hand",
                        hook_event_names[command->hook]);
        }
        return;
    case LOOK:
        action_ask(
            action, action->look, CHECKPOINT,
            "SELECT timeline_id = ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int,"
            " current_setting('pgregent.stamp', true) FROM pg_control_checkpoint()");
        return;
    case CHECKPOINT:
        if (is_another_source(action, action_text(action, 0, 1))) {
            action_fail(
                action, ERR_REFUSED,
                "its files stay as they are: what answers as %s has the stamp %s, and is not the primary of epoch %" PRIu32
                ". Check where that address leads",
                action->record.nodes[command->upstream].spec.name, action_text(action, 0, 1), command->epoch);
        } else if (action_true(action, 0, 0) || MUTANT("r11-no-checkpoint")) {
            action_go(action, RUN);
        } else {
            action_ask(action, action->look, RUN, "CHECKPOINT");
        }
        return;
    case RUN: {
        char conninfo[CONNINFO_SIZE];
        (void)snprintf(name, sizeof name, "%s_rejoining", action->spec->name);
        (void)conninfo_format(&action->record, command->upstream, name, conninfo, sizeof conninfo);
        action_hooks(action, command->hook, conninfo, RAN);
        return;
    }
    case RAN:
        /* Its former walsender may not have noticed yet. It has reported what the new files may lack, and would count
         * again as soon as the node is on the list (R9). */
        if (hooks_succeeded(action)) {
            set_done(&action->result, false);
            action_open(action, &action->record.nodes[command->upstream].spec, END);
        }
        return;
    case END:
        (void)standby_name_format(&action->record, command->node, record_newest_rule(&action->record)->epoch,
                                  name, sizeof name);
        action_ask(
            action, action->look, ENDED,
            "SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_replication WHERE application_name = '%s'",
            name);
        return;
    case ENDED:
        if (action_true(action, 0, 0)) {
            set_done(&action->result, true);
            action_return(action);
        } else {
            action_wait(action, POLL_MS, END, "its former walsender does not end");
        }
        return;
    default: return;
    }
}
