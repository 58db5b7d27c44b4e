#include "controller/act/steps/checkpointer.h"

#include <string.h>

#include "cluster/progress.h"
#include "controller/act/steps/notes.h"

void run_write_checkpoint(struct action *action, int step)
{
    enum { START, WAIT, WATCHED, WATCH_EVERY_MS = 5000, CALL_MS = 5000 };
    struct checkpoint *it = &action->notes->checkpoint;
    const struct agent_question *agent = &action->notes->agent;
    const uint64_t now_ms = uv_now(action->executor->options.loop);
    if (step == START) {
        *it = (struct checkpoint){.errand.session = action->look,
                                  .moved_ms = now_ms,
                                  .watched_ms = now_ms,
                                  .is_unwatched = !action_has_agent(action)};
        errand_send(&it->errand, "CHECKPOINT");
    } else if (step == WATCHED) {
        it->moved_ms = agent->says_yes ? now_ms : it->moved_ms;
        it->watched_ms = agent->is_done && !agent->says_yes ? it->watched_ms : now_ms;
        it->is_unwatched = agent->call.error == ERR_OK && agent->call.code == AGENT_REFUSED;
    }
    const unsigned patience_ms = it->is_unwatched ? PROGRESS_UNWATCHED_MS : PROGRESS_STALL_MS;
    action_extend(action);
    if (it->errand.error[0] != '\0') {
        action_fail(action, ERR_REJECTED, "%s", it->errand.error);
    } else if (!it->errand.is_busy) {
        action_return(action);
    } else if (now_ms - it->moved_ms > patience_ms) {
        action_fail(action, ERR_TIMEOUT, "its checkpoint has shown no progress for %u s", patience_ms / 1000);
    } else if (!it->is_unwatched && now_ms - it->watched_ms >= WATCH_EVERY_MS) {
        action_ask_agent(action, AGENT_WATCH_CHECKPOINT, "progress", CALL_MS, WATCHED);
    } else {
        action_wait(action, POLL_MS, WAIT, "");
    }
}

/* The checkpointer reads its configuration before each checkpoint, and in the pauses of a spread one. Two things show that it
 * has, both in pg_stat_activity, and neither needs a checkpoint to finish:
 *
 * - A commit of ours waits for a standby.
 * - A checkpoint that we asked for has begun. That is the only way on a standby, and on a primary that may write nothing.
 *
 * Both are tried only after the checkpointer was seen in a wait. It is then not in the middle of applying older files.
 * The statement runs in server->errand, which outlasts the command, so a repeated command asks for no second checkpoint. */

enum {
    /* An idle checkpointer has long read the list by then. A busy one would not read it sooner for a request. */
    QUICK_MS = 2000,
    SLOW_POLL_MS = 100,
};

/* Several, because each waits only for a moment. */
#define COMMIT_SQL "BEGIN; SELECT pg_logical_emit_message(true, 'pgregent', 'synchronous'); COMMIT;"
static const char commits_sql[] = "SET synchronous_commit = on;" COMMIT_SQL COMMIT_SQL COMMIT_SQL COMMIT_SQL;

/* A commit that no standby is there to acknowledge would keep its WAL sender. */
#define LOOK_SQL                                                                                             \
    "SELECT max(wait_event) FILTER (WHERE backend_type = 'checkpointer' AND wait_event_type <> 'LWLock'),"   \
    " bool_or(pid = %1$d), NOT pg_is_in_recovery(),"                                                         \
    " bool_or(pid = %1$d AND wait_event_type = 'IPC' AND wait_event IN ('SyncRep', 'CheckpointDone')),"      \
    " count(CASE WHEN pid = %1$d AND wait_event_type = 'IPC' AND wait_event = 'SyncRep'"                     \
    "  AND (SELECT count(*) FROM pg_stat_get_wal_senders() WHERE sync_priority > 0) < %2$u"                  \
    "  THEN pg_terminate_backend(pid) END) FROM pg_stat_get_activity(NULL)"
enum { CHECKPOINTER_WAIT, HAS_ERRAND, IS_PRIMARY, IS_PROVEN };

/* Has another command been waiting for the node? */
static bool is_in_the_way(const struct action *action)
{
    const struct action *other = action->next;
    while (other != NULL && other->server != action->server) {
        other = other->next;
    }
    return other != NULL;
}

static void ask_for_proof(struct server *server, const struct list_proof *proof, uint64_t now_ms)
{
    if (server->errand.is_busy || server->errand_is_checkpoint || server->errand.error[0] != '\0') {
        return;
    }
    server->errand_is_checkpoint =
        (proof->has_waited && !proof->may_commit) || now_ms - proof->busy_ms >= QUICK_MS;
    if (server->errand_is_checkpoint || proof->has_waited) {
        errand_send(&server->errand, server->errand_is_checkpoint ? "CHECKPOINT" : commits_sql);
    }
}

void run_prove_list_read(struct action *action, int step)
{
    enum { START, OPENED, LOOK, SEEN };
    static const char until[] = "its checkpointer has not read synchronous_standby_names yet";
    struct errand *errand = &action->server->errand;
    struct list_proof *proof = &action->notes->list_proof;
    const uint64_t now_ms = uv_now(action->executor->options.loop);
    const char *wait;
    switch (step) {
    case START:
        *proof = (struct list_proof){.begun_ms = now_ms, .busy_ms = now_ms};
        if (errand->session == NULL) {
            action_open(action, action->spec, OPENED);
        } else {
            action_go(action, LOOK);
        }
        return;
    case OPENED:
        errand->session = action->look;
        action->server->errand_is_checkpoint = false;
        action->look = NULL;
        action_go(action, LOOK);
        return;
    case LOOK:
        ask_for_proof(action->server, proof, now_ms);
        action_ask(action, action->server->session, SEEN, LOOK_SQL,
                   errand->session == NULL ? 0 : pg_session_backend_pid(errand->session),
                   action->command.rule.acks);
        return;
    default:
        wait = action_text(action, 0, CHECKPOINTER_WAIT);
        proof->may_commit = action->command.kind == COMMAND_INSTALL && action_true(action, 0, IS_PRIMARY);
        proof->has_waited |= *wait != '\0';
        proof->busy_ms = *wait != '\0' && strcmp(wait, "CheckpointerMain") != 0 ? now_ms : proof->busy_ms;
        const bool has_failed = errand->error[0] != '\0' || !action_true(action, 0, HAS_ERRAND);
        /* The look may have ended the very commit that it saw, so that comes first. */
        if (action_true(action, 0, IS_PROVEN) ||
            (!has_failed && action->server->errand_is_checkpoint && !errand->is_busy)) {
            errand_close(errand);
            action_return(action);
        } else if (has_failed) {
            const char *error = PHRASE("%s", errand->error[0] != '\0' ? errand->error : until);
            errand_close(errand);
            action_fail(action, ERR_REJECTED, "%s", error);
        } else if (now_ms - proof->begun_ms > 2 * QUICK_MS && is_in_the_way(action)) {
            action_fail(action, ERR_TIMEOUT, "%s", until);
        } else {
            action_wait(action, now_ms - proof->begun_ms < QUICK_MS ? POLL_MS : SLOW_POLL_MS, LOOK, until);
        }
        return;
    }
}
