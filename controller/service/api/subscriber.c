#include "controller/service/api/subscriber.h"

#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/epoll.h>

enum {
    SEND_BUFFER = 32 * 1024,   /* The kernel would otherwise hold megabytes for one that does not read. */
    UNACKNOWLEDGED_MS = 30000, /* Then its host is gone. */
};

static void wake(void *data)
{
    const struct subscriber *subscriber = data;
    (void)lws_callback_on_writable(subscriber->wsi);
}

void subscriber_release(struct subscriber *subscriber)
{
    stream_leave(&subscriber->subscription);
    if (subscriber->is_watched) {
        (void)epoll_ctl(subscriber->epoll_fd, EPOLL_CTL_DEL, subscriber->fd, NULL);
        subscriber->is_watched = false;
    }
}

/* Without the shutdown, the library would first wait for the peer to take what it has buffered. */
static void drop(void *data)
{
    struct subscriber *subscriber = data;
    subscriber_release(subscriber);
    (void)shutdown(subscriber->fd, SHUT_RDWR);
    wake(subscriber);
}

void subscriber_init(struct subscriber *subscriber, struct lws *wsi, int epoll_fd)
{
    *subscriber = (struct subscriber){.subscription = {.wake = wake, .drop = drop, .data = subscriber},
                                      .wsi = wsi,
                                      .fd = lws_get_socket_fd(wsi),
                                      .epoll_fd = epoll_fd};
}

void subscriber_start(struct subscriber *subscriber)
{
    static const int one = 1, buffer = SEND_BUFFER, timeout_ms = UNACKNOWLEDGED_MS;
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = subscriber};
    (void)setsockopt(subscriber->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    (void)setsockopt(subscriber->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof timeout_ms);
    (void)setsockopt(subscriber->fd, SOL_SOCKET, SO_SNDBUF, &buffer, sizeof buffer);
    subscriber->is_streaming = true;
    subscriber->is_watched = epoll_ctl(subscriber->epoll_fd, EPOLL_CTL_ADD, subscriber->fd, &event) == 0;
    if (subscriber->is_watched) {
        wake(subscriber);
    } else {
        drop(subscriber);
    }
}

int subscriber_send(struct subscriber *subscriber)
{
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    if (out == NULL) {
        return -1;
    }
    (void)fprintf(out, "%*s", (int)LWS_PRE, "");
    if (!subscriber->has_headers) {
        subscriber->has_headers = true;
        /* The library closes a connection that holds its parsed request for minutes. */
        (void)lws_http_mark_sse(subscriber->wsi);
        (void)fputs("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nCache-Control: no-store\r\n"
                    "X-Accel-Buffering: no\r\nConnection: close\r\n\r\n",
                    out);
    }
    bool is_open = stream_write(&subscriber->subscription, out);
    is_open = fclose(out) == 0 && is_open;
    if (is_open && length > LWS_PRE) {
        is_open = lws_write(subscriber->wsi, (unsigned char *)text + LWS_PRE, length - LWS_PRE,
                            LWS_WRITE_HTTP) >= 0;
    }
    free(text);
    return is_open ? 0 : -1;
}

void subscribers_drop_departed(int epoll_fd)
{
    struct epoll_event events[SUBSCRIBERS_MAX];
    int n = epoll_wait(epoll_fd, events, SUBSCRIBERS_MAX, 0);
    for (int i = 0; i < n; i++) {
        drop(events[i].data.ptr);
    }
}
