#include "base/pg_session.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/pg_audit.h"
#include "base/pg_spares.h"
#include "base/resolve.h"
#include "base/text.h"

/* STARTING ──► RESOLVING ──► CONNECTING ──► READY ◄──► BUSY      a statement is on the wire
 *     └────────────┴─────────────┴────────────┴──────────┴──► ENDED       waits for its owner's close
 *                                                               └──► CLOSING ──► freed with its last handle
 *
 * libpq runs in callbacks of the loop only, so its owner is never called back from inside his own call. Three
 * things it does not do by itself:
 *   - its own look-up of names blocks; it gets addresses, one at a time;
 *   - it has no SQLSTATE for a login that failed; the text of a verbose message has it, in every language;
 *   - with "prefer" it tries again without TLS when TLS or the login over TLS failed; we end it there. */
enum state { STARTING, RESOLVING, CONNECTING, READY, BUSY, ENDED, CLOSING };

enum {
    /* The kernel repeats an unanswered SYN after 1, 3 and 7 s. A new one finds a network that is back sooner,
     * and the host's other address. */
    DIAL_PATIENCE_MS = 500,
    LOGIN_ROUND_TRIPS = 8, /* TCP, TLS and SCRAM, and one to spare. */
};

/* On the heap by itself: libpq changes sockets, and libuv lets go of a handle only later. */
struct pg_poll {
    uv_poll_t handle;
    int fd;
    int events;
};

struct pg_session {
    uv_loop_t *loop;
    enum state state;
    PQconninfoOption *options; /* The target; libpq's defaults are NULL. */
    struct pg_spares spares;
    struct resolve resolve;
    struct addresses addresses;
    unsigned address; /* The one in use. */
    PGconn *conn;
    struct pg_poll *poll;
    uv_timer_t timer;
    unsigned open_handles; /* uv handles whose close callback is outstanding. */
    uint64_t deadline;     /* uv_now() of what is under way; UINT64_MAX: none. */
    uint64_t nearby_ms;    /* The login's limit, while it may still be extended for the distance; else 0. */
    bool overdue;
    bool reached;             /* The socket was connected: libpq must not begin again. */
    bool heard;               /* Then something came. */
    bool hung_up;             /* Then the end of file. */
    int socket_error;         /* errno; 0: none. */
    struct error reason;      /* What the server said before it closed. code 0: nothing. */
    struct pg_query *queries; /* The first is on the wire when BUSY. */
    bool is_switching;        /* Or still the statement of @audit that precedes it, within the same deadline. */
    struct pg_audit audit;
    pg_session_cb on_open; /* NULL: was called. */
    void *on_open_data;
    pg_session_cb on_end;
    void *on_end_data;
};

static void on_poll(uv_poll_t *handle, int status, int events);
static void on_timer(uv_timer_t *timer);

/* --- Ends */

static void finish_query(struct pg_session *session, const struct error *err)
{
    struct pg_query *query = session->queries;
    PGresult *result = query->result;
    session->queries = query->next;
    free(query->sql);
    query->cb(query, err); /* May free the query. */
    PQclear(result);
}

static void finish_open(struct pg_session *session, const struct error *err)
{
    pg_session_cb on_open = session->on_open;
    session->on_open = NULL;
    on_open(session, session->on_open_data, err);
}

static void release_if_closed(struct pg_session *session)
{
    if (session->state != CLOSING || session->open_handles > 0) {
        return;
    }
    struct error err;
    (void)error_set(&err, ERR_CANCELED, "session closed");
    if (session->on_open != NULL) {
        finish_open(session, &err);
    }
    while (session->queries != NULL) {
        finish_query(session, &err);
    }
    PQconninfoFree(session->options);
    free(session);
}

static void on_poll_close(uv_handle_t *handle)
{
    struct pg_session *session = handle->data;
    free(handle); /* The first member of struct pg_poll. */
    session->open_handles--;
    release_if_closed(session);
}

static void on_timer_close(uv_handle_t *handle)
{
    struct pg_session *session = handle->data;
    session->open_handles--;
    release_if_closed(session);
}

static void drop_poll(struct pg_session *session)
{
    if (session->poll != NULL) {
        uv_close((uv_handle_t *)&session->poll->handle, on_poll_close);
        session->poll = NULL;
    }
}

static void disconnect(struct pg_session *session)
{
    drop_poll(session);
    PQfinish(session->conn); /* The socket does not block: a full buffer drops the farewell. */
    session->conn = NULL;
    (void)uv_timer_stop(&session->timer);
    resolve_cancel(&session->resolve);
}

static void finish_failed_open(struct pg_session *session, const struct error *reason)
{
    struct error err = *reason;
    const char *host = pg_target_option(session->options, "host");
    const char *port = pg_target_option(session->options, "port");
    (void)error_wrap(&err, "connecting to %s:%s", host != NULL ? host : "", port != NULL ? port : "");
    finish_open(session, &err);
}

/* The one way out for a session that its owner has not closed. Any callback may close it: it lives on until
 * its handles are closed, and the rest is called back then. */
static void end(struct pg_session *session, const struct error *err)
{
    bool was_open = session->state >= READY;
    bool was_busy = session->state == BUSY;
    disconnect(session);
    session->state = ENDED;
    if (!was_open) {
        finish_failed_open(session, err);
        return;
    }
    if (was_busy) {
        finish_query(session, err);
    }
    struct error unsent;
    (void)error_set(&unsent, ERR_CANCELED, "not sent: %s", err->message);
    while (session->state == ENDED && session->queries != NULL) {
        finish_query(session, &unsent);
    }
    if (session->state == ENDED && session->on_end != NULL) {
        session->on_end(session, session->on_end_data, err);
    }
}

/* --- Errors */

/* Why the connection is broken, or could not be made: the server's own words, the kernel's, or libpq's. */
static void explain(const struct pg_session *session, struct error *ret_err)
{
    const char *message = PQerrorMessage(session->conn);
    int code = session->socket_error;
    if (session->reason.code != 0) {
        *ret_err = session->reason;
    } else if (session->state == CONNECTING && pg_target_refusal(message, ret_err)) {
        return;
    } else if (session->hung_up || code == ECONNRESET || code == EPIPE) {
        (void)error_set(ret_err, ERR_CLOSED, "connection closed by the server");
    } else if (code != 0) {
        (void)error_set(ret_err, code == ECONNREFUSED ? ERR_NOT_LISTENING : ERR_UNREACHABLE, "%s",
                        uv_strerror(uv_translate_sys_error(code)));
    } else {
        const char *text = strstr(message, " failed: "); /* After "connection to server at …". */
        code = session->state != CONNECTING ? ERR_CLOSED : session->reached ? ERR_REJECTED : ERR_UNREACHABLE;
        pg_error_set(ret_err, code, "", text != NULL ? text + strlen(" failed: ") : message);
    }
}

static void end_with(struct pg_session *session, int code, const char *text)
{
    struct error err;
    (void)error_set(&err, code, "%s", text);
    end(session, &err);
}

static void end_broken(struct pg_session *session)
{
    struct error err;
    explain(session, &err);
    end(session, &err);
}

/* Also called for what the server says to an idle session. */
static void on_notice(void *data, const PGresult *result)
{
    struct pg_session *session = data;
    const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);
    const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    const char *text = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    if (severity == NULL || sqlstate == NULL || text == NULL || session->state < READY) {
        return;
    }
    /* Operator intervention, as a warning when another backend crashed. */
    if (strcmp(severity, "FATAL") == 0 || strcmp(severity, "PANIC") == 0 ||
        strncmp(sqlstate, "57P", 3) == 0) {
        pg_error_set(&session->reason, ERR_CLOSED, sqlstate, text);
    } else if (session->state == BUSY && strcmp(severity, "WARNING") == 0) {
        (void)snprintf(session->queries->warning, sizeof session->queries->warning, "%s: %s", sqlstate, text);
    }
}

/* --- Waiting */

static void wait_for(struct pg_session *session, int events)
{
    int fd = PQsocket(session->conn);
    if (session->poll != NULL && session->poll->fd != fd) {
        drop_poll(session);
    }
    if (session->poll == NULL) {
        struct pg_poll *poll = calloc(1, sizeof *poll);
        if (poll == NULL || uv_poll_init(session->loop, &poll->handle, fd) != 0) {
            free(poll);
            end_with(session, ERR_NOMEM, error_text(ERR_NOMEM));
            return;
        }
        poll->fd = fd;
        poll->handle.data = session;
        session->poll = poll;
        session->open_handles++;
    }
    if (session->poll->events != events) {
        session->poll->events = events;
        (void)uv_poll_start(&session->poll->handle, events, on_poll);
    }
}

/* @patience_ms: when to look again before the deadline. */
static void wait_until_deadline(struct pg_session *session, uint64_t patience_ms)
{
    uint64_t now = uv_now(session->loop);
    uint64_t left_ms = session->deadline > now ? session->deadline - now : 0;
    (void)uv_timer_start(&session->timer, on_timer, left_ms < patience_ms ? left_ms : patience_ms, 0);
}

static void set_deadline(struct pg_session *session, uint64_t deadline_ms)
{
    session->deadline = deadline_ms > 0 ? uv_now(session->loop) + deadline_ms : UINT64_MAX;
    session->overdue = false;
}

/* --- Connecting */

static void on_address_failed(struct pg_session *session);

static void dial(struct pg_session *session)
{
    const struct addresses *addresses = &session->addresses;
    drop_poll(session);
    PQfinish(session->conn);
    session->conn =
        pg_target_dial(session->options, addresses->n > 0 ? addresses->list[session->address] : NULL);
    session->state = CONNECTING;
    session->reached = session->heard = session->hung_up = false;
    session->socket_error = 0;
    if (PQstatus(session->conn) == CONNECTION_BAD) {
        on_address_failed(session);
        return;
    }
    (void)PQsetNoticeReceiver(session->conn, on_notice, session);
    wait_until_deadline(session, DIAL_PATIENCE_MS);
    wait_for(session, UV_WRITABLE); /* libpq: as if the last poll had said WRITING. */
}

static void on_address_failed(struct pg_session *session)
{
    struct error err;
    explain(session, &err);
    if (pg_spares_conclude(&session->spares, session->options, session->conn, &err)) {
        dial(session);
    } else if (err.code != ERR_REJECTED && session->address + 1 < session->addresses.n) {
        session->address++;
        dial(session);
    } else {
        end(session, &err);
    }
}

static void on_connected(struct pg_session *session)
{
    if (PQsetnonblocking(session->conn, 1) != 0) {
        end_broken(session);
        return;
    }
    (void)pg_spares_conclude(&session->spares, session->options, session->conn, NULL);
    if (session->addresses.n > 1) {
        resolve_prefer(&session->resolve, session->addresses.list[session->address]);
    }
    (void)uv_timer_stop(&session->timer);
    session->state = READY;
    wait_for(session, UV_READABLE); /* The end of an idle session is noticed, too. */
    if (session->state == READY) {
        finish_open(session, NULL);
    }
}

static void advance_login(struct pg_session *session, int events)
{
    if (!session->reached && session->socket_error != 0) {
        on_address_failed(session);
        return;
    }
    if (session->reached && (events & UV_READABLE)) {
        char bytes[2];
        ssize_t n = recv(session->poll->fd, bytes, sizeof bytes, MSG_PEEK | MSG_DONTWAIT);
        /* A postmaster that cannot fork says so in protocol 2, without a length. libpq drops that text before TLS. */
        if (!session->heard && n == sizeof bytes && bytes[0] == 'E' && bytes[1] != '\0') {
            struct error err;
            pg_error_set(&err, ERR_REJECTED, "53000",
                         "the server could not fork a process for the connection");
            end(session, &err);
            return;
        }
        session->heard |= n > 0;
        session->hung_up = n == 0;
    }
    /* Let go before libpq runs: it may close this socket and open another. */
    (void)uv_poll_stop(&session->poll->handle);
    session->poll->events = 0;
    PostgresPollingStatusType next = PQconnectPoll(session->conn);
    bool dialling = PQstatus(session->conn) == CONNECTION_STARTED;
    if (next == PGRES_POLLING_OK) {
        on_connected(session);
    } else if (next == PGRES_POLLING_FAILED || (session->reached && dialling)) { /* Again, but without TLS. */
        on_address_failed(session);
    } else {
        session->reached = !dialling;
        wait_for(session, next == PGRES_POLLING_READING ? UV_READABLE : UV_WRITABLE);
    }
}

static void on_resolved(struct resolve *resolve, const struct addresses *addresses, const struct error *err)
{
    struct pg_session *session = resolve->data;
    if (err != NULL) {
        end(session, err);
    } else {
        session->addresses = *addresses;
        dial(session);
    }
}

static void start(struct pg_session *session)
{
    const char *host = pg_target_option(session->options, "host");
    pg_spares_begin(session->options);
    if (host == NULL || host[0] == '/' || pg_target_option(session->options, "hostaddr") != NULL) {
        dial(session);
    } else if (resolve_is_address(host, &session->addresses)) {
        dial(session);
    } else {
        int code = resolve_start(&session->resolve, session->loop, host, on_resolved);
        if (code != 0) {
            end_with(session, code, "no such host name");
            return;
        }
        session->state = RESOLVING;
        wait_until_deadline(session, UINT64_MAX);
    }
}

/* --- Statements */

static void send_text(struct pg_session *session, const char *sql)
{
    if (PQsendQuery(session->conn, sql) == 0) {
        end_broken(session);
        return;
    }
    wait_for(session, PQflush(session->conn) > 0 ? UV_READABLE | UV_WRITABLE : UV_READABLE);
}

static void send_query(struct pg_session *session)
{
    const struct pg_query *query = session->queries;
    const char *before = pg_audit_switch_sql(&session->audit, session->conn, query->is_probe, uv_now(session->loop));
    session->state = BUSY;
    session->is_switching = before != NULL;
    set_deadline(session, query->deadline_ms);
    wait_until_deadline(session, UINT64_MAX);
    send_text(session, before != NULL ? before : query->sql);
}

static void on_switched(struct pg_session *session)
{
    struct pg_query *query = session->queries;
    pg_audit_note_switch(&session->audit, query->result, query->is_probe, uv_now(session->loop));
    PQclear(query->result);
    query->result = NULL;
    session->is_switching = false;
    send_text(session, query->sql);
}

static bool is_error(const PGresult *result)
{
    ExecStatusType status = result != NULL ? PQresultStatus(result) : PGRES_EMPTY_QUERY;
    return status == PGRES_FATAL_ERROR || status == PGRES_BAD_RESPONSE;
}

/* Of several results the last counts, or the first error. */
static void keep_result(struct pg_session *session, PGresult *result)
{
    struct pg_query *query = session->queries;
    if (is_error(result)) {
        on_notice(session, result);
    }
    bool is_other = query->result != NULL && query->n_others > 0 && !session->is_switching;
    if (is_error(query->result) || (is_other && is_error(result))) {
        PQclear(result);
    } else if (is_other) {
        *query->others++ = result;
        query->n_others--;
    } else {
        PQclear(query->result);
        query->result = result;
    }
}

static void on_answered(struct pg_session *session)
{
    const PGresult *result = session->queries->result;
    struct error err;
    (void)uv_timer_stop(&session->timer);
    session->state = READY;
    if (is_error(result)) {
        const char *sqlstate = PQresultErrorField(result, PG_DIAG_SQLSTATE);
        const char *text = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
        pg_error_set(&err, ERR_REJECTED, sqlstate != NULL ? sqlstate : "",
                     text != NULL ? text : PQresultErrorMessage(result));
    }
    finish_query(session, is_error(result) ? &err : NULL);
    if (session->state == READY && session->queries != NULL) {
        (void)uv_timer_start(&session->timer, on_timer, 0, 0);
    }
}

/* Once the query has taken what it wants, sends hot standby feedback without an xmin, and discards the WAL that is on its way.
 * False: more is to come. */
static bool end_streaming(PGconn *conn, struct pg_query *query, ExecStatusType status)
{
    static const char feedback[25] = "h";
    char *data;
    int length;
    while (query->take_copy != NULL && (length = PQgetCopyData(conn, &data, true)) >= 0) {
        if (length == 0) {
            return false;
        }
        query->take_copy = query->take_copy(query, (unsigned char *)data, (size_t)length) ? query->take_copy : NULL;
        PQfreemem(data);
    }
    if (status == PGRES_COPY_BOTH &&
        (PQputCopyData(conn, feedback, sizeof feedback) != 1 || PQputCopyEnd(conn, NULL) != 1)) {
        return false;
    }
    while ((length = PQgetCopyData(conn, &data, true)) > 0) {
        PQfreemem(data);
    }
    return length == -1;
}

static void advance_queries(struct pg_session *session, int events)
{
    bool broken = (events & UV_READABLE) && PQconsumeInput(session->conn) == 0;
    bool answered = false;
    /* Also when broken: the server's last words may have come before the end. */
    while (!answered && (broken || !PQisBusy(session->conn))) {
        PGresult *result = PQgetResult(session->conn);
        ExecStatusType status = PQresultStatus(result);
        answered = result == NULL;
        if (result != NULL) {
            keep_result(session, result);
        }
        if ((status == PGRES_COPY_BOTH || status == PGRES_COPY_OUT) &&
            starts_with(session->queries->sql, "START_REPLICATION ") && !broken) {
            if (!end_streaming(session->conn, session->queries, status)) {
                break;
            }
        } else if (status == PGRES_COPY_IN || status == PGRES_COPY_OUT || status == PGRES_COPY_BOTH) {
            end_with(session, ERR_INVALID, "the statement starts a COPY");
            return;
        }
    }
    if (broken || session->reason.code != 0 || PQstatus(session->conn) == CONNECTION_BAD) {
        end_broken(session);
    } else if (answered && session->is_switching) {
        on_switched(session);
    } else if (answered && session->state == BUSY) {
        on_answered(session);
    } else {
        /* While we send, the server may itself be blocked on sending to us. */
        wait_for(session, PQflush(session->conn) > 0 ? UV_READABLE | UV_WRITABLE : UV_READABLE);
    }
}

/* --- The loop calls */

static void on_poll(uv_poll_t *handle, int status, int events)
{
    struct pg_session *session = handle->data;
    if (status != 0) { /* libuv says no more than that the socket is in error, and has stopped the handle. */
        socklen_t size = sizeof session->socket_error;
        (void)getsockopt(session->poll->fd, SOL_SOCKET, SO_ERROR, &session->socket_error, &size);
        session->poll->events = 0;
        events = UV_READABLE | UV_WRITABLE;
    }
    if (session->state == CONNECTING) {
        advance_login(session, events);
    } else {
        advance_queries(session, events);
    }
}

/* Once, when a login has used up its time, and the round trips alone have taken half of that. */
static void allow_for_distance(struct pg_session *session)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    if (session->state != CONNECTING || !session->heard || session->nearby_ms == 0 ||
        uv_now(session->loop) < session->deadline ||
        getsockopt(PQsocket(session->conn), IPPROTO_TCP, TCP_INFO, &info, &size) != 0) {
        return;
    }
    const uint64_t travel_ms = (uint64_t)LOGIN_ROUND_TRIPS * info.tcpi_rtt / 1000;
    session->deadline += travel_ms >= session->nearby_ms / 2 ? travel_ms : 0;
    session->nearby_ms = 0;
}

static void on_timer(uv_timer_t *timer)
{
    struct pg_session *session = timer->data;
    allow_for_distance(session);
    if (session->state == STARTING) {
        start(session);
    } else if (session->state == READY) {
        send_query(session);
    } else if (uv_now(session->loop) >= session->deadline) {
        if (session->overdue) {
            end_with(session, ERR_TIMEOUT, "no answer in time");
            return;
        }
        /* Perhaps this loop was late and not the server: what has arrived is read first. */
        session->overdue = true;
        (void)uv_timer_start(timer, on_timer, 1, 0);
    } else if (session->state == CONNECTING && !session->reached) {
        session->address = session->address + 1 < session->addresses.n ? session->address + 1 : 0;
        dial(session);
    } else {
        wait_until_deadline(session, UINT64_MAX);
    }
}

/* --- For the owner */

int pg_session_open(uv_loop_t *loop, const struct pg_target *target, uint64_t deadline_ms,
                    pg_session_cb on_open, void *data, struct pg_session **ret_session)
{
    PQconninfoOption *options;
    int code = pg_target_parse(target, &options);
    if (code != 0) {
        return code;
    }
    struct pg_session *session = calloc(1, sizeof *session);
    if (session == NULL) {
        PQconninfoFree(options);
        return ERR_NOMEM;
    }
    session->loop = loop;
    session->options = options;
    session->on_open = on_open;
    session->on_open_data = data;
    session->resolve.data = session;
    session->timer.data = session;
    session->open_handles = 1;
    (void)uv_timer_init(loop, &session->timer);
    (void)uv_timer_start(&session->timer, on_timer, 0, 0);
    set_deadline(session, deadline_ms);
    session->nearby_ms = target->allows_for_distance ? deadline_ms : 0;
    *ret_session = session;
    return 0;
}

void pg_session_on_end(struct pg_session *session, pg_session_cb on_end, void *data)
{
    session->on_end = on_end;
    session->on_end_data = data;
}

int pg_session_query(struct pg_session *session, struct pg_query *query, const char *sql,
                     uint64_t deadline_ms, pg_query_cb cb)
{
    if (session->state != READY && session->state != BUSY) {
        return ERR_CLOSED;
    }
    char *copy = strdup(sql);
    if (copy == NULL) {
        return ERR_NOMEM;
    }
    *query = (struct pg_query){
        .data = query->data, .is_probe = query->is_probe, .sql = copy, .deadline_ms = deadline_ms, .cb = cb};
    struct pg_query **last = &session->queries;
    while (*last != NULL) {
        last = &(*last)->next;
    }
    *last = query;
    if (session->state == READY) {
        (void)uv_timer_start(&session->timer, on_timer, 0, 0);
    }
    return 0;
}

void pg_query_keep_others(struct pg_query *query, PGresult **ret_results, unsigned n)
{
    query->others = ret_results;
    query->n_others = n;
}

void pg_query_take_copy(struct pg_query *query,
                        bool (*take)(struct pg_query *query, const unsigned char *message, size_t length))
{
    query->take_copy = take;
}

void pg_session_close(struct pg_session *session)
{
    assert(session->state != CLOSING);
    disconnect(session);
    session->state = CLOSING;
    uv_close((uv_handle_t *)&session->timer, on_timer_close);
}

int pg_session_backend_pid(const struct pg_session *session)
{
    return PQbackendPID(session->conn);
}

int pg_session_socket(const struct pg_session *session)
{
    return PQsocket(session->conn);
}

int pg_session_server_version(const struct pg_session *session)
{
    return PQserverVersion(session->conn);
}

const SSL *pg_session_tls(const struct pg_session *session)
{
    return PQsslStruct(session->conn, "OpenSSL");
}

const char *pg_session_address(const struct pg_session *session)
{
    const char *address = PQhostaddr(session->conn);
    return address != NULL ? address : "";
}

const char *pg_session_password(const struct pg_session *session)
{
    return session->spares.last;
}

bool pg_session_reached(const struct pg_session *session)
{
    return session->reached;
}

bool pg_session_heard(const struct pg_session *session)
{
    return session->heard;
}
