/*     log in ─► ask ─► outcome
 *        └───────┴─► refused as the probe role ─► log in at the primary itself ─► outcome, or none
 *
 * A pooler answers a wrong password just as it answers a lookup that is broken. Only the primary can tell whether the
 * probe role is missing, or this controller has an old password for it. */
#include "controller/reconcilers/path/attempt.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/pg_session.h"
#include "base/validity.h"
#include "cluster/probe_role.h"
#include "controller/act/action/frontend_login.h"

enum { TIMEOUT_MS = 2000 }; /* For the login, and again for the query. The documented connect_timeout. */

/* A role that is read-only by its own setting says nothing about other roles, nor does the database postgres about
 * other databases. Poolers take no search_path at login, so every name has its schema. */
static const char question[] =
    "SELECT pg_catalog.current_setting('pgregent.stamp', true), pg_catalog.pg_is_in_recovery(),"
    " CASE WHEN pg_catalog.current_setting('transaction_read_only')::pg_catalog.bool THEN"
    " (SELECT source OPERATOR(pg_catalog.<>) ALL ('{user,database user}') AND (source OPERATOR(pg_catalog.<>) 'database'"
    " OR pg_catalog.current_database() OPERATOR(pg_catalog.<>) 'postgres') FROM pg_catalog.pg_settings"
    " WHERE name OPERATOR(pg_catalog.=) 'default_transaction_read_only') END";
enum { STAMP, IN_RECOVERY, IS_READ_ONLY, COLUMN_NR };

struct attempt {
    bool was_denied; /* The pooler itself has refused the role. */
    uv_loop_t *loop;
    struct pg_session *session; /* One callback is pending on it. */
    struct pg_session **keeper; /* NULL: it is closed in the end. */
    struct pg_query query;
    struct stamp primary; /* Only the names. */
    struct frontend_login login;
    /* For the login at the primary itself. */
    char host[HOST_SIZE], sslmode[16];
    bool requires_binding, is_direct;
    uint32_t port;
    struct path_outcome outcome;
    attempt_cb cb; /* NULL: cancelled. */
    void *data;
};

#define COPY(target, text) (void)snprintf(target, sizeof(target), "%.*s", (int)sizeof(target) - 1, text)

static void finish(struct attempt *attempt, const struct path_outcome *outcome)
{
    if (attempt->cb != NULL) {
        if (attempt->keeper != NULL && outcome != NULL && outcome->state == PATH_WORKING) {
            *attempt->keeper = attempt->session;
        } else {
            pg_session_close(attempt->session);
        }
        attempt->cb(attempt->data, outcome);
    }
    free(attempt);
}

static void on_primary_login(struct pg_session *session, void *data, const struct error *err)
{
    struct attempt *attempt = data;
    enum path_state state = err == NULL ? PATH_WORKING : path_classify(err, pg_session_reached(session));
    if (state == PATH_FULL) { /* PgBouncer only says that its own logins fail. */
        attempt->outcome.state = PATH_FULL;
        COPY(attempt->outcome.detail, err->message);
    }
    /* The rules may admit the application all the same. */
    if (err != NULL && strcmp(err->sqlstate, "28000") == 0 && attempt->was_denied) {
        attempt->outcome.state = PATH_UNTESTABLE;
        COPY(attempt->outcome.detail, err->message);
    }
    bool lacks_password = state == PATH_UNTESTABLE || (err != NULL && strcmp(err->sqlstate, "28P01") == 0);
    finish(attempt, lacks_password ? NULL : &attempt->outcome);
}

static struct pg_target aim_at_primary(const struct attempt *attempt)
{
    return (struct pg_target){.host = attempt->host,
                              .port = attempt->port,
                              .user = PROBE_ROLE,
                              .dbname = PROBE_DATABASE,
                              .passfile = attempt->login.passfile,
                              .sslmode = attempt->sslmode,
                              .requires_binding = attempt->requires_binding};
}

static void fail(struct attempt *attempt, const struct error *err, const char *doing)
{
    struct path_outcome *outcome = &attempt->outcome;
    if (attempt->cb == NULL) {
        finish(attempt, NULL);
        return;
    }
    outcome->state = path_classify(err, pg_session_reached(attempt->session));
    (void)snprintf(outcome->detail, sizeof outcome->detail, "%s%s", doing, err->message);
    if (attempt->login.is_from_init && attempt->login.is_own_role && frontend_login_was_denied(err)) {
        outcome->state = PATH_UNTESTABLE;
        COPY(outcome->detail, "this controller has no working password of " PROBE_ROLE
                              "; run \"pgregent init\" or \"pgregent join\" again on each host");
    }
    if (attempt->is_direct && path_is_role_denied(err)) {
        outcome->state = PATH_UNTESTABLE;
    }
    attempt->was_denied = frontend_login_was_denied(err);
    const struct pg_target target = aim_at_primary(attempt);
    struct pg_session *direct;
    if (attempt->login.is_probe_role &&
        (outcome->state == PATH_REFUSING || outcome->state == PATH_UNTESTABLE) &&
        pg_session_open(attempt->loop, &target, TIMEOUT_MS, on_primary_login, attempt, &direct) == ERR_OK) {
        pg_session_close(attempt->session);
        attempt->session = direct;
    } else {
        finish(attempt, outcome);
    }
}

static void judge_answer(const struct stamp *primary, const PGresult *result, struct path_outcome *outcome)
{
    struct stamp seen;
    bool is_whole = PQntuples(result) == 1 && PQnfields(result) == COLUMN_NR;
    bool is_ours = is_whole && stamp_parse(PQgetvalue(result, 0, STAMP), &seen) &&
                   strcmp(seen.group, primary->group) == 0 && strcmp(seen.cluster, primary->cluster) == 0;
    outcome->state = PATH_MISROUTED;
    if (!is_ours) {
        COPY(outcome->detail, "it leads to a server that is no node of this cluster");
    } else if (*PQgetvalue(result, 0, IN_RECOVERY) == 't') {
        (void)snprintf(outcome->detail, sizeof outcome->detail, "it leads to standby %s", seen.node);
    } else if (strcmp(seen.node, primary->node) != 0) {
        (void)snprintf(outcome->detail, sizeof outcome->detail,
                       "it leads to %s, which is not the primary but runs as one", seen.node);
    } else if (*PQgetvalue(result, 0, IS_READ_ONLY) == 't') {
        outcome->state = PATH_READ_ONLY;
        (void)snprintf(outcome->detail, sizeof outcome->detail,
                       "default_transaction_read_only is on in its sessions on %s", seen.node);
    } else {
        outcome->state = PATH_WORKING;
    }
}

static void on_answer(struct pg_query *query, const struct error *err)
{
    struct attempt *attempt = query->data;
    if (err != NULL) {
        fail(attempt, err, "the login succeeded, but the first query failed: ");
        return;
    }
    judge_answer(&attempt->primary, query->result, &attempt->outcome);
    finish(attempt, &attempt->outcome);
}

static void on_login(struct pg_session *session, void *data, const struct error *err)
{
    struct attempt *attempt = data;
    struct error unsent;
    if (err == NULL) {
        attempt->outcome.overdue_ms =
            validity_find_overdue(pg_session_tls(session), clock_wall_ms(), &(bool){false});
    }
    int code =
        err != NULL ? err->code : pg_session_query(session, &attempt->query, question, TIMEOUT_MS, on_answer);
    if (code != ERR_OK) {
        (void)error_set(&unsent, code, "%s", error_text(code));
        fail(attempt, err != NULL ? err : &unsent, "");
    }
}

static struct attempt *prepare(const struct executor_options *options, const struct record *record,
                               attempt_cb cb, void *data)
{
    const struct node_spec *primary = &record->nodes[record->primary].spec;
    struct attempt *attempt = allocate(sizeof *attempt);
    *attempt = (struct attempt){
        .loop = options->loop, .query.data = attempt, .port = primary->port, .cb = cb, .data = data};
    COPY(attempt->primary.group, options->group);
    COPY(attempt->primary.cluster, record->settings.cluster);
    COPY(attempt->primary.node, primary->name);
    COPY(attempt->host, primary->host);
    COPY(attempt->sslmode, options->sslmode);
    attempt->requires_binding = options->requires_binding;
    return attempt;
}

struct attempt *attempt_start_direct(const struct executor_options *options, const struct record *record,
                                     attempt_cb cb, void *data, struct path_outcome *ret_outcome)
{
    struct attempt *attempt = prepare(options, record, cb, data);
    const struct pg_target target = aim_at_primary(attempt);
    const char *obstacle = "this controller has no password of " PROBE_ROLE;
    attempt->is_direct = true;
    COPY(attempt->outcome.user, PROBE_ROLE);
    if (probe_role_find_passfile(options, record->settings.cluster, attempt->login.passfile,
                                 sizeof attempt->login.passfile)) {
        int code = pg_session_open(options->loop, &target, TIMEOUT_MS, on_login, attempt, &attempt->session);
        if (code == ERR_OK) {
            return attempt;
        }
        obstacle = error_text(code);
    }
    *ret_outcome = (struct path_outcome){.state = PATH_UNTESTABLE};
    COPY(ret_outcome->detail, obstacle);
    free(attempt);
    return NULL;
}

struct attempt *attempt_start(const struct executor_options *options, const struct record *record,
                              const struct frontend_spec *frontend, bool may_use_probe_role, attempt_cb cb,
                              void *data, struct path_outcome *ret_outcome)
{
    struct attempt *attempt = prepare(options, record, cb, data);
    const struct pg_target target =
        frontend_login_choose(options, &record->settings, frontend, may_use_probe_role, &attempt->login);
    COPY(attempt->outcome.user, attempt->login.user);
    int code = pg_session_open(options->loop, &target, TIMEOUT_MS, on_login, attempt, &attempt->session);
    if (code == ERR_OK) {
        return attempt;
    }
    *ret_outcome = (struct path_outcome){.state = PATH_UNTESTABLE};
    COPY(ret_outcome->detail, code == ERR_INVALID
                                  ? "its dsn is invalid or contains a password, which belongs in the passfile"
                                  : error_text(code));
    free(attempt);
    return NULL;
}

void attempt_keep_session(struct attempt *attempt, struct pg_session **ret_session)
{
    attempt->keeper = ret_session;
}

static void on_repeated(struct pg_query *query, const struct error *err)
{
    struct attempt *attempt = query->data;
    if (err == NULL) {
        judge_answer(&attempt->primary, query->result, &attempt->outcome);
    }
    finish(attempt, attempt->outcome.state == PATH_WORKING ? &attempt->outcome : NULL);
}

struct attempt *attempt_repeat(const struct executor_options *options, const struct record *record,
                               struct pg_session **session, attempt_cb cb, void *data)
{
    struct attempt *attempt = prepare(options, record, cb, data);
    attempt->session = *session;
    attempt->keeper = session;
    *session = NULL;
    if (pg_session_query(attempt->session, &attempt->query, question, TIMEOUT_MS, on_repeated) == ERR_OK) {
        return attempt;
    }
    pg_session_close(attempt->session);
    free(attempt);
    return NULL;
}

void attempt_cancel(struct attempt *attempt)
{
    attempt->cb = NULL;
    pg_session_close(attempt->session); /* Its pending callback frees the attempt. */
}
