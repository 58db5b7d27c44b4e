#include "controller/act/steps/upstream.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/pg_conninfo.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/freeze.h"
#include "controller/act/steps/notes.h"

static void ask_about_role(struct action *action, const char *role, int next)
{
    char literal[2 * CONNINFO_SIZE + 4];
    (void)pg_literal_format(role, literal, sizeof literal);
    action_ask(action, action->server->session, next, "SELECT rolsuper FROM pg_roles WHERE rolname = %s",
               literal);
}

void run_examine_login(struct action *action, int step)
{
    enum { START, RECEIVER, SEEN };
    const char *own = action->notes->settings[SETTING_PRIMARY_CONNINFO].value, *user;
    char role[64];
    struct pg_conninfo used;
    switch (step) {
    case START:
        if (!conninfo_has_own_login(&action->record, own)) {
            action_return(action);
        } else if (conninfo_user(&action->record, own, role, sizeof role)[0] != '\0') {
            ask_about_role(action, role, SEEN);
        } else { /* The receiver shows what libpq chose. */
            action_ask(action, action->server->session, RECEIVER,
                       "SELECT conninfo FROM pg_stat_wal_receiver");
        }
        return;
    case RECEIVER:
        (void)pg_conninfo_parse(action_text(action, 0, 0), &used);
        user = pg_conninfo_get(&used, "user");
        if (user != NULL) {
            ask_about_role(action, user, SEEN);
        } else if (pg_conninfo_parse(own, &used) && pg_conninfo_get(&used, "service") != NULL) {
            action_return(action);
        } else {
            ask_about_role(action, "postgres", SEEN); /* libpq takes the name of the server's account. */
        }
        return;
    case SEEN:
        action->notes->has_superuser_login = action_true(action, 0, 0);
        action_return(action);
        return;
    default: return;
    }
}

const struct settings *login_replaces(const struct action *action, const struct settings *before)
{
    static const struct settings another_role = {.replication_sslmode = "prefer"};
    return action->notes->has_superuser_login ? &another_role : before;
}

char *upstream_format(const struct action *action, uint32_t upstream, const char *name, char *ret_text,
                      size_t size)
{
    const char *own = action->notes->settings[SETTING_PRIMARY_CONNINFO].value;
    /* PostgreSQL would cut a longer value. The specification's login may still work. */
    bool fits =
        conninfo_compose(&action->record, login_replaces(action, NULL), own, upstream, name, ret_text, size);
    char with_dbname[CONNINFO_SIZE];
    if (!fits) {
        (void)conninfo_format(&action->record, upstream, name, ret_text, size);
    }
    if (action->notes->syncs_slots &&
        conninfo_add_dbname(&action->record, ret_text, with_dbname, sizeof with_dbname)) {
        (void)snprintf(ret_text, size, "%s", with_dbname);
    }
    return ret_text;
}

void want_upstream(struct action *action, uint32_t upstream, const char *name)
{
    char conninfo[CONNINFO_SIZE];
    want(action, SETTING_PRIMARY_CONNINFO,
         upstream_format(action, upstream, name, conninfo, sizeof conninfo));
}

void want_following(struct action *action, uint32_t upstream, const char *name, const char *slot)
{
    want_upstream(action, upstream, name);
    want(action, SETTING_PRIMARY_SLOT_NAME, slot);
    /* Never empty, so that commits wait from the first moment should it be promoted (R13). */
    want(action, SETTING_SYNCHRONOUS_STANDBY_NAMES, RULE_NOBODY_YET);
    if (strcmp(action->notes->settings[SETTING_WAL_RECEIVER_TIMEOUT].value, BACKLOG_RECEIVER_TIMEOUT) != 0 ||
        !action->notes->settings[SETTING_WAL_RECEIVER_TIMEOUT].is_ours) {
        want(action, SETTING_WAL_RECEIVER_TIMEOUT, RECEIVER_TIMEOUT);
    }
    want(action, SETTING_WAL_RETRIEVE_RETRY_INTERVAL,
         "200ms"); /* Until it is back after a walsender was ended. */
    want_unfrozen(action);
    want_unfenced(action);
}

void refuse_diverged(struct action *action, const char *why)
{
    action->result.diverged = true;
    action_report(action, ERR_REFUSED, PROBLEM(.code = "standby_diverged", .message = why));
}

/* A primary that dies while it writes a record across the end of a segment may leave its standbys with
 * exactly the first part. PostgreSQL then asks the next primary for the following segment, not for the place
 * where the record began. It acknowledges what it gets, although all between the two is missing, and panics
 * when it notices (seen in 15.20). A standby that is catching up, from an archive above all, often ends in the
 * same way. That is harmless if its upstream's history includes the first part.
 *
 * NULL: it was started since, and does not say. What it is going to ask for shows here as soon as it has
 * asked anybody, even where nobody answers. */
static const char would_skip_sql[] =
    "SELECT pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn() AND"
    " (pg_last_wal_receive_lsn() - '0/0') % pg_size_bytes(current_setting('wal_segment_size')) = 0,"
    " pg_last_wal_receive_lsn()";

/* The standby is frozen. Will it go on where its WAL ends? */
void run_examine_end(struct action *action, int step)
{
    enum { START, SEEN };
    const struct setting_value *source = &action->notes->settings[SETTING_PRIMARY_CONNINFO];
    switch (step) {
    case START: action_ask(action, action->server->session, SEEN, "%s", would_skip_sql); return;
    case SEEN:
        if (action_text(action, 0, 0)[0] != '\0') {
            action->notes->partial_end = action_true(action, 0, 0) ? action_lsn(action, 0, 1) : 0;
            action_return(action);
        } else if (!conninfo_is_parked(source->value, PARK_ASKING)) {
            want_parked(action, PARK_ASKING);
            action_call(action, run_write, START);
        } else {
            action_wait(action, POLL_MS, START, "it has not reported the end of its WAL");
        }
        return;
    default: return;
    }
}

void run_judge_end(struct action *action, int step)
{
    enum { START, DETACHED };
    const struct position end = {action->result.position.timeline, action->notes->partial_end};
    switch (step) {
    case START:
        if (end.lsn == 0 || record_contains(&action->record, action->notes->timeline, end)) {
            action_return(action);
        } else {
            want_detached(action);
            action_call(action, run_write, DETACHED);
        }
        return;
    case DETACHED:
        refuse_diverged(action,
                        "its WAL ends with an incomplete record at a segment boundary, so it would skip WAL");
        return;
    default: return;
    }
}

/* Has the source removed the WAL that a standby needs next that has replayed up to @lsn? Segments of all timelines are
 * numbered alike, and removed in that order. */
void ask_for_gap(struct action *action, uint64_t lsn, int next)
{
    char text[LSN_TEXT_SIZE];
    action_ask(action, action_source(action), next,
               "SELECT min(substr(name, 9)) > substr(pg_walfile_name('%s'), 9) FROM pg_ls_waldir()"
               " WHERE name ~ '^[0-9A-F]{24}$'",
               lsn_format(lsn + 1, text, sizeof text));
}

/* An expression: does it get WAL from @upstream? What is set says little: see freeze.c on receivers that wait. */
char *streaming_format(const struct record *record, uint32_t upstream, char *ret_sql, size_t size)
{
    const struct node_spec *node = &record->nodes[upstream].spec;
    char host[2 * HOST_SIZE];
    bool fits = pg_literal_format(node_replication_host(node), host, sizeof host);
    assert(fits);
    (void)snprintf(ret_sql, size,
                   "EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND sender_host = %s"
                   " AND sender_port = %" PRIu32 ")",
                   host, node_replication_port(node));
    return ret_sql;
}
