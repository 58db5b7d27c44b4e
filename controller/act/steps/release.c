#include <assert.h>

#include "controller/act/steps/catch_up.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/slots.h"
#include "controller/act/steps/upstream.h"

/* `forget --release`: the cluster lives on without us. Standbys keep their primary, and commits wait for them
 * as before, under the nodes' plain names. All else that was written on a node is taken back, so that whoever
 * promotes it later finds what its operator wants there. The stamp goes in a second run, once the release is recorded:
 * until then the cluster may stay ours, and a standby without a stamp would be cloned (R10). */

static char *plain_list_format(const struct action *action, char *ret_text, size_t size)
{
    struct rule rule = action->command.rule;
    rule.epoch = 0;
    return rule_format(&action->record, &rule, ret_text, size);
}

void run_release(struct action *action, int step)
{
    enum { START, ARCHIVE, SLOTS, WRITE, DROP, DROPPED };
    const struct command *command = &action->command;
    const struct record *record = &action->record;
    char text[CONNINFO_SIZE];
    switch (step) {
    case START:
        assert(command->upstream < NODES_MAX); /* It was adopted. */
        action_call(action, run_claim, ARCHIVE);
        return;
    case ARCHIVE:
        if (release_trusts_stamp(record, &action->notes->stamp)) {
            action_call(action, run_restore_own_command, SLOTS);
        } else { /* A release would remove the evidence. */
            action_report(action, ERR_REFUSED,
                          PROBLEM(.code = "stamp_outdated",
                                  .message =
                                      "its stamp is from before the primary's timeline, so it may have been "
                                      "restored from a backup",
                                  .hint = PHRASE("Run `pgregent node reclone %s %s`.",
                                                 record->settings.cluster, action->spec->name)));
        }
        return;
    case SLOTS: action_call(action, run_forget_slots, WRITE); return;
    case WRITE:
        if (record->released) {
            want_reset(action, SETTING_STAMP);
            want_reset(action, SETTING_PRIMARY_CONNINFO); /* Until now a primary may need its login again. */
        }
        want_reset(action, SETTING_SYNCHRONOUS_STANDBY_NAMES);
        want_reset(action, SETTING_WAL_RECEIVER_TIMEOUT);
        want_reset(action, SETTING_WAL_RETRIEVE_RETRY_INTERVAL);
        want_unfrozen(action);
        want_unfenced(action);
        if (command->node == command->upstream) {
            want(action, SETTING_SYNCHRONOUS_STANDBY_NAMES, plain_list_format(action, text, sizeof text));
        } else {
            want_upstream(action, command->upstream, action->spec->name);
        }
        action_call(action, run_configure, DROP);
        return;
    case DROP:
        action_ask(action, action->server->session, DROPPED, "SELECT %s = 0", slots_of_its_own_sql);
        return;
    case DROPPED:
        if (action_true(action, 0, 0)) {
            server_release(action->server);
            action_return(action);
        } else {
            action_wait(action, POLL_MS, DROP, "standbys still use pgregent's replication slots on it");
        }
        return;
    default: return;
    }
}
