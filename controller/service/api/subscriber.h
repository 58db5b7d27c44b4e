/* The connection of a subscriber to the event stream.
 *
 * libwebsockets 4.1 reads nothing while it answers, so it would spin on a socket that the peer has closed. All
 * subscribers' sockets are therefore watched in an epoll set of their own, and any input ends the connection. */
#ifndef API_SUBSCRIBER_H
#define API_SUBSCRIBER_H

#include <libwebsockets.h>

#include "controller/service/api/stream.h"

struct subscriber {
    struct subscription subscription;
    struct lws *wsi;
    int fd, epoll_fd;
    bool is_streaming, is_watched, has_headers;
};

/* Before the request is handled, which may fill in the subscription. */
void subscriber_init(struct subscriber *subscriber, struct lws *wsi, int epoll_fd);

/* The subscription was accepted. */
void subscriber_start(struct subscriber *subscriber);

/* The socket is writable. Returns the result for libwebsockets: -1 closes the connection. */
int subscriber_send(struct subscriber *subscriber);

/* The connection is closing. A zeroed @subscriber is fine. */
void subscriber_release(struct subscriber *subscriber);

/* @epoll_fd is readable. */
void subscribers_drop_departed(int epoll_fd);

#endif
