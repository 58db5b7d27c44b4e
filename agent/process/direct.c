#include "agent/process/direct.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/barrier/barrier.h"
#include "agent/health/guard.h"
#include "agent/health/health.h"
#include "agent/health/peers.h"
#include "agent/local_pooler.h"
#include "agent/postmaster.h"
#include "base/address.h"
#include "base/clock.h"
#include "base/json_stream.h"

enum { TICK_MS = 200, WRITING_MS = 10000, SILENT_EVERY_MS = 4000 };

static struct {
    const struct agent *agent;
    uv_timer_t timer, silent_timer;
    struct guard guard;
    struct delay delay;
    uint64_t lsn, written_ms; /* When the server was first seen at that position. */
    struct barrier_order order;
    unsigned n_admitted; /* Ever. In a full list the oldest host gives way. */
    int fd;              /* To the barrier, while it has an order; otherwise -1. */
    bool is_sent, is_closed, has_complained;
} direct = {.fd = -1};

/* --- Who is spared */

void direct_admit_host(const char *host)
{
    struct barrier_order *order = &direct.order;
    host += starts_with(host, "::ffff:") ? strlen("::ffff:") : 0;
    struct barrier_address address = {.is_ipv6 = strchr(host, ':') != NULL};
    if (inet_pton(address.is_ipv6 ? AF_INET6 : AF_INET, host, address.bytes) != 1) {
        return;
    }
    for (unsigned i = 0; i < order->n_hosts; i++) {
        if (memcmp(&order->hosts[i], &address, sizeof address) == 0) {
            return;
        }
    }
    order->hosts[direct.n_admitted++ % BARRIER_HOSTS_MAX] = address;
    order->n_hosts += order->n_hosts < BARRIER_HOSTS_MAX;
    direct.is_sent = false;
}

void direct_hear_controller(const json_t *view)
{
    const json_t *controllers = json_object_get(view, "controllers");
    const char *role = json_text_at(view, "role");
    for (size_t i = 0; i < json_array_size(controllers); i++) {
        const char *address = json_string_value(json_array_get(controllers, i));
        char host[HOST_SIZE];
        uint16_t port;
        if (address != NULL && address_parse(address, host, sizeof host, &port)) {
            direct_admit_host(host);
        }
    }
    if (*role != '\0' && strcmp(role, direct.order.role) != 0) {
        (void)text_format(direct.order.role, sizeof direct.order.role, "%s", role);
        direct.is_sent = false;
    }
}

/* --- The barrier */

bool direct_is_guarded(void)
{
    return path_exists(BARRIER_SOCKET);
}

json_t *direct_describe(void)
{
    const char *wish = getenv("PGREGENT_BARRIER");
    char text[PHRASE_SIZE];
    if (wish == NULL || strcmp(wish, "expected") != 0) {
        return NULL;
    }
    return json_pack("{s:s}", "failure",
                     direct_is_guarded() ? file_head(BARRIER_FAILURE, text, sizeof text)
                                         : "pgregent-barrier.service is not running.");
}

static void complain(int error)
{
    if (direct.order.only_delays) {
        return;
    }
    if (!direct.has_complained) {
        log_warning(
            "barrier.failed",
            "reason_code=server_unguarded message=\"%s\" hint=\"See systemctl status pgregent-barrier.\" "
            "msg=\"cannot turn the clients of PostgreSQL away, although %s\"",
            strerror(error), direct.guard.reason);
    }
    direct.has_complained = true;
}

static void hang_up(void)
{
    if (direct.fd >= 0) {
        (void)close(direct.fd);
    }
    if (direct.is_closed) {
        log_info("barrier.opened", "msg=\"the clients of PostgreSQL are no longer turned away\"");
    }
    direct.fd = -1;
    direct.is_sent = direct.is_closed = false;
}

/* The caller closes the socket, also after a failure. */
static bool connect_barrier(int *ret_fd)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = BARRIER_SOCKET};
    *ret_fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    return *ret_fd >= 0 && connect(*ret_fd, (const struct sockaddr *)&address, sizeof address) == 0;
}

/* The transaction of a dead client keeps its locks, and makes every switchover roll back. */
static void reset_silent_clients(uv_timer_t *timer)
{
    const struct agent_config *config = &direct.agent->config;
    struct postmaster postmaster;
    int fd = -1;
    (void)timer;
    if (health_is_watching() && connect_barrier(&fd)) {
        static struct barrier_order order = {.only_silent = true};
        order.postmaster = postmaster_read(config->data_dir, &postmaster) ? postmaster.pid : 0;
        order.pooler = pooler_find_process(config);
        (void)send(fd, &order, sizeof order, MSG_NOSIGNAL);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

/* The sample may be from before a restart. A primary becomes a standby only with a new postmaster, which ends the order. */
static bool call_barrier(void)
{
    const char *data = direct.agent->config.data_dir;
    struct postmaster postmaster;
    bool is_listening = postmaster_read(data, &postmaster) && *postmaster.status != '\0';
    if (path_exists(TEXT("%s/standby.signal", data))) {
        direct.guard = (struct guard){.state = GUARD_OPEN}; /* Or the verdict would outlast a promotion. */
        return false;
    }
    if (!is_listening) {
        return false;
    }
    direct.order.postmaster = postmaster.pid;
    if (!connect_barrier(&direct.fd)) {
        complain(errno);
        hang_up();
    }
    return direct.fd >= 0;
}

static void keep_order(const struct routing *routing)
{
    int error;
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        direct_admit_host(PHRASE("%.*s", (int)strcspn(peer->server, " "), peer->server));
    }
    direct.is_sent = direct.is_sent || send(direct.fd, &direct.order, sizeof direct.order, MSG_NOSIGNAL) > 0;
    ssize_t length = recv(direct.fd, &error, sizeof error, 0);
    if (length < 0 && errno == EAGAIN) {
        return;
    }
    if (length != sizeof error) {
        hang_up();
    } else if (error != 0) {
        complain(error);
    } else if (!direct.is_closed && !direct.order.only_delays) {
        log_warning("barrier.closed",
                    "reason_code=server_closed "
                    "msg=\"turning the clients of PostgreSQL away, so that they try another host: %s\"",
                    direct.guard.reason);
        direct.is_closed = true;
    }
}

/* A cut shows only when something is sent. So a primary that is being written to reports at every tick. */
static bool must_delay(const struct routing *routing, uint64_t now)
{
    const struct sample *local = &routing->local;
    direct.written_ms = local->lsn != direct.lsn ? now : direct.written_ms;
    direct.lsn = local->lsn;
    const bool is_out_of_reach = peers_are_out_of_reach(routing->n_peers);
    if (sample_is_promoted(local) && local->acks > 0 &&
        (is_out_of_reach || now - direct.written_ms < WRITING_MS)) {
        health_take_sample();
        health_tell_peers();
    }
    return guard_judge_delay(&direct.delay, routing, is_out_of_reach, now);
}

static void set_delay(bool delays)
{
    if (delays == direct.order.only_delays) {
        return;
    }
    if (delays) {
        hang_up();
        log_info("barrier.delaying",
                 "msg=\"new connections have to wait, because this primary may be cut off\"");
    }
    direct.order.only_delays = delays;
    direct.order.pooler = delays ? pooler_find_process(&direct.agent->config) : 0;
    direct.is_sent = false;
}

static void on_tick(uv_timer_t *timer)
{
    const struct routing *routing = health_routing();
    (void)timer;
    if (!health_is_watching()) {
        direct.guard = (struct guard){0};
        hang_up();
        return;
    }
    uint64_t awake_ms = health_awake_ms();
    guard_judge_server(&direct.guard, routing, awake_ms, clock_now_ms());
    const bool is_open = direct.guard.state == GUARD_OPEN || direct.guard.state == GUARD_UNCONFIRMED;
    set_delay(direct_is_guarded() && must_delay(routing, clock_now_ms()) && is_open);
    if (is_open && !direct.order.only_delays) {
        direct.has_complained = false;
        hang_up();
    } else if (direct.fd >= 0 || call_barrier()) {
        keep_order(routing);
    }
}

void direct_start(const struct agent *agent)
{
    direct.agent = agent;
    (void)uv_timer_init(agent->loop, &direct.timer);
    (void)uv_timer_start(&direct.timer, on_tick, TICK_MS, TICK_MS);
    (void)uv_timer_init(agent->loop, &direct.silent_timer);
    (void)uv_timer_start(&direct.silent_timer, reset_silent_clients, SILENT_EVERY_MS, SILENT_EVERY_MS);
}
