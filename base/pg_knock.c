#include "base/pg_knock.h"

#include <stdlib.h>
#include <sys/socket.h>

#include "base/memory.h"

struct knock {
    uv_tcp_t tcp;
    uv_timer_t timer;
    uv_connect_t connect;
    unsigned open_handles;
    char answer;
    struct error error;
    pg_knock_cb cb;
    void *data;
};

static void on_closed(uv_handle_t *handle)
{
    struct knock *knock = handle->data;
    if (--knock->open_handles == 0) {
        knock->cb(knock->data, knock->error.code == ERR_OK ? NULL : &knock->error);
        free(knock);
    }
}

/* The first outcome counts. */
static void end(struct knock *knock, int code)
{
    if (uv_is_closing((uv_handle_t *)&knock->tcp)) {
        return;
    }
    if (code != ERR_OK) {
        (void)error_set(&knock->error, code, "%s", error_text(code));
    }
    uv_close((uv_handle_t *)&knock->tcp, on_closed);
    uv_close((uv_handle_t *)&knock->timer, on_closed);
}

static void on_allocate(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    struct knock *knock = handle->data;
    (void)suggested;
    *ret_buffer = uv_buf_init(&knock->answer, 1);
}

static void on_read(uv_stream_t *stream, ssize_t length, const uv_buf_t *buffer)
{
    struct knock *knock = stream->data;
    (void)buffer;
    if (length < 0) {
        end(knock, ERR_UNREACHABLE);
    } else if (length > 0) {
        end(knock, knock->answer == 'G' || knock->answer == 'N' ? ERR_OK : ERR_REJECTED);
    }
}

static void on_connect(uv_connect_t *connect, int status)
{
    struct knock *knock = connect->handle->data;
    char request[] = {0,    0,          0,    8,
                      0x04, (char)0xd2, 0x16, 0x30}; /* GSSENCRequest: its length, and 80877104. */
    const uv_buf_t buffer = uv_buf_init(request, sizeof request);
    if (status != 0 || uv_try_write(connect->handle, &buffer, 1) != (int)sizeof request ||
        uv_read_start(connect->handle, on_allocate, on_read) != 0) {
        end(knock, ERR_UNREACHABLE);
    }
}

static void on_late(uv_timer_t *timer)
{
    end(timer->data, ERR_TIMEOUT);
}

int pg_knock(uv_loop_t *loop, const struct pg_session *session, uint64_t deadline_ms, pg_knock_cb cb,
             void *data)
{
    struct sockaddr_storage address = {.ss_family = AF_UNSPEC};
    socklen_t size = sizeof address;
    if (getpeername(pg_session_socket(session), (struct sockaddr *)&address, &size) != 0 ||
        (address.ss_family != AF_INET && address.ss_family != AF_INET6)) {
        return ERR_INVALID;
    }
    struct knock *knock = allocate(sizeof *knock);
    knock->cb = cb;
    knock->data = data;
    knock->open_handles = 2;
    (void)uv_tcp_init(loop, &knock->tcp);
    (void)uv_timer_init(loop, &knock->timer);
    knock->tcp.data = knock->timer.data = knock;
    (void)uv_timer_start(&knock->timer, on_late, deadline_ms, 0);
    if (uv_tcp_connect(&knock->connect, &knock->tcp, (struct sockaddr *)&address, on_connect) != 0) {
        end(knock, ERR_UNREACHABLE);
    }
    return ERR_OK;
}
