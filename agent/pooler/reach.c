#include "agent/pooler/reach.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"

enum { ATTEMPT_MS = 1000 };

static void on_closed(uv_handle_t *handle)
{
    ((struct reach *)handle->data)->state = REACH_IDLE;
}

/* @status is libuv's. */
static void end_attempt(struct reach *reach, int status)
{
    bool is_silent = reach->state == REACH_CONNECTING &&
                     (status == UV_ETIMEDOUT || status == UV_EHOSTUNREACH || status == UV_ENETUNREACH);
    bool is_hung = reach->state == REACH_AWAITING && status == UV_ETIMEDOUT;
    reach->n_silent = is_silent ? reach->n_silent + 1 : 0;
    reach->n_unanswered = is_silent || is_hung ? reach->n_unanswered + 1 : 0;
    reach->silent_address = reach->address;
    reach->has_failed = is_hung ? reach->n_unanswered >= HUNG_ATTEMPTS : status != 0;
    reach->n_failures += status != 0;
    if (reach->state == REACH_CONNECTING || reach->state == REACH_AWAITING) {
        reach->state = REACH_CLOSING;
        uv_close((uv_handle_t *)&reach->socket, on_closed);
    } else if (reach->state == REACH_RESOLVING) {
        resolve_cancel(&reach->resolve);
        reach->state = REACH_IDLE;
    }
}

static void lend_buffer(uv_handle_t *handle, size_t wanted, uv_buf_t *ret_buffer)
{
    static char byte;
    (void)handle;
    (void)wanted;
    *ret_buffer = uv_buf_init(&byte, 1);
}

static void on_answer(uv_stream_t *stream, ssize_t length, const uv_buf_t *buffer)
{
    (void)buffer;
    if (length != 0) {
        end_attempt(stream->data, 0);
    }
}

/* A server that reads the end of the stream closes its side, in whatever state it is. */
static bool await_answer(struct reach *reach)
{
    uv_os_fd_t fd;
    return uv_fileno((uv_handle_t *)&reach->socket, &fd) == 0 && shutdown(fd, SHUT_WR) == 0 &&
           uv_read_start((uv_stream_t *)&reach->socket, lend_buffer, on_answer) == 0;
}

static void on_connected(uv_connect_t *connect, int status)
{
    struct reach *reach = connect->data;
    if (status == 0 && await_answer(reach)) {
        reach->state = REACH_AWAITING;
    } else if (status != UV_ECANCELED) {
        end_attempt(reach, status);
    }
}

static void on_resolved(struct resolve *resolve, const struct addresses *addresses, const struct error *err)
{
    struct reach *reach = resolve->data;
    struct sockaddr_in6 *address = &reach->address;
    if (err != NULL) {
        end_attempt(reach, UV_EAI_FAIL);
        return;
    }
    const char *host = addresses->list[reach->n_failures % addresses->n];
    int port = (int)strtol(strrchr(reach->server, ' '), NULL, 10);
    (void)uv_tcp_init(reach->loop, &reach->socket);
    reach->socket.data = reach->connect.data = reach;
    reach->state = REACH_CONNECTING;
    int status =
        uv_ip4_addr(host, port, (struct sockaddr_in *)address) == 0 ? 0 : uv_ip6_addr(host, port, address);
    if (status == 0) {
        status =
            uv_tcp_connect(&reach->connect, &reach->socket, (const struct sockaddr *)address, on_connected);
    }
    if (status != 0) {
        end_attempt(reach, status);
    }
}

void reach_tick(struct reach *reach, const char *server)
{
    uint64_t now = clock_now_ms();
    if (strcmp(server, reach->server) != 0) {
        end_attempt(reach, 0);
        (void)text_format(reach->server, sizeof reach->server, "%s", server);
        reach->begun_ms = 0;
    }
    const char *space = strrchr(reach->server, ' ');
    if (space == NULL || now - reach->begun_ms < ATTEMPT_MS) {
        return;
    }
    if (reach->state != REACH_IDLE && reach->state != REACH_CLOSING) {
        end_attempt(reach, UV_ETIMEDOUT);
    }
    if (reach->state == REACH_IDLE) {
        reach->begun_ms = now;
        reach->resolve.data = reach;
        reach->state = REACH_RESOLVING;
        if (resolve_start(&reach->resolve, reach->loop,
                          TEXT("%.*s", (int)(space - reach->server), reach->server), on_resolved) != ERR_OK) {
            end_attempt(reach, UV_EAI_FAIL);
        }
    }
}
