/* A witness has no agent, so its controller carries the messages of `pgregent rotate certificates` to root on its host.
 * It can forge none of them: see cli/setup/rotate_certificates.c. */
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/service/api/internal.h"

#define SOCKET_PATH "/run/pgregent-certificates.socket"

enum { ANSWER_MS = 30000, ANSWER_SIZE = 65536 };

struct relay {
    struct exchange *exchange; /* NULL: answered. */
    char *message;
    uv_pipe_t pipe;
    uv_timer_t timer;
    uv_connect_t connect;
    uv_write_t write;
    uv_shutdown_t shutdown;
    size_t length;
    char answer[ANSWER_SIZE];
};

static void on_timer_closed(uv_handle_t *handle)
{
    struct relay *relay = handle->data;
    free(relay->message);
    free(relay);
}

static void on_pipe_closed(uv_handle_t *handle)
{
    struct relay *relay = handle->data;
    uv_close((uv_handle_t *)&relay->timer, on_timer_closed);
}

/* @status is libuv's. Closing the pipe cancels its requests, which come here again. */
static void conclude(struct relay *relay, int status)
{
    struct exchange *exchange = relay->exchange;
    if (exchange == NULL) {
        return;
    }
    relay->exchange = NULL;
    uv_close((uv_handle_t *)&relay->pipe, on_pipe_closed);
    json_t *answer = json_loadb(relay->answer, relay->length, 0, NULL);
    if (json_is_object(answer)) {
        answer_json(exchange, 200, answer);
        return;
    }
    json_decref(answer);
    answer_problem(exchange, ERR_REFUSED, NULL,
                   PROBLEM(.code = "renewal_unavailable",
                           .message = PHRASE("got no answer from " SOCKET_PATH ": %s", uv_strerror(status)),
                           .hint =
                               "See \"systemctl status pgregent-certificates.socket\" on that host. If it "
                               "was set up by hand, renew its certificates by hand."));
}

static void on_timeout(uv_timer_t *timer)
{
    conclude(timer->data, UV_ETIMEDOUT);
}

static void on_allocate(uv_handle_t *handle, size_t size, uv_buf_t *ret_buffer)
{
    struct relay *relay = handle->data;
    (void)size;
    *ret_buffer = uv_buf_init(relay->answer + relay->length, (unsigned)(ANSWER_SIZE - relay->length));
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buffer)
{
    struct relay *relay = stream->data;
    (void)buffer;
    if (n < 0) {
        conclude(relay, (int)n);
    } else {
        relay->length += (size_t)n;
    }
}

static void on_connected(uv_connect_t *connect, int status)
{
    struct relay *relay = connect->data;
    uv_stream_t *stream = (uv_stream_t *)&relay->pipe;
    const uv_buf_t message = uv_buf_init(relay->message, (unsigned)strlen(relay->message));
    status = status == 0 ? uv_write(&relay->write, stream, &message, 1, NULL) : status;
    status = status == 0 ? uv_shutdown(&relay->shutdown, stream, NULL) : status;
    status = status == 0 ? uv_read_start(stream, on_allocate, on_read) : status;
    if (status != 0) {
        conclude(relay, status);
    }
}

void change_certificates(struct exchange *exchange)
{
    const struct config *config = exchange->api->source.config;
    if (config == NULL || !config->is_witness) {
        answer_problem(exchange, ERR_REFUSED, NULL,
                       PROBLEM(.code = "renewal_unavailable", .message = "this controller is no witness",
                               .detail = "The agent renews the certificates of its host."));
        return;
    }
    struct relay *relay = allocate(sizeof *relay);
    relay->exchange = exchange;
    relay->message = memcpy(allocate(exchange->call.length + 1), exchange->call.body, exchange->call.length);
    (void)uv_pipe_init(exchange->api->loop, &relay->pipe, 0);
    (void)uv_timer_init(exchange->api->loop, &relay->timer);
    relay->pipe.data = relay->timer.data = relay->connect.data = relay;
    (void)uv_timer_start(&relay->timer, on_timeout, ANSWER_MS, 0);
    uv_pipe_connect(&relay->connect, &relay->pipe, SOCKET_PATH, on_connected);
}
