#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/pg_limits.h"
#include "cluster/own_sessions.h"
#include "cluster/pool_settings.h"
#include "cluster/reasons.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/hooks.h"
#include "controller/act/steps/notes.h"
#include "controller/act/steps/settings.h"
#include "controller/act/steps/slots.h"

/* A node that diverged, or that was the primary, needs its files put right by somebody on its host (R11): the
 * hooks `rejoin` (pg_rewind) and `reclone` (pg_basebackup), which start it as a standby afterwards. It comes
 * up under a name that counts for nothing, and FOLLOW verifies it like any other.
 *
 * Before PostgreSQL 16 the upstream has to have completed a checkpoint on its new timeline: without it pg_rewind
 * finds nothing to do, and leaves a diverged node. A base backup begins with a checkpoint, too. A fast
 * checkpoint can saturate the disk of a busy primary, so one is requested only when it has little to write or
 * commits are waiting for a standby anyway. Otherwise the rewind waits for the spread checkpoint that follows
 * every promotion, and the clone requests a spread one.
 *
 * A rewound node replays from the upstream's redo point if that is older than its own. After a promotion under load it
 * is minutes old. Once the WAL since then exceeds all that a checkpoint can have to write, a fast one moves less data.
 * After a switchover nothing is rewound, but a crash of the new primary would replay as much. That checkpoint can wait until
 * the old primary is back. */

enum { SMALL_CHECKPOINT_BYTES = 128 << 20 };

enum { HAS_CHECKPOINT, STAMP, IS_BEFORE_16, MAY_BE_FAST, SAVES_REPLAY };

/* The first change of a page after a checkpoint puts the page into the WAL, so the WAL since then is an estimate
 * of the dirty buffers. */
#define SOURCE_SQL                                                                                           \
    "SELECT timeline_id = ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int,"            \
    " current_setting('pgregent.stamp', true), current_setting('server_version_num')::int < 160000,"         \
    " least(wal, buffers) <= %1$d OR (current_setting('synchronous_standby_names') <> '' AND %2$" PRIu32     \
    " > (SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))),"                 \
    " wal > greatest(buffers, %1$d) FROM pg_control_checkpoint(), LATERAL (SELECT"                           \
    " pg_current_wal_lsn() - redo_lsn, pg_size_bytes(current_setting('shared_buffers'))) AS bytes (wal, buffers)"

/* A primary that `demote` stopped for a switchover has normally sent all its WAL, and needs no rewind. If its
 * shutdown was cut short, the first attempt to rejoin it fails. */
static bool was_stopped_cleanly(const struct action *action)
{
    const struct record *record = &action->record;
    bool was_demoted = false;
    for (unsigned i = 0; i < record->n_ledger; i++) {
        const struct hook_result *result = &record->ledger[i];
        if (result->epoch == action->command.epoch && strcmp(result->node, action->spec->name) == 0) {
            if (result->event == HOOK_REJOIN || (result->event == HOOK_DEMOTE && !result->done)) {
                return false;
            }
            was_demoted |= result->event == HOOK_DEMOTE;
        }
    }
    return was_demoted;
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

static bool has_lacked_connection(const struct action *action)
{
    const struct record *record = &action->record;
    bool has_lacked = false;
    for (const struct hook_result *it = record->ledger; it < record->ledger + record->n_ledger; it++) {
        if (it->event == HOOK_REJOIN && it->epoch == action->command.epoch &&
            strcmp(it->node, action->spec->name) == 0) {
            has_lacked = !it->done && pg_mentions_lack_of_connections(it->output);
        }
    }
    return has_lacked;
}

/* Unlike all else in a repair, pg_rewind cannot use a WAL sender, so it needs a connection that clients may have taken.
 * If there is at most one, this frees a few: of the role that has the most, and idle ones first. */
static const char make_room_sql[] =
    "SELECT count(pg_terminate_backend(pid)) FROM (SELECT pid FROM pg_stat_activity"
    " WHERE backend_type = 'client backend' AND usesysid IS NOT NULL AND NOT " TRUSTED_SESSION_SQL
    " AND (SELECT count(*) + 1 FROM pg_stat_activity WHERE backend_type = 'client backend')"
    " >= " POOL_CONNECTIONS_SQL
    " ORDER BY count(*) OVER (PARTITION BY usesysid) DESC, xact_start DESC NULLS FIRST, backend_start DESC"
    " LIMIT 5) AS crowd";

static void run_make_room(struct action *action, int step)
{
    enum { START, IDENTIFIED, ENDED };
    if (step == START && action->command.hook == HOOK_REJOIN && has_lacked_connection(action)) {
        action_ask(action, action->look, IDENTIFIED, "SELECT current_setting('pgregent.stamp', true)");
        return;
    }
    if (step == IDENTIFIED && !is_another_source(action, action_text(action, 0, 0))) {
        action_ask(action, action->look, ENDED, "%s", make_room_sql);
        return;
    }
    if (step == ENDED && strcmp(action_text(action, 0, 0), "0") != 0) {
        const char *upstream = action->record.nodes[action->command.upstream].spec.name;
        log_warning("rejoin.crowded",
                    "cluster=%s node=%s count=%s msg=\"%s has no free connection for pg_rewind, so client"
                    " sessions were ended\"",
                    action->record.settings.cluster, action->spec->name, action_text(action, 0, 0), upstream);
    }
    action_return(action);
}

static bool needs_checkpoint(const struct action *action)
{
    return action->command.hook == HOOK_REJOIN &&
           (action_true(action, 0, IS_BEFORE_16) || action_true(action, 0, SAVES_REPLAY)) &&
           !action_true(action, 0, HAS_CHECKPOINT) && !was_stopped_cleanly(action) &&
           !MUTANT("r11-no-checkpoint");
}

static void start_repair(struct action *action, bool is_spread, int next)
{
    char name[64], conninfo[CONNINFO_SIZE], route[CONNINFO_SIZE];
    (void)snprintf(name, sizeof name, "%s_rejoining", action->spec->name);
    (void)conninfo_format(&action->record, action->command.upstream, name, conninfo, sizeof conninfo);
    (void)conninfo_route(&action->record, action->command.upstream, name, route, sizeof route);
    if (action->executor->options.requires_binding) { /* Whichever login the node chooses. */
        text_append(conninfo, sizeof conninfo, " channel_binding='require'");
        text_append(route, sizeof route, " channel_binding='require'");
    }
    const struct repair repair = {
        .conninfo = conninfo, .route = route, .is_spread = is_spread, .source = action->notes->clone_source};
    hooks_repair(action, &repair, next);
}

static void set_done(struct result *result, bool done)
{
    for (unsigned i = 0; i < result->n_hooks; i++) {
        result->hooks[i].done = done;
    }
}

/* The last line of a hook's output has the cause, and `status` has room for one. */
static bool has_succeeded(struct action *action)
{
    for (unsigned i = 0; i < action->result.n_hooks; i++) {
        const struct hook_result *result = &action->result.hooks[i];
        const char *line_end = strrchr(result->output, '\n');
        if (!result->done) {
            hooks_fail(action, result->name, line_end != NULL ? line_end + 1 : result->output);
            return false;
        }
    }
    return true;
}

static void ask_about_source(struct action *action, int next)
{
    action_ask(action, action->look, next, SOURCE_SQL, SMALL_CHECKPOINT_BYTES,
               record_newest_rule(&action->record)->acks);
}

static void run_late_checkpoint(struct action *action, int step)
{
    enum { START, SEEN, DONE };
    if (step == START) {
        ask_about_source(action, SEEN);
    } else if (step == SEEN && action_true(action, 0, SAVES_REPLAY) &&
               !action_true(action, 0, HAS_CHECKPOINT)) {
        action_ask(action, action->look, DONE, "CHECKPOINT");
    } else {
        action_return(action);
    }
}

void run_rejoin(struct action *action, int step)
{
    enum { START, OPENED, LOOK, CHECKPOINT, RESERVE, RESERVED, RUN, RAN, END, ENDED, DONE };
    const struct command *command = &action->command;
    const char *upstream = action->record.nodes[command->upstream].spec.name;
    char name[64];
    switch (step) {
    case START:
        if (hooks_configured(action, command->hook)) {
            action_open(action, &action->record.nodes[command->upstream].spec, OPENED);
        } else {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "hook_missing",
                        .message = PHRASE("no `%s` hook is configured", hook_event_names[command->hook]),
                        .hint = PHRASE("Run %s on %s by hand, or set up the agents.",
                                       command->hook == HOOK_REJOIN ? "pg_rewind" : "pg_basebackup",
                                       action->spec->name)));
        }
        return;
    case OPENED: action_call(action, run_make_room, LOOK); return;
    case LOOK: ask_about_source(action, CHECKPOINT); return;
    case CHECKPOINT:
        if (is_another_source(action, action_text(action, 0, STAMP))) {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = REASON_WRONG_SERVER,
                        .message = PHRASE(
                            "the server at the address of %s has the stamp %s, so it is not the primary of epoch %" PRIu32,
                            upstream, action_text(action, 0, STAMP), command->epoch),
                        .detail = "No files were changed.", .hint = "Check where that address leads."));
        } else if (!needs_checkpoint(action)) {
            action->notes->is_spread = !action_true(action, 0, MAY_BE_FAST);
            action_go(action, RESERVE);
        } else if (action_true(action, 0, MAY_BE_FAST) || action_true(action, 0, SAVES_REPLAY)) {
            action_call(action, run_reserve_wal, RESERVED);
        } else {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "awaiting_checkpoint",
                        .message = PHRASE("waiting for %s to complete its first checkpoint as the primary",
                                          upstream),
                        .hint = "If its disk can take the load, run CHECKPOINT there."));
        }
        return;
    case RESERVE: action_call(action, run_reserve_wal, RUN); return;
    case RESERVED: /* Or it would remove WAL from before the fork, which the rewind may need. */
        action_ask(action, action->look, RUN, "CHECKPOINT");
        return;
    case RUN: start_repair(action, action->notes->is_spread, RAN); return;
    case RAN:
        /* Its former walsender may not have noticed yet. It has reported what the new files may lack, and would count
         * again as soon as the node is on the list (R9). But after a FOLLOW the name belongs to the new connection,
         * on which commits and switchovers rely. */
        if (!has_succeeded(action)) {
            return;
        }
        set_done(&action->result, false);
        if (action->notes->was_admitted) {
            action_go(action, DONE);
        } else {
            action_open(action, &action->record.nodes[command->upstream].spec, END);
        }
        return;
    case END:
        if (action->notes->was_admitted) {
            action_go(action, DONE);
            return;
        }
        (void)standby_name_format(&action->record, command->node, record_newest_rule(&action->record)->epoch,
                                  name, sizeof name);
        action_ask(
            action, action->look, ENDED,
            "SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_replication WHERE application_name = '%s'",
            name);
        return;
    case ENDED:
        if (action_true(action, 0, 0)) {
            action_rescue(action, DONE); /* The repair has succeeded without it. */
            action_call(action, run_late_checkpoint, DONE);
        } else {
            action_wait(action, POLL_MS, END,
                        "the walsender of the node's previous connection has not exited");
        }
        return;
    case DONE:
        set_done(&action->result, true);
        action_return(action);
        return;
    default: return;
    }
}
