#include "base/mutant.h"
#include "controller/act/steps/claim.h"
#include "controller/act/steps/commands.h"
#include "controller/act/steps/lineage.h"
#include "controller/act/steps/notes.h"

/* No walsender may be attached when the node leaves recovery: one that was keeps the flush position of the
 * old timeline, and commits that nobody holds would count as acknowledged (R9). So they are ended before, and
 * once more after, for a standby that came back in between. A superuser's are not ours to end. They may stay,
 * as long as none has a name that counts. So may subscriptions, which PostgreSQL disables for such an error if they
 * say `disable_on_error`, and backups under way, which would be lost: an old primary that goes on has them, too (R6).
 *
 * pg_promote() itself looks every 100 ms whether it is done; we look more often. */

enum { LOOKS_BEFORE_WAKING = 20 };

/* The startup process can miss the request while a WAL receiver fails, and then sleeps for wal_retrieve_retry_interval
 * (seen in 18). A reload wakes it. A second pg_promote() could leave its signal file behind. */
static const char wake_sql[] = "SELECT pg_is_in_recovery(), (SELECT pg_reload_conf() FROM pg_stat_get_activity(NULL)"
                               " WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval')";

static void run_ending(struct action *action, int step)
{
    enum { START, SEEN };
    switch (step) {
    case START:
        if (MUTANT("r9-early-walsenders")) {
            action_return(action);
            return;
        }
        action_ask(action, action->server->session, SEEN,
                   "SELECT count(CASE WHEN rolsuper IS NOT true THEN pg_terminate_backend(pid) END) = 0,"
                   " max(CASE WHEN rolsuper AND strpos(lower(current_setting('synchronous_standby_names')),"
                   " lower(format('\"%%s\"', application_name))) > 0 THEN application_name END)"
                   " FROM pg_stat_replication LEFT JOIN pg_roles ON oid = usesysid"
                   " WHERE state IN ('streaming', 'catchup') AND application_name NOT LIKE 'pgregent%%'"
                   " AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = pid"
                   " AND (slot_type = 'logical' OR slot_name LIKE 'pg_basebackup_%%'))");
        return;
    case SEEN:
        if (action_text(action, 0, 1)[0] != '\0') {
            action_report(
                action, ERR_REFUSED,
                PROBLEM(.code = "standby_name_taken",
                        .message = PHRASE(
                            "a superuser's WAL sender on it is named %s and would count as that standby",
                            action_text(action, 0, 1)),
                        .hint = "End it with pg_terminate_backend()."));
        } else if (action_true(action, 0, 0)) {
            action_return(action);
        } else {
            action_wait(action, POLL_MS, START, "its WAL senders have not exited");
        }
        return;
    default: return;
    }
}

void run_promote(struct action *action, int step)
{
    enum { START, DETACH, PROMOTE, LOOK, SEEN, REACH, LEARN, DONE };
    struct pg_session *session = action->server->session;
    switch (step) {
    case START: action_call(action, run_claim, DETACH); return;
    case DETACH: action_call(action, run_ending, PROMOTE); return;
    case PROMOTE:
        action_ask(action, session, LOOK, "SELECT CASE WHEN pg_is_in_recovery() THEN pg_promote(false) END");
        return;
    case LOOK:
        action_ask(action, session, SEEN, "%s",
                   ++action->count % LOOKS_BEFORE_WAKING == 0 ? wake_sql : "SELECT pg_is_in_recovery()");
        return;
    case SEEN:
        if (action_true(action, 0, 0)) {
            action_wait(action, POLL_MS, LOOK, "its promotion has not finished; see its PostgreSQL log");
        } else {
            action_call(action, run_ending, REACH);
        }
        return;
    case REACH: action_reach(action, action->command.node, LEARN); return;
    case LEARN: action_call(action, run_lineage, DONE); return;
    case DONE: {
        const struct record *record = &action->record;
        action->result.position.timeline = action->notes->timeline;
        if (record->n_timelines > 0) {
            action->result.parent = record->timelines[record->n_timelines - 1].parent;
            action->result.position.lsn = record->timelines[record->n_timelines - 1].switch_lsn;
        }
        action_return(action);
        return;
    }
    default: return;
    }
}
