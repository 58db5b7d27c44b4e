#include "agent/process/reach.h"

#include <stdlib.h>
#include <string.h>

#include "agent/files.h"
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
    reach->n_silent = is_silent ? reach->n_silent + 1 : 0;
    reach->silent_address = reach->address;
    reach->has_failed = status != 0;
    reach->n_failures += reach->has_failed;
    if (reach->state == REACH_CONNECTING) {
        reach->state = REACH_CLOSING;
        uv_close((uv_handle_t *)&reach->socket, on_closed);
    } else if (reach->state == REACH_RESOLVING) {
        resolve_cancel(&reach->resolve);
        reach->state = REACH_IDLE;
    }
}

static void on_connected(uv_connect_t *connect, int status)
{
    if (status != UV_ECANCELED) {
        end_attempt(connect->data, status);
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
    if (reach->state == REACH_RESOLVING || reach->state == REACH_CONNECTING) {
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
