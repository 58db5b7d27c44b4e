#include "controller/act/steps/unblock.h"

#include "base/log.h"
#include "base/pg_limits.h"
#include "cluster/own_sessions.h"
#include "controller/act/steps/notes.h"

enum {
    /* Replay whose way is free takes its next step within this time, or shows who else is in its way. */
    CHANCE_MS = 20,
    ESCALATE_MS = 1000,
    /* PostgreSQL shuts down when restore_command dies of a signal, so that is the last resort of a failover. */
    KILL_MS = 4000,
    AGENT_TIMEOUT_MS = 2000,
};

/* Who holds replay up. In the way of a lock are those who have it. In the way of a vacuum are old snapshots and pins on
 * pages; whose, PostgreSQL does not show, so the oldest go first. As many as fit into a statement.
 *
 * Arguments: "NOT" for ordinary sessions or "" for superusers', and a condition that is evaluated for each result. */
#define BLOCKERS_SQL                                                                                                    \
    "SELECT (array_agg(pid))[:500] FROM (SELECT reader.pid, rank() OVER (ORDER BY CASE obstacle"                        \
    " WHEN 'Lock' THEN 0 WHEN 'BufferPin' THEN extract(epoch FROM reader.xact_start)"                                   \
    " ELSE -age(reader.backend_xmin) END)"                                                                              \
    " FROM pg_stat_activity AS reader"                                                                                  \
    " JOIN pg_stat_activity AS startup ON startup.backend_type = 'startup',"                                            \
    " coalesce(CASE startup.wait_event WHEN 'BufferCleanup' THEN 'BufferPin' END, startup.wait_event_type) AS obstacle" \
    " WHERE reader.backend_type = 'client backend' AND reader.xact_start IS NOT NULL"                                   \
    " AND reader.usesysid %s IN (" SUPERUSERS_SQL ")"                                                                   \
    " AND reader.pid <> pg_backend_pid() AND CASE obstacle WHEN 'Lock' THEN"                                            \
    " EXISTS (SELECT FROM pg_locks AS held JOIN pg_locks AS wanted USING (database, relation)"                          \
    " WHERE held.pid = reader.pid AND wanted.pid = startup.pid AND NOT wanted.granted)"                                 \
    " WHEN 'BufferPin' THEN true ELSE startup.wait_event LIKE 'RecoveryConflict%%' END) AS readers"                     \
    " WHERE CASE WHEN rank = 1 THEN %s END"

void run_set_free(struct action *action, int step)
{
    enum { START, MAKE_WAY, ENDED, LEAVING, WOKEN };
    struct pg_session *session = action->server->session;
    const char *pids; /* An array; "": nobody. */
    switch (step) {
    case START:
        action_ask(action, session, MAKE_WAY,
                   "SELECT pg_wal_replay_resume() WHERE pg_is_wal_replay_paused()");
        return;
    case MAKE_WAY:
        action_ask(action, session, ENDED, BLOCKERS_SQL, "NOT", "pg_terminate_backend(pid)");
        return;
    case ENDED:
    case LEAVING:
        pids = action_text(action, 0, 0);
        if (pids[0] != '\0' && step == ENDED) {
            log_warning("freeze.sessions_ended",
                        "cluster=%s node=%s pids=\"%.200s\" msg=\"ended sessions that blocked replay on %s\"",
                        action->record.settings.cluster, action->spec->name, pids, action->spec->name);
        }
        if (pids[0] != '\0') {
            action_ask(action, session, LEAVING,
                       "SELECT (SELECT array_agg(pid) FROM pg_stat_activity WHERE pid = ANY ('%s')),"
                       " pg_sleep(0.002)",
                       pids);
        } else if (step == ENDED) {
            action_return(action);
        } else {
            /* Startup sleeps for up to a second before it looks at old snapshots again; a signal wakes it. */
            action_ask(action, session, WOKEN, "SELECT pg_reload_conf()");
        }
        return;
    case WOKEN: action_wait(action, CHANCE_MS, MAKE_WAY, "queries block its WAL replay"); return;
    default: return;
    }
}

bool action_has_agent(const struct action *action)
{
    const struct executor_options *options = &action->executor->options;
    bool has = false;
    for (const struct hook_config *hook = options->hooks; hook < options->hooks + options->n_hooks; hook++) {
        has |= hook->is_agent && hook_serves(hook, action->record.settings.cluster, HOOK_START);
    }
    return has;
}

bool replay_needs_agent(struct action *action, uint64_t lsn)
{
    struct standstill *it = &action->notes->standstill;
    const uint64_t now = uv_now(action->executor->options.loop);
    if (it->since_ms == 0 || it->lsn != lsn) {
        it->lsn = lsn;
        it->since_ms = it->escalated_ms = now;
    }
    return now - it->escalated_ms >= ESCALATE_MS && (action_has_agent(action) || action->ticket != 0);
}

static void on_answer(struct agent_call *call)
{
    struct action *action = call->data;
    if (call->output[0] != '\0') {
        log_warning(
            "freeze.escalated",
            "cluster=%s node=%s message=\"%s\" msg=\"replay on %s stands still, so its agent was asked\"",
            action->record.settings.cluster, action->spec->name, call->output, action->spec->name);
    }
    action->notes->standstill.escalated_ms = uv_now(action->executor->options.loop);
    struct error err; /* A delegate hands the command back, because the leader may reach the agent. */
    (void)error_set(&err, ERR_UNREACHABLE, "replay is blocked, and its agent does not answer");
    action_arrived(action, action->ticket != 0 && call->error != ERR_OK ? &err : NULL);
}

/* The answer has the sessions and the startup process. */
static json_t *name_blockers(const struct action *action)
{
    const struct record *record = &action->record;
    const bool kills = record_is_unsettled(record) && record->recovery.kind == RECOVERY_FAILOVER &&
                       uv_now(action->executor->options.loop) - action->notes->standstill.since_ms >= KILL_MS;
    return json_pack("{s:o*, s:o*, s:b}", "sessions", json_loads(action_text(action, 0, 0), 0, NULL),
                     "startup", json_loads(action_text(action, 0, 1), JSON_DECODE_ANY, NULL), "kill", kills);
}

void run_escalate(struct action *action, int step)
{
    enum { START, SEEN, DONE };
    switch (step) {
    case START:
        action_ask(action, action->server->session, SEEN,
                   "SELECT to_json((" BLOCKERS_SQL
                   ")), pid FROM pg_stat_activity WHERE backend_type = 'startup'",
                   "", "true");
        return;
    case SEEN:
        if (action_has_agent(action)) {
            action_call_agent(action, "unblock", name_blockers(action), AGENT_TIMEOUT_MS, on_answer, DONE);
        } else {
            action_fail(action, ERR_REFUSED, "replay is blocked, and this controller does not use agents");
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

void run_free_lock_table(struct action *action, int step)
{
    enum { START, ASKED };
    if (step == START && pg_lacks_locks(&action->error) && record_is_recovering(&action->record) &&
        action_has_agent(action)) {
        action_call_agent(action, "unblock", json_pack("{s:b}", "clients", true), AGENT_TIMEOUT_MS, on_answer,
                          ASKED);
    } else {
        action_fail_again(action);
    }
}
