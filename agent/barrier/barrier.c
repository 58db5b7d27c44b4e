#define _GNU_SOURCE /* accept4() */
#include "agent/barrier/barrier.h"

#include <errno.h>
#include <netinet/in.h>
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
#include "base/watchdog.h"

#define REFUSE "refuse connections, which takes CAP_NET_ADMIN and Linux 5.13 with nf_tables"

enum {
    AGENTS_MAX = 16, /* A host may run several servers. */
    SWEEP_EVERY_MS = 250,
    SILENT_EVERY_MS = 4000,
    START_MS = 600000, /* For a server to begin to listen. */
};

/* The connection of an agent. */
struct post {
    uint64_t ordered_ms, looked_ms, swept_ms;
    uint64_t free_ms; /* When nothing last listened on the order's coming_port. */
    int fd;           /* -1: none. */
    int error;        /* Of the order. */
    struct table table;
    struct barrier_order order;
    bool has_complained;
};

static struct post posts[AGENTS_MAX];

static void complain(const char *what, int error)
{
    log_warning("barrier.failed", "reason_code=server_unguarded message=\"%s\" msg=\"cannot %s\"",
                strerror(error), what);
    (void)file_replace(BARRIER_FAILURE, PHRASE("It cannot %s: %s.", what, strerror(error)), false);
}

static void lift(struct post *post)
{
    table_remove(&post->table);
    (void)close(post->fd);
    *post = (struct post){.fd = -1};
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

static int find_listeners(const struct barrier_order *order, struct listeners *ret_server)
{
    if (order->coming_port == 0) {
        return sockets_add_listeners(order->postmaster, ret_server);
    }
    const uint16_t port = htons(order->coming_port);
    if (order->coming_port >= IPPORT_RESERVED && sockets_is_free(order->coming_port)) {
        *ret_server = (struct listeners){2, {{.port = port}, {.address.is_ipv6 = true, .port = port}}};
    }
    return 0;
}

static int replace_table(struct post *post)
{
    const struct barrier_order *order = &post->order;
    struct listeners server = {0}, pooler = {0};
    struct table former = post->table;
    int error = find_listeners(order, &server);
    post->table = (struct table){0};
    if (order->rules.action != BARRIER_ADMIT || order->rules.has_lease) {
        error = error != 0 ? error : sockets_add_listeners(order->pooler, &pooler);
        error = error != 0 ? error : table_create(order, &server, &pooler, &post->table);
    }
    table_remove(&former);
    for (struct post *other = posts; other < posts + AGENTS_MAX; other++) {
        if (other != post && server.n > 0 && other->order.coming_port == ntohs(server.list[0].port)) {
            lift(other);
        }
    }
    if (error != 0) {
        complain(REFUSE, error);
    }
    return error;
}

static bool is_same(const struct barrier_order *a, const struct barrier_order *b)
{
    return a->rules.action == b->rules.action && a->rules.is_final == b->rules.is_final &&
           a->rules.has_lease == b->rules.has_lease && a->postmaster == b->postmaster &&
           a->pooler == b->pooler && a->n_hosts == b->n_hosts &&
           memcmp(a->hosts, b->hosts, sizeof a->hosts) == 0;
}

/* False: the agent has hung up, or sent no order. */
static bool take_order(struct post *post)
{
    struct barrier_order order;
    if (recv(post->fd, &order, sizeof order, MSG_TRUNC) != sizeof order ||
        order.n_hosts > BARRIER_HOSTS_MAX || order.role[sizeof order.role - 1] != '\0') {
        return false;
    }
    order.postmaster = process_is_postgres(order.postmaster) ? order.postmaster : 0;
    const bool is_new = !is_same(&order, &post->order);
    post->order = order;
    post->ordered_ms = post->free_ms = clock_now_ms();
    post->error = is_new ? replace_table(post) : post->error;
    (void)table_renew(&post->table, LEASE_OF_ORDER);
    const struct barrier_answer answer = {.error = post->error,
                                          .is_closed = post->error == 0 && order.postmaster != 0 &&
                                                       order.rules.action >= BARRIER_REFUSE};
    return send(post->fd, &answer, sizeof answer, MSG_NOSIGNAL) == sizeof answer;
}

static bool resets(const struct post *post)
{
    const struct barrier_rules *rules = &post->order.rules;
    return rules->action == BARRIER_RESET && post->order.postmaster != 0 &&
           (rules->is_final || clock_now_ms() - post->ordered_ms < LEASE_MS);
}

static void note_stall(struct post *post)
{
    const uint64_t now = clock_now_ms();
    if (post->order.rules.has_lease && post->swept_ms != 0 && now - post->swept_ms >= LEASE_MS) {
        log_warning(
            "barrier.stalled",
            "reason_code=server_closed msg=\"the barrier did not run for %u s; unless PostgreSQL or PgBouncer did, the kernel has reset their clients\"",
            (unsigned)((now - post->swept_ms) / 1000));
    }
    post->swept_ms = now;
}

static bool has_ended(struct post *post)
{
    const uint64_t now = clock_now_ms();
    if (post->order.coming_port == 0) {
        return post->order.postmaster != 0 && !process_is_postgres(post->order.postmaster);
    }
    if (sockets_is_free(post->order.coming_port) && table_renew(&post->table, LEASE_OF_ORDER) == 0) {
        post->free_ms = now;
    }
    return now - post->free_ms >= LEASE_MS || now - post->ordered_ms >= START_MS;
}

static void sweep(struct post *post)
{
    /* A lease that cannot be renewed must not run out. The agent then gives its order again. */
    if (has_ended(post) || table_renew(&post->table, LEASE_OF_HOST) != 0) {
        lift(post);
        return;
    }
    if (clock_now_ms() - post->looked_ms >= SILENT_EVERY_MS) {
        post->looked_ms = clock_now_ms();
        reset_silent(&post->order);
    }
    /* Again and again: a login may have been under way, and the cluster's own hosts can open new sessions. */
    int error = resets(post) ? sockets_reset_clients(post->order.postmaster, post->order.role) : 0;
    if (error != 0 && !post->has_complained) {
        complain("reset the connections of clients", error);
        post->has_complained = true;
    }
}

/* This also makes the kernel load its modules while the disk works. No server listens on port 0. */
static void rehearse(void)
{
    const struct barrier_order order = {.rules = {.action = BARRIER_REFUSE, .has_lease = true}};
    struct listeners none = {0};
    struct table table = {0};
    int error = sockets_add_listeners(getpid(), &none);
    error = error != 0 ? error : table_create(&order, &(struct listeners){.n = 1}, &none, &table);
    table_remove(&table);
    if (error != 0) {
        complain(REFUSE, error);
    }
}

static void serve(int listener)
{
    struct pollfd fds[AGENTS_MAX + 1];
    struct post *vacant = NULL;
    int timeout_ms = RENEW_EVERY_MS;
    for (unsigned i = 0; i < AGENTS_MAX; i++) {
        fds[i] = (struct pollfd){.fd = posts[i].order.coming_port == 0 ? posts[i].fd : -1, .events = POLLIN};
        vacant = posts[i].fd < 0 ? &posts[i] : vacant;
        timeout_ms = posts[i].order.rules.action >= BARRIER_REFUSE ? SWEEP_EVERY_MS : timeout_ms;
    }
    fds[AGENTS_MAX] = (struct pollfd){.fd = vacant != NULL ? listener : -1, .events = POLLIN};
    (void)poll(fds, AGENTS_MAX + 1, timeout_ms);
    for (unsigned i = 0; i < AGENTS_MAX; i++) {
        note_stall(&posts[i]);
        if (fds[i].revents != 0 && !take_order(&posts[i])) {
            lift(&posts[i]);
        } else if (posts[i].ordered_ms != 0) {
            sweep(&posts[i]);
        }
    }
    if (vacant != NULL && fds[AGENTS_MAX].revents != 0) {
        vacant->fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    }
}

int barrier_main(void)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = BARRIER_SOCKET};
    int listener = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (listener < 0 || bind(listener, (const struct sockaddr *)&address, sizeof address) != 0 ||
        listen(listener, AGENTS_MAX) != 0) {
        complain("listen at " BARRIER_SOCKET, errno);
        return EXIT_FAILURE;
    }
    for (unsigned i = 0; i < AGENTS_MAX; i++) {
        posts[i].fd = -1;
    }
    rehearse();
    for (watchdog_start();; watchdog_feed()) {
        serve(listener);
    }
}
