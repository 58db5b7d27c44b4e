#include "agent/health/health_server.h"

#include <stdlib.h>
#include <string.h>

#include "agent/health/http.h"
#include "agent/health/patroni.h"
#include "base/clock.h"
#include "base/lobby.h"
#include "base/memory.h"

enum {
    CONNECTIONS_MAX = 128,
    TIMEOUT_MS = 10000,
    HEAD_SIZE = 256,
    SEND_BUFFER_SIZE = 128 * 1024, /* Holds /cluster with the most nodes and tags. */
};

enum state { READING, WAITING, CLOSING };

struct connection {
    struct connection *next; /* Newest first. */
    enum state state;
    bool has_tls;
    struct tls_stream stream; /* With TLS. */
    uv_tcp_t tcp;             /* Without. */
    struct guest guest;
    struct http_request request;
};

static struct {
    struct agent *agent;
    void (*on_request)(void);
    uv_tcp_t listener;
    bool has_listener, has_complained;
    struct connection *connections;
} server;

static void forget(struct connection *connection)
{
    struct connection **link = &server.connections;
    while (*link != connection) {
        link = &(*link)->next;
    }
    *link = connection->next;
    lobby_leave(&connection->guest);
    free(connection);
}

static void on_tcp_closed(uv_handle_t *handle)
{
    forget(handle->data);
}

static void hang_up(void *data)
{
    struct connection *connection = data;
    if (connection->state == CLOSING) {
        return;
    }
    connection->state = CLOSING;
    if (connection->has_tls) {
        tls_stream_close(&connection->stream, NULL);
    } else {
        uv_close((uv_handle_t *)&connection->tcp, on_tcp_closed);
    }
}

static struct lobby lobby = {.capacity = CONNECTIONS_MAX, .dismiss = hang_up};

/* The answer fits into an empty socket buffer, so it is sent before the connection closes. */
static void respond(struct connection *connection, int status, const char *body)
{
    size_t size = HEAD_SIZE + (body == NULL ? 0 : strlen(body));
    char *text = allocate(size);
    size_t length = http_format_response(status, body, text, size);
    uv_tcp_t *tcp = connection->has_tls ? &connection->stream.tcp : &connection->tcp;
    (void)uv_send_buffer_size((uv_handle_t *)tcp, &(int){SEND_BUFFER_SIZE});
    if (connection->has_tls) {
        tls_stream_write(&connection->stream, text, length);
    } else {
        const uv_buf_t buffer = uv_buf_init(text, (unsigned)length);
        (void)uv_try_write((uv_stream_t *)&connection->tcp, &buffer, 1);
    }
    free(text);
    hang_up(connection);
}

void health_server_answer(const struct balancer_checks *passing, const struct routing *routing)
{
    for (struct connection *connection = server.connections; connection != NULL;
         connection = connection->next) {
        if (connection->state == WAITING) {
            const char *target = connection->request.target;
            int status = checks_answer(passing, routing, target, clock_now_ms());
            json_t *shown = connection->request.wants_body && status != 404
                                ? patroni_show(routing, target, clock_now_ms(), clock_wall_ms())
                                : NULL;
            char *body = json_dumps(shown, 0);
            respond(connection, status, body);
            free(body);
            json_decref(shown);
        }
    }
}

static void receive(struct connection *connection, const char *bytes, size_t length)
{
    if (connection->state != READING || !http_request_feed(&connection->request, bytes, length)) {
        return;
    }
    if (connection->request.error != 0) {
        respond(connection, connection->request.error, NULL);
    } else {
        connection->state = WAITING;
        server.on_request();
    }
}

static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    static char bytes[2048];
    (void)handle;
    (void)suggested;
    *ret_buffer = uv_buf_init(bytes, sizeof bytes);
}

static void on_read(uv_stream_t *tcp, ssize_t length, const uv_buf_t *buffer)
{
    struct connection *connection = tcp->data;
    if (length >= 0) {
        receive(connection, buffer->base, (size_t)length);
    } else if (length != UV_EOF || connection->state != WAITING) { /* A client may close its half early. */
        hang_up(connection);
    }
}

static void on_tls_opened(struct tls_stream *stream)
{
    (void)stream; /* Its deadline runs on, for the request. */
}

static void on_tls_received(struct tls_stream *stream, const void *bytes, size_t length)
{
    receive(stream->data, bytes, length);
}

static void on_tls_closed(struct tls_stream *stream, const struct error *why)
{
    (void)why;
    forget(stream->data);
}

static void on_connection(uv_stream_t *listener, int status)
{
    static const struct tls_callbacks callbacks = {on_tls_opened, on_tls_received, on_tls_closed};
    static const struct tls_stream_options options = {.timeout_ms = TIMEOUT_MS, .silence_ms = TIMEOUT_MS};
    if (status != 0) {
        return;
    }
    struct connection *connection = allocate(sizeof *connection);
    connection->next = server.connections;
    connection->has_tls = server.agent->config.health_tls;
    server.connections = connection;
    if (connection->has_tls) {
        connection->stream.data = connection;
        tls_stream_accept(&connection->stream, server.agent->public_tls, listener, &options, &callbacks);
        lobby_enter_tcp(&lobby, &connection->guest, &connection->stream.tcp, connection);
        return;
    }
    (void)uv_tcp_init(listener->loop, &connection->tcp);
    connection->tcp.data = connection;
    if (uv_accept(listener, (uv_stream_t *)&connection->tcp) != 0 ||
        uv_read_start((uv_stream_t *)&connection->tcp, on_allocate, on_read) != 0) {
        hang_up(connection);
        return;
    }
    lobby_enter_tcp(&lobby, &connection->guest, &connection->tcp, connection);
}

static void on_listener_closed(uv_handle_t *handle)
{
    (void)handle;
    server.has_listener = false;
}

/* During a migration Patroni still has the port, and the agent takes it over when Patroni stops. */
void health_server_open(struct agent *agent, void (*on_request)(void))
{
    struct sockaddr_storage address;
    lobby_expire(&lobby, TIMEOUT_MS);
    if (server.has_listener || !listen_address_parse(agent->config.health_listen, &address)) {
        return;
    }
    server.agent = agent;
    server.on_request = on_request;
    server.has_listener = uv_tcp_init(agent->loop, &server.listener) == 0;
    int rv = uv_tcp_bind(&server.listener, (const struct sockaddr *)&address, 0);
    rv = rv == 0 ? uv_listen((uv_stream_t *)&server.listener, SOMAXCONN, on_connection) : rv;
    if (rv == 0) {
        log_info("health.listening", "address=%s msg=\"answering health checks\"",
                 agent->config.health_listen);
        return;
    }
    uv_close((uv_handle_t *)&server.listener, on_listener_closed);
    if (!server.has_complained) {
        server.has_complained = true;
        log_warning("health.failed",
                    "reason_code=listen_failed message=\"%s\" "
                    "msg=\"cannot listen on %s for health checks; trying every second\"",
                    uv_strerror(rv), agent->config.health_listen);
    }
}
