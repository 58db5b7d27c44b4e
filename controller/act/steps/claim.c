#include "controller/act/steps/claim.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mutant.h"
#include "cluster/own_sessions.h"
#include "cluster/reasons.h"
#include "controller/act/action/queue.h"
#include "controller/act/steps/notes.h"

/* Nobody but the newest leader acts on a node (R8).
 *
 * A leader that was paused may resume in the middle of anything. What it does reaches a node through its
 * claimed session only, and its successor ends that session, waits until it is gone, and then leaves a stamp:
 * when the old leader connects anew it finds a newer session or a higher stamp. Locks do not survive a
 * restart of the node; stamps do.
 *
 * A delegate has the leader's term and stamp, so neither tells a late one from what the leader does next. But it acts
 * only in a session that was open when the leader granted the command, and never logs in for one. Every later claim
 * ends that session. The delegate's own claim ends sessions of its term only once, so that it cannot keep a leader
 * out that has taken the command back. */

const char *const setting_names[] = {
#define X(name, text) text,
    SETTING_MAP(X)
#undef X
        NULL};

static void on_end(struct pg_session *session, void *data, const struct error *err)
{
    (void)session;
    (void)err;
    server_release(data);
}

static void on_open(struct pg_session *session, void *data, const struct error *err)
{
    struct action *action = data;
    if (err == NULL && !action->is_ended) {
        pg_session_on_end(session, on_end, action->server);
    }
    action_arrived(action, err);
}

void claim_log_in(struct action *action, int next)
{
    const struct executor *executor = action->executor;
    struct server *server = action->server;
    char name[64];
    (void)snprintf(name, sizeof name, "pgregent/%s/%" PRIu64, executor->options.group, executor->term);
    struct pg_target target = action_target(action, action->spec, name);
    uint64_t remaining_ms = action_remaining_ms(action) + 1; /* 0 would be without limit. */
    server_release(server);
    int code =
        pg_session_open(executor->options.loop, &target, remaining_ms, on_open, action, &server->session);
    if (code != ERR_OK) {
        action_fail(action, code, "%s", error_text(code));
        return;
    }
    action_expect(action, next);
}

const char settings_sql[] =
    "SELECT name, setting, sourcefile LIKE '%postgresql.auto.conf', applied,"
    " sourcefile || ':' || sourceline || ': ' || error FROM pg_file_settings ORDER BY seqno";

bool settings_read(const struct action *action, struct setting_value *ret_settings)
{
    bool is_applied = false;
    (void)memset(ret_settings, 0, SETTING_NR * sizeof *ret_settings);
    for (int row = 0; row < PQntuples(action->answer); row++) {
        is_applied |= action_true(action, row, 3);
        for (unsigned i = 0; i < SETTING_NR; i++) {
            struct setting_value *setting = &ret_settings[i];
            if (strcasecmp(action_text(action, row, 0), setting_names[i]) == 0) {
                setting->is_set = true;
                setting->is_ours |= action_true(action, row, 2);
                (void)snprintf(setting->value, sizeof setting->value, "%s", action_text(action, row, 1));
            }
        }
    }
    return is_applied;
}

static const char *find_damage(const struct action *action)
{
    int row = 0;
    while (row < PQntuples(action->answer) && PQgetisnull(action->answer, row, 4)) {
        row++;
    }
    return action_text(action, row, 4);
}

bool is_foreign(const struct action *action, const struct stamp *stamp)
{
    return !MUTANT("r15-any-group") && stamp->epoch != 0 &&
           strcmp(stamp->group, action->executor->options.group) != 0 &&
           strcmp(stamp->group, action->record.settings.take_over) != 0;
}

bool is_of_another_cluster(const struct action *action, const struct stamp *stamp)
{
    return stamp->epoch != 0 && strcmp(stamp->cluster, action->record.settings.cluster) != 0;
}

bool has_stamp_of_another(const struct action *action)
{
    uint32_t owner = record_find(&action->record, action->notes->stamp.node);
    return owner != NO_NODE && owner != action->command.node;
}

/* Is this another server than the one that is meant? Its address may lead to the wrong one. A copy has the
 * stamp of its source until it follows, or is frozen.
 *
 * FREEZE: the right standby may go on acknowledging commits (R3). The source of a copy is mostly the primary
 * that was lost; and should it be that one itself, nothing is acknowledged any more either.
 *
 * INSTALL, PROMOTE: there would be two primaries, for the one that was chosen may still serve. Whoever is
 * chosen has a stamp of its own. But a cluster may be taken over whose primary is a copy, made and promoted by
 * hand.
 *
 * FOLLOW is what copies are waiting for, and FENCE could hit the primary instead of a copy that somebody has started as
 * another one: see run_tell_apart(). */
static bool is_another_server(const struct action *action)
{
    const struct record *record = &action->record;
    uint32_t owner = record_find(record, action->notes->stamp.node);
    enum command_kind kind = action->command.kind;
    bool is_taken_over = record_is_taken_over(record, action->notes->stamp.epoch);
    return has_stamp_of_another(action) &&
           ((kind == COMMAND_INSTALL && !is_taken_over) || kind == COMMAND_PROMOTE ||
            (kind == COMMAND_FREEZE && owner != record->recovery.old_primary));
}

static void refuse_another(struct action *action, const char *why)
{
    const struct stamp *stamp = &action->notes->stamp;
    char own[STAMP_SIZE];
    action_report(
        action, ERR_REFUSED,
        PROBLEM(.code = REASON_WRONG_SERVER, .message = PHRASE("it has the stamp of %s%s", stamp->node, why),
                .hint =
                    PHRASE("If it is a copy of that node, run on it: ALTER SYSTEM SET pgregent.stamp = '%s'",
                           stamp_format(stamp->group, &action->record, action->command.node, stamp->epoch,
                                        stamp->rule_number, own, sizeof own))));
}

/* The group from which this one has taken over (R16), which may still be at work; "" if there is none. */
static const char *find_former_group(const struct action *action)
{
    const char *former = action->record.settings.take_over;
    bool is_id = former[strspn(former, "0123456789abcdef")] == '\0'; /* It goes into SQL. */
    return is_id && group_succeeds(action->executor->options.group, former) ? former : "";
}

/* Also a node that gets no further command is then closed to the former group, and its agent learns of the takeover. */
static void replace_group(struct action *action, int next)
{
    const struct stamp *stamp = &action->notes->stamp;
    uint32_t owner =
        has_stamp_of_another(action) ? record_find(&action->record, stamp->node) : action->command.node;
    char text[STAMP_SIZE];
    action->is_probing = false;
    action_ask(action, action->server->session, next, "ALTER SYSTEM SET pgregent.stamp = '%s'",
               stamp_format(action->executor->options.group, &action->record, owner, stamp->epoch,
                            stamp->rule_number, text, sizeof text));
}

/* Refuses what a higher epoch, another group or another cluster has left its stamp on. */
static void check_stamp(struct action *action, int replaced)
{
    const struct setting_value *setting = &action->notes->settings[SETTING_STAMP];
    const struct command *command = &action->command;
    struct stamp *stamp = &action->notes->stamp;
    if (!setting->is_set) {
        action_report(action, ERR_REFUSED,
                      PROBLEM(.code = "stamp_not_declared", .message = "pgregent.stamp is not set",
                              .hint = "Add pgregent.stamp = 'none' to its postgresql.conf and reload."));
    } else if (!stamp_parse(setting->value, stamp)) {
        action_report(
            action, ERR_REFUSED,
            PROBLEM(.code = "stamp_invalid",
                    .message = PHRASE("pgregent.stamp is \"%s\", which is not a valid stamp", setting->value),
                    .hint = "Restore its previous value."));
    } else if (is_foreign(action, stamp) || is_of_another_cluster(action, stamp)) {
        action_report(action, ERR_REFUSED,
                      PROBLEM(.code = "foreign_stamp",
                              .message = PHRASE("it belongs to cluster %s of controller group %s",
                                                stamp->cluster, stamp->group),
                              .hint = "Check its address in the specification."));
    } else if ((stamp->epoch > command->epoch || stamp->rule_number > command->rule_number) &&
               !MUTANT("r8-stamp-ignored")) {
        /* Whoever leads knows every decision. So it is deposed, and learns that soon; or its group was
         * recovered from a controller that lagged. */
        action_report(
            action, ERR_DEPOSED,
            PROBLEM(.code = "leader_outdated",
                    .message = PHRASE("it obeys epoch %" PRIu32 ", rule %" PRIu64
                                      ", but this controller is at epoch %" PRIu32 ", rule %" PRIu64,
                                      stamp->epoch, stamp->rule_number, command->epoch, command->rule_number),
                    .hint = "If no other controller leads, the Raft log is outdated: run `pgregent "
                            "forget`, then apply the specification again."));
    } else if (is_another_server(action)) {
        refuse_another(action, ": both addresses lead to one server");
    } else if (stamp->epoch != 0 && strcmp(stamp->group, find_former_group(action)) == 0) {
        replace_group(action, replaced);
    } else {
        action_return(action);
    }
}

void run_claim(struct action *action, int step)
{
    enum { START, LOG_IN, ENDED, END_OTHERS, END_AGAIN, SEEN, READ, CHECK, RELOAD };
    struct server *server = action->server;
    switch (step) {
    case START:
        if (action->ticket != 0 && action->ticket != server->ticket && !MUTANT("r8-delegate-logs-in")) {
            action_fail(action, ERR_CLOSED, "the session for which the command was granted has ended");
        } else if (server->is_claimed && action->notes->settings[SETTING_STAMP].is_set) {
            /* This command has read them, and nobody else writes while the session lives. */
            action_return(action);
        } else if (server->is_claimed) {
            /* A delegate does not know whether another one has had a grant since its own last. */
            action_go(action, action->ticket != 0 ? END_OTHERS : READ);
        } else if (server->is_spare) {
            server->is_spare = false;
            action_go(action, END_OTHERS);
        } else {
            action_go(action, LOG_IN);
        }
        return;
    case LOG_IN: claim_log_in(action, END_OTHERS); return;
    case ENDED:
        server->is_contested = false;
        claim_log_in(action, END_OTHERS);
        return;
    case END_OTHERS:
    case END_AGAIN:
        server->claims++;
        if (MUTANT("r8-others-go-on")) {
            server->is_claimed = true;
            action_go(action, READ);
            return;
        }
        action_rescue(action, server->is_contested || MUTANT("r8-delegate-logs-in") ? ENDED : 0);
        /* CASE, because AND may be evaluated in any order. A group that was taken over counts as older. */
        action_ask(action, server->session, SEEN,
                   "SELECT coalesce(bool_or(term > %1$" PRIu64 "), false), count(term),"
                   " count(CASE WHEN term %4$s %1$" PRIu64 " THEN pg_terminate_backend(pid) END),"
                   " CASE WHEN count(term) = 0 THEN " CLAIM_LOCK_SQL " END"
                   " FROM (SELECT pid, CASE WHEN NOT " OWN_SESSION_SQL " THEN NULL"
                   " WHEN application_name ~ '^pgregent/%3$s/[0-9]+$' THEN 0"
                   " ELSE substring(application_name FROM '^pgregent/%2$s/([0-9]+)$')::numeric END AS term"
                   " FROM pg_stat_activity WHERE pid <> pg_backend_pid()) AS session",
                   action->executor->term, action->executor->options.group, find_former_group(action),
                   action->ticket != 0 && step == END_AGAIN ? "<" : "<=");
        return;
    case SEEN:
        if (action_true(action, 0, 0)) {
            action_report(
                action, ERR_DEPOSED,
                PROBLEM(.code = "leader_outdated", .message = "a newer leader has a session on it"));
        } else if (action_true(action, 0, 3)) {
            server->is_claimed = true;
            server->is_contested = false;
            action_go(action, READ);
        } else {
            action_wait(action, POLL_MS, END_AGAIN,
                        "another controller's session on it has not ended, as when its storage hangs");
        }
        return;
    case READ: action_ask(action, server->session, CHECK, "%s", settings_sql); return;
    case CHECK:
        if (!settings_read(action, action->notes->settings)) {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "settings_damaged",
                        .message = PHRASE("it cannot reload its configuration until you fix this error: %s",
                                          find_damage(action))));
        } else if (action->ticket != 0 && reach_failpoint(action, ".claimed")) {
            action_fail(action, ERR_UNKNOWN, "failpoint");
        } else {
            check_stamp(action, RELOAD);
        }
        return;
    case RELOAD: action_ask(action, server->session, READ, "SELECT pg_reload_conf()"); return;
    default: return;
    }
}

/* A new postmaster has another start, and while the claimed session lives it is the same one. */
void run_tell_apart(struct action *action, int step)
{
    enum { START, STARTED, REACHED, SEEN, SILENT, SILENT_AFTER_MS = 1000 };
    static const char start_sql[] =
        "SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint,"
        " current_setting('pgregent.stamp', true)";
    const struct record *record = &action->record;
    uint32_t owner = record_find(record, action->notes->stamp.node);
    struct pg_target target;
    struct stamp stamp;
    switch (step) {
    case START: action_ask(action, action->server->session, STARTED, "%s", start_sql); return;
    case STARTED:
        action->notes->started_us = strtoull(action_text(action, 0, 0), NULL, 10);
        target = action_target(action, &record->nodes[owner].spec, action->executor->probe_name);
        action_rescue(action, SILENT);
        action_open_target(action, &target, SILENT_AFTER_MS, REACHED);
        return;
    case REACHED: action_ask(action, action->look, SEEN, "%s", start_sql); return;
    case SEEN:
        if (strtoull(action_text(action, 0, 0), NULL, 10) == action->notes->started_us) {
            refuse_another(action, ": both addresses lead to one server");
        } else if (!stamp_parse(action_text(action, 0, 1), &stamp) ||
                   strcmp(stamp.node, action->notes->stamp.node) != 0) {
            refuse_another(action, ", but another server answers at that node's address");
        } else {
            action_return(action);
        }
        return;
    case SILENT: /* A copy of the primary that was lost, which nobody else is to take for that one. */
        if (owner == record->recovery.old_primary) {
            action_return(action);
        } else {
            refuse_another(action, ", which does not answer");
        }
        return;
    default: return;
    }
}

char *action_stamp(const struct action *action, char *ret_text, size_t size)
{
    const struct command *command = &action->command;
    return stamp_format(action->executor->options.group, &action->record, command->node, command->epoch,
                        action->notes->stamp.rule_number, ret_text, size);
}

void action_place(struct action *action)
{
    action->notes->stamp.rule_number = action->command.rule_number;
    action->notes->settings[SETTING_STAMP].is_wanted = false; /* An earlier write has wanted the old one. */
}
