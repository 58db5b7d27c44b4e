#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/slots.h"

/* A marker in the WAL that enough listed standbys have flushed proves the rule, and settles a new primary
 * (R7).
 *
 * That a commit returns proves nothing: with a stale flush position in shared memory it does so with nobody
 * attached. So the marker waits for no standby, and can neither hang nor leave a waiting backend behind. What
 * counts is what the walsenders with listed names report: a position from the marker to the end of what the
 * primary has flushed. Whoever reports more has diverged.
 *
 * It changes nothing, so it claims nothing: a leader that was deposed may do it too. */

/* Row of the node's walsender, -1: none. Where two or more have to acknowledge it holds the node's slot (R9).
 */
static int find_walsender(const struct action *action, uint32_t node)
{
    const struct rule *rule = &action->command.rule;
    char name[64], slot[64];
    (void)standby_name_format(&action->record, node, rule->epoch, name, sizeof name);
    (void)slot_format(&action->record, node, slot, sizeof slot);
    for (int row = 0; row < PQntuples(action->answer); row++) {
        if (strcmp(action_text(action, row, 0), name) == 0 &&
            (rule->acks < 2 || MUTANT("r9-no-slots") || strcmp(action_text(action, row, 3), slot) == 0)) {
            return row;
        }
    }
    return -1;
}

/* Collects who has the marker. Returns the name of one that claims more than was written, or NULL. */
static const char *count_holders(struct action *action)
{
    const struct rule *rule = &action->command.rule;
    struct result *result = &action->result;
    result->n_frozen = 0;
    for (unsigned i = 0; i < rule->n_names; i++) {
        int row = find_walsender(action, rule->names[i]);
        uint64_t flushed = row < 0 ? 0 : action_lsn(action, row, 1);
        const char *node = action->record.nodes[rule->names[i]].spec.name;
        if (row >= 0 && flushed > action_lsn(action, row, 2) && !MUTANT("r9-more-than-written")) {
            return node;
        }
        if (flushed >= action->notes->marker) {
            /* The marker's own position: flushed bytes after it may be half a record. */
            struct frozen *holder = &result->frozen[result->n_frozen++];
            holder->epoch = rule->epoch;
            holder->position = (struct position){action->notes->timeline, action->notes->marker};
            (void)snprintf(holder->node, sizeof holder->node, "%s", node);
        }
    }
    return NULL;
}

/* FOLLOW reads from the primary in the same session, and would wait behind each look. Until it has pointed a standby
 * there, a look finds nothing new, unless an earlier leader did that. */
static bool gives_way(const struct action *action)
{
    enum { LOOK_AT_LEAST_EVERY_MS = 400 };
    bool is_any_preparing = false, is_any_pointed = action->notes->has_pointed;
    for (const struct action *other = action->executor->actions; other != NULL; other = other->next) {
        if (other->command.kind == COMMAND_FOLLOW && other->delegated == NULL &&
            strcmp(other->record.settings.cluster, action->record.settings.cluster) == 0) {
            is_any_preparing = true;
            is_any_pointed |= other->notes->has_pointed;
        }
    }
    action->notes->has_pointed = is_any_pointed;
    return is_any_preparing && !is_any_pointed && action->record.recovery.step == STEP_PROMOTED &&
           uv_now(action->executor->options.loop) - action->since < LOOK_AT_LEAST_EVERY_MS;
}

void run_prove(struct action *action, int step)
{
    enum { START, MARK, MARKED, IDENTIFIED, LOOK, SEEN };
    const struct rule *rule = &action->command.rule;
    char list[LIST_SIZE];
    switch (step) {
    case START: action_reach(action, action->command.node, MARK); return;
    case MARK:
        action_ask(action, action_source(action), MARKED,
                   "SET LOCAL synchronous_commit = local; SELECT pg_logical_emit_message(true, 'pgregent', "
                   "'rule %" PRIu64 "'), current_setting('synchronous_standby_names')",
                   rule->number);
        return;
    case MARKED:
        action->notes->marker = action_lsn(action, 0, 0);
        if (strcmp(action_text(action, 0, 1), rule_format(&action->record, rule, list, sizeof list)) != 0) {
            action_fail(action, ERR_REFUSED, "synchronous_standby_names differs from what pgregent set: %s", list);
        } else {
            action_ask(action, action_source(action), IDENTIFIED, "IDENTIFY_SYSTEM");
        }
        return;
    case IDENTIFIED:
        action->notes->timeline = (uint32_t)strtoul(action_text(action, 0, 1), NULL, 10);
        action->result.position = (struct position){action->notes->timeline, action->notes->marker};
        action_go(action, LOOK);
        return;
    case LOOK:
        if (gives_way(action)) {
            action_wait(action, POLL_MS, LOOK, "no standby follows it yet");
            return;
        }
        action->since = uv_now(action->executor->options.loop);
        /* The limit is read after the walsenders, whose positions it is compared with. Planning the views
         * would cost more than the rest, every few milliseconds. */
        action_ask(action, action_source(action), SEEN,
                   "SELECT application_name, flush_lsn, pg_current_wal_flush_lsn(), slot_name"
                   " FROM pg_stat_get_wal_senders() JOIN pg_stat_get_activity(NULL) USING (pid)"
                   " LEFT JOIN pg_get_replication_slots() ON active_pid = pid");
        return;
    case SEEN: {
        const char *liar = count_holders(action);
        unsigned needed = record_proof_size(&action->record, &action->command.rule);
        if (liar != NULL) {
            action_fail(action, ERR_REFUSED, "%s has diverged: it reports WAL that the primary never wrote", liar);
        } else if (action->result.n_frozen >= needed || MUTANT("r7-marker-unheld")) {
            action_return(action);
        } else {
            char text[96];
            (void)snprintf(text, sizeof text, "%u of %u required standbys have caught up",
                           action->result.n_frozen, needed);
            action_wait(action, POLL_MS, LOOK, text);
        }
        return;
    }
    default: return;
    }
}
