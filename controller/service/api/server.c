/* HTTP/1.1 over TLS, by libwebsockets on the daemon's own loop.
 *
 *     accept ─► TLS ─► request ─► body ─► api_handle() ─► answer ─► next request or close
 *
 * Each connection works on one call at a time. A peer that is silent, slow or talks nonsense runs into a
 * timeout or a limit and loses its connection; a peer that leaves while its call is being worked on is not
 * waited for. The event stream is an answer without a length, which keeps its connection to the end.
 *
 * The library's timeouts start anew with each piece, so every connection also waits in a lobby (base/lobby.h), with
 * one deadline. A stranger stays there until it is closed. A peer with a role leaves while its call is being worked on.
 *
 * A certificate is asked for and may be missing; one that our CA has not signed ends the handshake. */
#define _GNU_SOURCE /* accept4, asprintf */
#include <errno.h>
#include <libwebsockets.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/address.h"
#include "base/clock.h"
#include "base/lobby.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/revoked.h"
#include "base/tls.h"
#include "base/validity.h"
#include "controller/service/api/internal.h"
#include "controller/service/api/subscriber.h"

enum {
    BODY_MAX = 256 * 1024, /* A specification of 16 nodes has 4 KiB. */
    READ_SIZE = 20 * 1024, /* A whole TLS record: with libuv, the library may forget the rest of one. */
    /* Of each lobby: many balancers, and still far from the limit of open files. */
    WAITING_MAX = 256,
    WORKING_MAX = 64,    /* Room for the calls that are being worked on, even if all else is full. */
    STRANGER_MS = 20000, /* For all of a connection without a role. */
    STRANGER_REUSE_MS =
        5000,         /* After that, an answer is its last, so that the deadline cuts no call short. */
    KNOWN_MS = 30000, /* With a role: for a body, or for taking an answer and sending the next headers. */
    HEADERS_MAX = 16 * 1024,
    DISCARD_MAX = 16 << 20, /* Of the body of a refused request. */
    TIMEOUT_S = 5,      /* For a handshake, the headers, each piece of a body, and for taking an answer. */
    KEEPALIVE_S = 10,   /* Between two calls. */
    CLOSING_ROUNDS = 3, /* See on_closing_round(). */
};

struct server {
    struct api *api;
    struct lws_context *context;
    struct lws_vhost *vhost;
    SSL_CTX *tls; /* Of the vhost. */
    int listen_fd;
    struct lobby strangers, known;
    uv_poll_t acceptable;
    int subscribers_fd; /* An epoll set. */
    uv_poll_t departures;
    uv_timer_t tick;
    uv_idle_t closing;
    unsigned rounds;
    void (*closed)(void *data);
    void *data;
};

/* A socket, from its acceptance until the library has closed it. */
struct caller {
    struct server *server;
    struct lws *wsi;
    struct guest guest;
    bool is_known; /* It has shown a certificate with a role. */
};

/* One call on a connection. It lives until both have let go: the connection, and whoever answers. */
struct visit {
    struct lws *wsi; /* NULL: the peer has left. */
    struct api *api;
    struct api_call call;
    char *body;
    size_t expected; /* Bytes of the body. */
    bool is_begun, is_answered, is_headless;
    bool is_last;        /* The connection closes after its answer. */
    bool has_no_length;  /* A POST that does not say how long its body is: it has none. */
    bool wants_continue; /* The client waits for "100 Continue" before it sends the body. */
    /* Refused by its headers. The body is still read and discarded: closing a socket with unread data resets the
     * connection, and the client may lose the answer. */
    bool is_refused, is_discarding, is_sent;
    size_t discarded;
    char *answer; /* LWS_PRE bytes of room, then the whole response. */
    size_t length;
    struct subscriber subscriber; /* Takes over if the call is a subscription. */
};

/* What libwebsockets keeps for us with each connection. */
struct connection {
    struct visit *visit;
};

/* --- Certificates */

static int load_files(SSL_CTX *tls, const char *ca, const char *certificate, const char *key,
                      struct error *err)
{
    X509_STORE *store = X509_STORE_new();
    if (store == NULL || X509_STORE_load_file(store, ca) != 1) {
        X509_STORE_free(store);
        return tls_refuse_file(err, ca);
    }
    /* The CA may be an intermediate of a company's, without its root. */
    (void)X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_cert_store(tls, store); /* Takes it over. */
    SSL_CTX_set_client_CA_list(tls, SSL_load_client_CA_file(ca));
    if (SSL_CTX_use_certificate_chain_file(tls, certificate) != 1) {
        return tls_refuse_file(err, certificate);
    }
    if (SSL_CTX_use_PrivateKey_file(tls, key, SSL_FILETYPE_PEM) != 1 || SSL_CTX_check_private_key(tls) != 1) {
        return tls_refuse_file(err, key);
    }
    return ERR_OK;
}

int server_reload(struct server *server, const char *ca, const char *certificate, const char *key,
                  struct error *err)
{
    /* What is wrong shows on a copy, so that the running one stays whole. */
    SSL_CTX *trial = SSL_CTX_new(TLS_server_method());
    int rv = trial == NULL ? error_set(err, ERR_NOMEM, "%s", error_text(ERR_NOMEM))
                           : load_files(trial, ca, certificate, key, err);
    SSL_CTX_free(trial);
    return rv == ERR_OK ? load_files(server->tls, ca, certificate, key, err) : rv;
}

static void set_up_tls(struct server *server, SSL_CTX *tls)
{
    static const unsigned char session_id[] = "pgregent";
    server->tls = tls;
    (void)SSL_CTX_set_min_proto_version(tls, TLS1_2_VERSION);
    (void)SSL_CTX_set_session_id_context(tls, session_id, sizeof session_id);
    SSL_CTX_set_verify(tls, SSL_VERIFY_PEER, validity_verify);
}

/* The certificate has been verified in the handshake; its subject says who this is. */
static void identify(struct lws *wsi, struct api_call *call)
{
    struct tls_identity identity;
    X509 *certificate = SSL_get1_peer_certificate(lws_get_ssl(wsi));
    if (certificate != NULL) {
        tls_identity_read(certificate, &identity);
        (void)snprintf(call->role, sizeof call->role, "%s",
                       identity.role == TLS_ROLE_NONE ? "" : tls_role_names[identity.role]);
        (void)snprintf(call->caller, sizeof call->caller, "%.*s", OPERATOR_SIZE - 1, identity.name);
        X509_free(certificate);
    }
}

/* --- Waiting */

/* NULL for a stream that the library has made itself, after an upgrade to HTTP/2. */
static struct caller *find_caller(struct lws *wsi)
{
    struct caller *caller = lws_get_opaque_user_data(wsi);
    return caller != NULL && caller->wsi == wsi ? caller : NULL;
}

/* With a reset, or the library and then the kernel would wait for the peer to take what they have buffered. */
static void dismiss(void *data)
{
    const struct caller *caller = data;
    const int fd = lws_get_socket_fd(caller->wsi);
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger));
    (void)shutdown(fd, SHUT_RDWR);
}

/* Starts a deadline. That of a stranger runs on. */
static void await_peer(struct caller *caller)
{
    if (caller->is_known) {
        lobby_enter(&caller->server->known, &caller->guest, lws_get_socket_fd(caller->wsi), caller);
    }
}

static void forget_caller(struct caller *caller)
{
    if (caller != NULL) {
        lobby_leave(&caller->guest);
        lws_set_opaque_user_data(caller->wsi, NULL);
        free(caller);
    }
}

/* --- Calls */

static void visit_free(struct visit *visit)
{
    free(visit->answer);
    free(visit->body);
    free(visit);
}

/* The connection lets go of its call. */
static void leave(struct connection *connection)
{
    struct visit *visit = connection == NULL ? NULL : connection->visit;
    if (visit == NULL) {
        return;
    }
    connection->visit = NULL;
    visit->wsi = NULL;
    subscriber_release(&visit->subscriber);
    if (visit->is_answered || !visit->is_begun) {
        visit_free(visit);
    }
}

static void compose(struct visit *visit, int status, const char *body)
{
    char stale[64] = "", allow[64] = "";
    if (status == 405) {
        (void)snprintf(allow, sizeof allow, "Allow: %s\r\n", api_allowed_methods(visit->call.path));
    }
    uint64_t leaderless_ms = api_leaderless_ms(visit->api);
    if (leaderless_ms > 0) {
        (void)snprintf(stale, sizeof stale, "Pgregent-Stale: %llu\r\n",
                       (unsigned long long)(leaderless_ms / 1000));
    }
    bool is_json = *body == '{' || *body == '[';
    int length =
        asprintf(&visit->answer,
                 "%*sHTTP/1.1 %d %s\r\nContent-Type: %s\r\nContent-Length: %zu\r\nCache-Control: no-store\r\n"
                 "%s%s%s\r\n%s",
                 LWS_PRE, "", status, status == 200 ? "OK" : "Refused",
                 is_json ? "application/json" : "text/plain; version=0.0.4; charset=utf-8", strlen(body),
                 stale, allow, visit->is_last ? "Connection: close\r\n" : "", visit->is_headless ? "" : body);
    if (length < 0) {
        visit->answer = NULL;
        return;
    }
    visit->length = (size_t)length - LWS_PRE;
}

static void on_answer(void *ctx, int status, const char *body)
{
    struct visit *visit = ctx;
    visit->is_answered = true;
    if (visit->wsi == NULL) {
        visit_free(visit);
        return;
    }
    if (visit->subscriber.subscription.api != NULL) {
        subscriber_start(&visit->subscriber);
        return;
    }
    struct caller *caller = find_caller(visit->wsi);
    visit->is_last = visit->has_no_length || visit->is_refused ||
                     (!caller->is_known && clock_now_ms() - caller->guest.entered_ms > STRANGER_REUSE_MS);
    await_peer(caller);
    compose(visit, status, body);
    lws_set_timeout(visit->wsi, PENDING_TIMEOUT_HTTP_CONTENT, TIMEOUT_S);
    (void)lws_callback_on_writable(visit->wsi);
}

static int begin(struct visit *visit)
{
    /* However long the answer takes: whoever works on it has a deadline. */
    struct caller *caller = find_caller(visit->wsi);
    lws_set_timeout(visit->wsi, NO_PENDING_TIMEOUT, 0);
    if (caller->is_known) {
        lobby_leave(&caller->guest);
    }
    visit->is_begun = true;
    visit->call.body = visit->body;
    api_handle(visit->api, &visit->call, on_answer, visit);
    return 0;
}

/* Answers a request that never reaches api_handle(). Returns false, for its caller to return. */
__attribute__((format(printf, 3, 4))) static bool refuse(struct visit *visit, int status, const char *format,
                                                         ...)
{
    char message[256];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(message, sizeof message, format, args);
    va_end(args);
    json_t *json = show_error(status == 403 ? ERR_REJECTED : ERR_INVALID, NULL, PROBLEM(.message = message));
    char *text = json_dumps(json, JSON_COMPACT);
    visit->is_refused = true;
    on_answer(visit, status, text == NULL ? "" : text);
    free(text);
    json_decref(json);
    return false;
}

/* Each argument comes decoded, as "name=value". An empty one ("a=1&&b=2") is not the end. */
static bool read_arguments(struct visit *visit)
{
    char *query = visit->call.query, argument[sizeof visit->call.query];
    size_t used = 0;
    for (int i = 0;; i++) {
        int length = lws_hdr_fragment_length(visit->wsi, WSI_TOKEN_HTTP_URI_ARGS, i);
        if (used + (size_t)length + 2 > sizeof argument) {
            return refuse(visit, 414, "the query string is too long: the limit is %zu bytes",
                          sizeof argument - 2);
        }
        if (lws_hdr_copy_fragment(visit->wsi, argument, sizeof argument, WSI_TOKEN_HTTP_URI_ARGS, i) < 0) {
            return true;
        }
        if (strlen(argument) != (size_t)length || strpbrk(argument, "\r\n") != NULL) {
            return refuse(visit, 400, "an argument must be a single line of text");
        }
        if (length == 0 || strcmp(argument, "/") == 0) { /* The library turns an empty last one into "/". */
            continue;
        }
        used +=
            (size_t)snprintf(query + used, sizeof argument - used, "%s%s", used == 0 ? "" : "\n", argument);
    }
}

/* Reads the headers that announce a body. */
static bool read_framing(struct visit *visit)
{
    char text[32] = "0";
    bool has_length = lws_hdr_total_length(visit->wsi, WSI_TOKEN_HTTP_CONTENT_LENGTH) > 0;
    if (lws_hdr_total_length(visit->wsi, WSI_TOKEN_HTTP_TRANSFER_ENCODING) > 0) {
        return refuse(visit, 411, "Transfer-Encoding is not supported: send the body with a Content-Length");
    }
    if (has_length && (lws_hdr_copy(visit->wsi, text, sizeof text, WSI_TOKEN_HTTP_CONTENT_LENGTH) <= 0 ||
                       text[strspn(text, "0123456789")] != '\0')) {
        return refuse(visit, 400, "Content-Length is not a number");
    }
    if (strtoull(text, NULL, 10) > BODY_MAX) {
        return refuse(visit, 413, "the request body is too large: the limit is %d kB", BODY_MAX / 1024);
    }
    visit->expected = strtoul(text, NULL, 10);
    visit->has_no_length = strcmp(visit->call.method, "POST") == 0 && !has_length;
    if (lws_hdr_total_length(visit->wsi, WSI_TOKEN_HTTP_EXPECT) > 0) {
        if (lws_hdr_copy(visit->wsi, text, sizeof text, WSI_TOKEN_HTTP_EXPECT) <= 0 ||
            strcasecmp(text, "100-continue") != 0) {
            return refuse(visit, 417, "only \"Expect: 100-continue\" is supported");
        }
        visit->wants_continue = visit->expected > 0;
    }
    return true;
}

/* A browser that holds a client certificate presents it for any site that posts a form here. */
static bool check_origin(struct visit *visit)
{
    char origin[HOST_SIZE + 16], own[sizeof origin] = "https://";
    if (strcmp(visit->call.method, "POST") != 0 || lws_hdr_total_length(visit->wsi, WSI_TOKEN_ORIGIN) == 0) {
        return true;
    }
    size_t used = strlen(own);
    return (lws_hdr_copy(visit->wsi, origin, sizeof origin, WSI_TOKEN_ORIGIN) > 0 &&
            lws_hdr_copy(visit->wsi, own + used, (int)(sizeof own - used), WSI_TOKEN_HOST) > 0 &&
            strcasecmp(origin, own) == 0) ||
           refuse(visit, 403, "a page of another site cannot make changes: use \"pgregent ui\"");
}

/* For each request, since a connection or a TLS session may be older than the revocation. */
static bool check_revocation(struct visit *visit)
{
    struct error why;
    return revoked_check(SSL_get0_peer_certificate(lws_get_ssl(visit->wsi)), &why) == ERR_OK ||
           refuse(visit, 403, "%s", why.message);
}

static bool read_last_event_id(struct visit *visit)
{
    static const char name[] = "last-event-id:";
    char *id = visit->call.last_event_id;
    return lws_hdr_custom_length(visit->wsi, name, (int)strlen(name)) <= 0 ||
           lws_hdr_custom_copy(visit->wsi, id, EVENT_ID_SIZE, name, (int)strlen(name)) >= 0 ||
           refuse(visit, 400, "Last-Event-ID is too long to be an event id");
}

/* false: the request has been refused. */
static bool read_request(struct visit *visit)
{
    static const char *const methods[] = {[LWSHUMETH_GET] = "GET",
                                          [LWSHUMETH_POST] = "POST",
                                          [LWSHUMETH_OPTIONS] = "OPTIONS",
                                          [LWSHUMETH_HEAD] = "HEAD"};
    char *path;
    int path_length = 0, method = lws_http_get_uri_and_method(visit->wsi, &path, &path_length);
    visit->is_headless = method == LWSHUMETH_HEAD;
    visit->is_discarding = lws_hdr_total_length(visit->wsi, WSI_TOKEN_HTTP_CONTENT_LENGTH) > 0 ||
                           lws_hdr_total_length(visit->wsi, WSI_TOKEN_HTTP_TRANSFER_ENCODING) > 0;
    if (method < 0 || strnlen(path, (size_t)path_length) != (size_t)path_length) {
        return refuse(visit, 400, "the request line is malformed");
    }
    /* The library takes %0A and %0D for the end of the line, and drops the remaining arguments and the version. */
    if (lws_hdr_total_length(visit->wsi, WSI_TOKEN_HTTP) == 0) {
        return refuse(visit, 400, "the path and each argument must be a single line of text");
    }
    if ((size_t)path_length >= sizeof visit->call.path) {
        return refuse(visit, 414, "the path is too long: the limit is %zu bytes",
                      sizeof visit->call.path - 1);
    }
    (void)snprintf(visit->call.path, sizeof visit->call.path, "%.*s", path_length, path);
    if ((size_t)method >= sizeof methods / sizeof methods[0] || methods[method] == NULL) {
        return refuse(visit, 405, "this method is not supported: use GET to read and POST to make a change");
    }
    (void)snprintf(visit->call.method, sizeof visit->call.method, "%s", methods[method]);
    return read_framing(visit) && check_revocation(visit) && check_origin(visit) &&
           read_last_event_id(visit) && read_arguments(visit);
}

static int on_request(struct server *server, struct lws *wsi, struct connection *connection)
{
    struct caller *caller = find_caller(wsi);
    /* A request that is pipelined behind a stream can never be answered. */
    if (caller == NULL || (connection->visit != NULL && connection->visit->subscriber.is_streaming)) {
        return -1;
    }
    struct visit *visit = calloc(1, sizeof *visit);
    if (visit == NULL) {
        return -1;
    }
    visit->wsi = wsi;
    visit->api = server->api;
    connection->visit = visit;
    if (!read_request(visit)) {
        return 0;
    }
    visit->body = malloc(visit->expected + 1);
    if (visit->body == NULL) {
        return -1;
    }
    identify(wsi, &visit->call);
    caller->is_known = *visit->call.role != '\0';
    await_peer(caller);
    subscriber_init(&visit->subscriber, wsi, server->subscribers_fd);
    visit->call.subscription =
        strcmp(visit->call.method, "GET") == 0 ? &visit->subscriber.subscription : NULL;
    if (visit->has_no_length || visit->wants_continue) { /* See on_writable(). */
        (void)lws_callback_on_writable(wsi);
    }
    return strcmp(visit->call.method, "POST") == 0 || visit->expected > 0 ? 0 : begin(visit);
}

static int on_body(struct visit *visit, const void *bytes, size_t length)
{
    if (visit != NULL && visit->is_refused) {
        visit->discarded += length;
        return visit->discarded > DISCARD_MAX ? -1 : 0;
    }
    if (visit == NULL || length > visit->expected - visit->call.length) {
        return -1;
    }
    if (length > 0) {
        (void)memcpy(visit->body + visit->call.length, bytes, length);
        visit->call.length += length;
    }
    return 0;
}

static int on_body_complete(struct visit *visit)
{
    if (visit == NULL || visit->is_sent || visit->subscriber.is_streaming) {
        return -1;
    }
    visit->wants_continue = visit->is_discarding = false;
    if (visit->is_refused) { /* The library has just cleared the timeout. */
        lws_set_timeout(visit->wsi, PENDING_TIMEOUT_HTTP_CONTENT, TIMEOUT_S);
        return 0;
    }
    return begin(visit);
}

static int send_continue(struct visit *visit)
{
    static const char line[] = "HTTP/1.1 100 Continue\r\n\r\n";
    unsigned char buffer[LWS_PRE + sizeof line];
    (void)memcpy(buffer + LWS_PRE, line, sizeof line);
    visit->wants_continue = false;
    return lws_write(visit->wsi, buffer + LWS_PRE, strlen(line), LWS_WRITE_HTTP) == (int)strlen(line) ? 0
                                                                                                      : -1;
}

static int on_writable(struct lws *wsi, struct connection *connection)
{
    struct visit *visit = connection->visit;
    if (visit != NULL && visit->subscriber.is_streaming) {
        return revoked_check(SSL_get0_peer_certificate(lws_get_ssl(wsi)), NULL) == ERR_OK
                   ? subscriber_send(&visit->subscriber)
                   : -1;
    }
    if (visit != NULL && !visit->is_refused && visit->wants_continue) {
        return send_continue(visit);
    }
    if (visit != NULL && !visit->is_refused && visit->has_no_length && !visit->is_begun) {
        /* The library expects a body, with a deadline that it has set only by now. Nor can the connection be
         * used for another call after this one. */
        return begin(visit);
    }
    if (visit == NULL || !visit->is_answered || visit->is_sent) {
        return 0; /* The library asks more often than it is told to. */
    }
    bool is_last = visit->is_last;
    bool is_sent =
        visit->answer != NULL && lws_write(wsi, (unsigned char *)visit->answer + LWS_PRE, visit->length,
                                           LWS_WRITE_HTTP_FINAL) == (int)visit->length;
    if (is_sent && visit->is_refused && visit->is_discarding) {
        visit->is_sent = true;
        return 0;
    }
    leave(connection);
    return is_sent && !is_last && lws_http_transaction_completed(wsi) == 0 ? 0 : -1;
}

static int on_event(struct lws *wsi, enum lws_callback_reasons reason, void *user, void *in, size_t length)
{
    struct server *server = lws_context_user(lws_get_context(wsi));
    struct connection *connection = user;
    switch ((int)reason) {
    case LWS_CALLBACK_OPENSSL_LOAD_EXTRA_SERVER_VERIFY_CERTS: set_up_tls(server, user); return 0;
    case LWS_CALLBACK_HTTP: return on_request(server, wsi, connection);
    case LWS_CALLBACK_HTTP_BODY: return on_body(connection->visit, in, length);
    case LWS_CALLBACK_HTTP_BODY_COMPLETION: return on_body_complete(connection->visit);
    case LWS_CALLBACK_HTTP_WRITEABLE: return on_writable(wsi, connection);
    case LWS_CALLBACK_HTTP_DROP_PROTOCOL:
    case LWS_CALLBACK_CLOSED_HTTP: leave(connection); return 0;
    case LWS_CALLBACK_WSI_DESTROY: forget_caller(find_caller(wsi)); return 0;
    default: return 0;
    }
}

/* --- Listening */

static void on_acceptable(uv_poll_t *poll, int status, int events)
{
    struct server *server = poll->data;
    int fd = status == 0 && (events & UV_READABLE) != 0
                 ? accept4(server->listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)
                 : -1;
    struct lws *wsi =
        fd < 0 ? NULL : lws_adopt_socket_vhost(server->vhost, fd); /* Closes it when it cannot. */
    if (wsi != NULL) {
        struct caller *caller = allocate(sizeof *caller);
        *caller = (struct caller){.server = server, .wsi = wsi};
        /* The kernel would keep an answer that is not taken long after the library has closed the socket. */
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){STRANGER_MS}, sizeof(int));
        lws_set_opaque_user_data(wsi, caller);
        lobby_enter(&server->strangers, &caller->guest, fd, caller);
    }
}

static int open_listener(const char *address, int *ret_fd, struct error *err)
{
    char host[HOST_SIZE], service[8];
    uint16_t port;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found;
    if (!address_parse(address, host, sizeof host, &port)) {
        return error_set(err, ERR_INVALID, "expected host:port or [address]:port, not \"%s\"", address);
    }
    (void)snprintf(service, sizeof service, "%u", port);
    int rv = getaddrinfo(host, service, &hints, &found);
    if (rv != 0) {
        return error_set(err, ERR_INVALID, "%s: %s", address, gai_strerror(rv));
    }
    int one = 1, fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    bool is_open = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) == 0 &&
                   bind(fd, found->ai_addr, found->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0;
    int reason = errno;
    freeaddrinfo(found);
    if (!is_open) {
        if (fd >= 0) {
            (void)close(fd);
        }
        return error_set(err, ERR_IO, "%s: %s", address, strerror(reason));
    }
    *ret_fd = fd;
    return ERR_OK;
}

/* --- Life */

static void on_tick(uv_timer_t *timer)
{
    struct server *server = timer->data;
    lobby_expire(&server->strangers, STRANGER_MS);
    lobby_expire(&server->known, KNOWN_MS);
    stream_tick(server->api);
}

static void on_departures(uv_poll_t *poll, int status, int events)
{
    const struct server *server = poll->data;
    (void)status;
    (void)events;
    subscribers_drop_departed(server->subscribers_fd);
}

static void on_library_log(int level, const char *line)
{
    (void)level;
    log_debug("api.library", "message=\"%.*s\"", (int)strcspn(line, "\n"), line);
}

static int create_context(struct server *server, uv_loop_t *loop, struct error *err)
{
    static const struct lws_protocols protocols[] = {
        {.name = "http", .callback = on_event, .per_session_data_size = sizeof(struct connection)},
        {.name = NULL}};
    void *loops[] = {loop};
    const struct lws_context_creation_info info = {
        .port = CONTEXT_PORT_NO_LISTEN_SERVER,
        .protocols = protocols,
        .options = LWS_SERVER_OPTION_LIBUV | LWS_SERVER_OPTION_DO_SSL_GLOBAL_INIT |
                   LWS_SERVER_OPTION_CREATE_VHOST_SSL_CTX,
        .foreign_loops = loops,
        .user = server,
        .fd_limit_per_thread = 2 * WAITING_MAX + WORKING_MAX + SUBSCRIBERS_MAX,
        .pt_serv_buf_size = READ_SIZE,
        .max_http_header_data = HEADERS_MAX,
        .timeout_secs = TIMEOUT_S,
        .keepalive_timeout = KEEPALIVE_S,
        .alpn = "http/1.1",
        .vhost_name = "api",
    };
    lws_set_log_level(LLL_ERR | LLL_WARN, on_library_log);
    server->context = lws_create_context(&info);
    server->vhost = server->context == NULL ? NULL : lws_get_vhost_by_name(server->context, info.vhost_name);
    return server->vhost != NULL && server->tls != NULL
               ? ERR_OK
               : error_set(err, ERR_IO,
                           "could not start libwebsockets: check that libwebsockets-evlib-uv is installed");
}

int server_new(uv_loop_t *loop, const struct api_options *options, struct api *api,
               struct server **ret_server, struct error *err)
{
    struct server *server = calloc(1, sizeof *server);
    if (server == NULL) {
        return error_set(err, ERR_NOMEM, "%s", error_text(ERR_NOMEM));
    }
    server->api = api;
    server->strangers = server->known = (struct lobby){.capacity = WAITING_MAX, .dismiss = dismiss};
    server->subscribers_fd = epoll_create1(EPOLL_CLOEXEC);
    if (server->subscribers_fd < 0) {
        int reason = errno;
        free(server);
        return error_set(err, ERR_IO, "epoll_create1: %s", strerror(reason));
    }
    int rv = open_listener(options->listen, &server->listen_fd, err);
    if (rv != ERR_OK) {
        (void)close(server->subscribers_fd);
        free(server);
        return rv;
    }
    (void)uv_poll_init(loop, &server->acceptable, server->listen_fd);
    (void)uv_idle_init(loop, &server->closing);
    (void)uv_timer_init(loop, &server->tick);
    (void)uv_poll_init(loop, &server->departures, server->subscribers_fd);
    server->departures.data = server;
    server->tick.data = server;
    server->acceptable.data = server;
    server->closing.data = server;
    rv = create_context(server, loop, err);
    if (rv == ERR_OK) {
        rv = load_files(server->tls, options->ca, options->certificate, options->key, err);
    }
    if (rv != ERR_OK) {
        server_close(server, NULL, NULL);
        return rv;
    }
    (void)uv_poll_start(&server->acceptable, UV_READABLE, on_acceptable);
    (void)uv_timer_start(&server->tick, on_tick, STREAM_TICK_MS, STREAM_TICK_MS);
    (void)uv_poll_start(&server->departures, UV_READABLE, on_departures);
    *ret_server = server;
    return ERR_OK;
}

static void on_closed(uv_handle_t *handle)
{
    struct server *server = handle->data;
    (void)close(server->subscribers_fd);
    if (server->closed != NULL) {
        server->closed(server->data);
    }
    free(server);
}

/* The library closes its handles in two rounds of the loop, the connections' and then its own, and tells
 * nobody when it is done; only then may it be called for the second time, which frees it. */
static void on_closing_round(uv_idle_t *idle)
{
    struct server *server = idle->data;
    if (server->rounds++ == 0) {
        lws_context_destroy(server->context);
    } else if (server->rounds > CLOSING_ROUNDS) {
        lws_context_destroy(server->context);
        uv_close((uv_handle_t *)idle, on_closed);
    }
}

void server_close(struct server *server, void (*closed)(void *data), void *data)
{
    server->closed = closed;
    server->data = data;
    uv_close((uv_handle_t *)&server->acceptable, NULL);
    uv_close((uv_handle_t *)&server->tick, NULL);
    uv_close((uv_handle_t *)&server->departures, NULL);
    (void)close(server->listen_fd);
    (void)uv_idle_start(&server->closing, on_closing_round);
}
