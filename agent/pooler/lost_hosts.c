#include "agent/pooler/lost_hosts.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>

#include "agent/files.h"
#include "agent/pooler/pooler_sockets.h"
#include "agent/pooler/reach.h"
#include "agent/pooler/routes.h"
#include "base/clock.h"

enum {
    SILENT_ATTEMPTS = 3, /* One is enough when the hook has taken the server out of the routes. */
    SWEEP_EVERY_MS = 1000,
    DROPPED_EVERY_MS = 2000,
    DROPPED_RETRANSMITS = 5, /* The kernel gets there after 6 s. */
    DROPPED_SILENT_MS = 5000,
    ROUTES_SIZE = 64 * 1024,
};

static struct {
    struct reach reach;
    unsigned n_handled; /* Of reach.n_unanswered. */
} hosts[NODES_MAX];

static struct {
    uint64_t due_ms;
    bool is_resolving; /* The rest is for that. */
    struct resolve resolve;
    char name[NAME_SIZE];
    int port;
    pid_t (*find_pooler)(void);
} replaced;

/* Unlike getpeername(), SO_PEERNAME also answers while the socket is connecting. */
static bool leads_to(int fd, const void *data)
{
    const struct sockaddr_in6 *server = data;
    struct sockaddr_in6 peer = {0};
    bool is_ipv6 = server->sin6_family == AF_INET6;
    socklen_t size = is_ipv6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    if (getsockopt(fd, SOL_SOCKET, SO_PEERNAME, &peer, &size) != 0 ||
        peer.sin6_family != server->sin6_family || peer.sin6_port != server->sin6_port) {
        return false;
    }
    /* An IPv4 address lies where IPv6 has its flow label. */
    return is_ipv6 ? memcmp(&peer.sin6_addr, &server->sin6_addr, sizeof peer.sin6_addr) == 0
                   : peer.sin6_flowinfo == server->sin6_flowinfo;
}

static void cut_off(const char *name, const char *why, const struct sockaddr_in6 *server, pid_t pooler)
{
    static bool has_complained;
    int n = pooler > 0 ? pooler_sockets_abort(pooler, leads_to, server) : 0;
    if (n > 0) {
        log_warning("pooler.host_lost",
                    "peer=%s connections=%d msg=\"closed PgBouncer's connections to %s, %s\"", name, n, name,
                    why);
    } else if (n < 0 && n != -ESRCH && n != -ENOENT && !has_complained) {
        log_warning("pooler.failed",
                    "reason_code=pooler_unguarded message=\"%s\" "
                    "msg=\"cannot close PgBouncer's connections to %s; the hook will do that\"",
                    strerror(-n), name);
        has_complained = true;
    }
}

static bool is_routed(const struct routing *routing, const char *server)
{
    static char text[ROUTES_SIZE];
    return routes_lead_to(file_head(routing->config->pooler_routes, text, sizeof text), server);
}

/* While a server that hangs is in the routes, its clients have nowhere else to go, and it may yet answer them. */
static bool is_lost(const struct routing *routing, const struct peer *peer, const struct reach *reach)
{
    return reach->n_silent >= SILENT_ATTEMPTS ||
           ((reach->n_silent > 0 || reach->n_unanswered >= HUNG_ATTEMPTS) &&
            !is_routed(routing, peer->server));
}

static void on_resolved(struct resolve *resolve, const struct addresses *addresses, const struct error *err)
{
    (void)resolve;
    replaced.is_resolving = false;
    for (unsigned i = 0; err == NULL && i < addresses->n; i++) {
        struct sockaddr_in6 server = {0};
        if (uv_ip4_addr(addresses->list[i], replaced.port, (struct sockaddr_in *)&server) == 0 ||
            uv_ip6_addr(addresses->list[i], replaced.port, &server) == 0) {
            cut_off(replaced.name, "which is no longer the primary", &server, replaced.find_pooler());
        }
    }
}

/* No probe finds a server whose disk hangs, or whose commits wait for standbys that have left it. */
static void leave_replaced(uv_loop_t *loop, const struct routing *routing, const struct decision *decision)
{
    const uint64_t now = clock_now_ms();
    const char *name = decision->replaced;
    const char *server = decision->former_route, *space = strrchr(server, ' ');
    if (name == NULL || space == NULL || is_routed(routing, server)) {
        resolve_cancel(&replaced.resolve);
        replaced.is_resolving = false;
    } else if (!replaced.is_resolving && now >= replaced.due_ms) {
        (void)text_format(replaced.name, sizeof replaced.name, "%s", name);
        replaced.port = (int)strtol(space, NULL, 10);
        replaced.due_ms = now + SWEEP_EVERY_MS;
        replaced.is_resolving =
            resolve_start(&replaced.resolve, loop, TEXT("%.*s", (int)(space - server), server),
                          on_resolved) == ERR_OK;
    }
}

static bool is_server_port(const struct routing *routing, long port)
{
    for (unsigned i = 0; i < routing->n_peers; i++) {
        const char *space = strrchr(routing->peers[i].server, ' ');
        if (space != NULL && strtol(space, NULL, 10) == port) {
            return true;
        }
    }
    return false;
}

/* A receiver that has only stopped reading still acknowledges. Keepalives end a connection that has nothing to send. */
static bool is_dropped(int fd, const void *routing)
{
    struct tcp_info info;
    struct sockaddr_in6 peer = {0};
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) == 0 &&
           info.tcpi_state == TCP_ESTABLISHED && info.tcpi_last_ack_recv >= DROPPED_SILENT_MS &&
           info.tcpi_retransmits >= DROPPED_RETRANSMITS &&
           getpeername(fd, (struct sockaddr *)&peer, &(socklen_t){sizeof peer}) == 0 &&
           is_server_port(routing, ntohs(peer.sin6_port));
}

/* A firewall that has lost its state drops the open connections and admits new ones, so no probe finds that. */
static void close_dropped(const struct routing *routing)
{
    static uint64_t due_ms;
    if (clock_now_ms() < due_ms) {
        return;
    }
    due_ms = clock_now_ms() + DROPPED_EVERY_MS;
    const pid_t pooler = replaced.find_pooler();
    const int n = pooler > 0 ? pooler_sockets_abort(pooler, is_dropped, routing) : 0;
    if (n > 0) {
        log_warning("pooler.host_lost",
                    "connections=%d msg=\"closed server connections of PgBouncer whose packets are lost\"",
                    n);
    }
}

void lost_hosts_tick(uv_loop_t *loop, const struct routing *routing, const struct decision *decision,
                     pid_t (*find_pooler)(void))
{
    replaced.find_pooler = find_pooler;
    leave_replaced(loop, routing, decision);
    close_dropped(routing);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        const struct peer *peer = &routing->peers[i];
        struct reach *reach = &hosts[i].reach;
        bool is_overdue = i < routing->n_peers && clock_now_ms() - peer->heard_ms > OVERDUE_MS;
        reach->loop = loop;
        reach_tick(reach, is_overdue ? peer->server : "");
        if (reach->n_unanswered == 0) {
            hosts[i].n_handled = 0;
        } else if (reach->n_unanswered != hosts[i].n_handled && is_lost(routing, peer, reach)) {
            hosts[i].n_handled = reach->n_unanswered;
            cut_off(peer->name, "whose host is silent or hangs", &reach->silent_address, find_pooler());
        }
    }
}
