#define _GNU_SOURCE /* accept4() */
#include "agent/barrier/barrier.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/barrier/sockets.h"
#include "agent/barrier/table.h"
#include "agent/files.h"
#include "agent/postmaster.h"
#include "base/clock.h"
#include "base/log.h"

enum {
    AGENTS_MAX = 16, /* A host may run several servers. */
    SWEEP_EVERY_MS = 250,
    DELAY_MAX_MS = 7500, /* The agent ends a delay sooner, unless it hangs. */
};

/* The connection of an agent. */
struct post {
    int fd, table; /* -1: none. */
    struct barrier_order order;
    uint64_t ordered_ms;
    bool has_complained;
};

static void complain(const char *what, int error)
{
    log_warning("barrier.failed", "reason_code=server_unguarded message=\"%s\" msg=\"cannot %s\"",
                strerror(error), what);
    (void)file_replace(BARRIER_FAILURE, PHRASE("It cannot %s: %s.", what, strerror(error)), false);
}

static void lift(struct post *post)
{
    table_remove(post->table);
    (void)close(post->fd);
    *post = (struct post){.fd = -1, .table = -1};
}

static void reset_silent(const struct barrier_order *order)
{
    static bool has_complained;
    int error = sockets_reset_silent(order->postmaster, order->pooler);
    if (error != 0 && !has_complained) {
        complain("reset the connections of silent clients", error);
        has_complained = true;
    }
}

/* False: the agent has hung up, or sent no order that lasts. */
static bool take_order(struct post *post)
{
    struct barrier_order *order = &post->order;
    struct listeners listeners = {0};
    if (recv(post->fd, order, sizeof *order, MSG_TRUNC) != sizeof *order ||
        order->n_hosts > BARRIER_HOSTS_MAX || order->role[sizeof order->role - 1] != '\0') {
        return false;
    }
    if (order->only_silent) {
        reset_silent(order);
    }
    if (order->only_silent || !process_is_postgres(order->postmaster)) {
        return false;
    }
    post->ordered_ms = clock_now_ms();
    int former = post->table;
    post->table = -1;
    int error = sockets_add_listeners(order->postmaster, &listeners);
    error = error != 0 || order->pooler == 0 ? error : sockets_add_listeners(order->pooler, &listeners);
    error = error != 0 ? error : table_create(order, &listeners, &post->table);
    table_remove(former);
    if (error != 0) {
        complain("refuse connections", error);
    }
    return send(post->fd, &error, sizeof error, MSG_NOSIGNAL) == sizeof error;
}

/* Again and again: a login may have been under way, and the cluster's own hosts can open new sessions. */
static void sweep(struct post *post)
{
    if (!process_is_postgres(post->order.postmaster) ||
        (post->order.only_delays && clock_now_ms() - post->ordered_ms > DELAY_MAX_MS)) {
        lift(post);
        return;
    }
    int error = post->order.only_delays ? 0 : sockets_reset_clients(post->order.postmaster, post->order.role);
    if (error != 0 && !post->has_complained) {
        complain("reset the connections of clients", error);
        post->has_complained = true;
    }
}

/* This also makes the kernel load its modules while the disk works. No server listens on port 0. */
static void rehearse(void)
{
    struct listeners none = {0};
    int table = -1, error = sockets_add_listeners(getpid(), &none);
    error =
        error != 0 ? error : table_create(&(struct barrier_order){0}, &(struct listeners){.n = 1}, &table);
    table_remove(table);
    if (error != 0) {
        complain("refuse connections, which takes CAP_NET_ADMIN and Linux 5.13 with nf_tables", error);
    }
}

static void serve(int listener, struct post posts[AGENTS_MAX])
{
    struct pollfd fds[AGENTS_MAX + 1];
    struct post *vacant = NULL;
    int timeout_ms = -1;
    for (unsigned i = 0; i < AGENTS_MAX; i++) {
        fds[i] = (struct pollfd){.fd = posts[i].fd, .events = POLLIN};
        vacant = posts[i].fd < 0 ? &posts[i] : vacant;
        timeout_ms = posts[i].fd < 0 ? timeout_ms : SWEEP_EVERY_MS;
    }
    fds[AGENTS_MAX] = (struct pollfd){.fd = vacant != NULL ? listener : -1, .events = POLLIN};
    (void)poll(fds, AGENTS_MAX + 1, timeout_ms);
    for (unsigned i = 0; i < AGENTS_MAX; i++) {
        if (fds[i].revents != 0 && !take_order(&posts[i])) {
            lift(&posts[i]);
        } else if (posts[i].order.postmaster != 0) {
            sweep(&posts[i]);
        }
    }
    if (vacant != NULL && fds[AGENTS_MAX].revents != 0) {
        vacant->fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    }
}

int barrier_main(void)
{
    static struct post posts[AGENTS_MAX];
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = BARRIER_SOCKET};
    int listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (listener < 0 || bind(listener, (const struct sockaddr *)&address, sizeof address) != 0 ||
        listen(listener, AGENTS_MAX) != 0) {
        complain("listen at " BARRIER_SOCKET, errno);
        return EXIT_FAILURE;
    }
    for (unsigned i = 0; i < AGENTS_MAX; i++) {
        posts[i].fd = posts[i].table = -1;
    }
    rehearse();
    for (;;) {
        serve(listener, posts);
    }
}
