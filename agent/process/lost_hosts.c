#include "agent/process/lost_hosts.h"

#include <errno.h>
#include <string.h>

#include "agent/files.h"
#include "agent/process/pooler_sockets.h"
#include "agent/process/reach.h"
#include "agent/process/routes.h"
#include "base/clock.h"

enum {
    OVERDUE_MS =
        1200, /* An agent reports every second. After this, its server's port is tried once a second. */
    SILENT_ATTEMPTS = 3, /* One is enough when the hook has taken the server out of the routes. */
    HUNG_ATTEMPTS = 3,   /* A busy server may miss one. */
    ROUTES_SIZE = 64 * 1024,
};

static struct {
    struct reach reach;
    unsigned n_handled; /* Of reach.n_unanswered. */
} hosts[NODES_MAX];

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

static void cut_off(const struct peer *peer, const struct sockaddr_in6 *server, pid_t pooler)
{
    static bool has_complained;
    int n = pooler > 0 ? pooler_sockets_abort(pooler, leads_to, server) : 0;
    if (n > 0) {
        log_warning(
            "pooler.host_lost",
            "peer=%s connections=%d msg=\"closed PgBouncer's connections to %s, whose host is silent or hangs\"",
            peer->name, n, peer->name);
    } else if (n < 0 && n != -ESRCH && n != -ENOENT && !has_complained) {
        log_warning("pooler.failed",
                    "reason_code=pooler_unguarded message=\"%s\" "
                    "msg=\"cannot close PgBouncer's connections to %s; the hook will do that\"",
                    strerror(-n), peer->name);
        has_complained = true;
    }
}

static bool is_routed(const struct routing *routing, const struct peer *peer)
{
    static char text[ROUTES_SIZE];
    return routes_lead_to(file_head(routing->config->pooler_routes, text, sizeof text), peer->server);
}

/* While a server that hangs is in the routes, its clients have nowhere else to go, and it may yet answer them. */
static bool is_lost(const struct routing *routing, const struct peer *peer, const struct reach *reach)
{
    return reach->n_silent >= SILENT_ATTEMPTS ||
           ((reach->n_silent > 0 || reach->n_unanswered >= HUNG_ATTEMPTS) && !is_routed(routing, peer));
}

void lost_hosts_tick(uv_loop_t *loop, const struct routing *routing, pid_t (*find_pooler)(void))
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        const struct peer *peer = &routing->peers[i];
        struct reach *reach = &hosts[i].reach;
        bool is_overdue = i < routing->n_peers && clock_now_ms() - peer->heard_ms > OVERDUE_MS;
        reach->loop = loop;
        reach->awaits_answer = true;
        reach_tick(reach, is_overdue ? peer->server : "");
        if (reach->n_unanswered == 0) {
            hosts[i].n_handled = 0;
        } else if (reach->n_unanswered != hosts[i].n_handled && is_lost(routing, peer, reach)) {
            hosts[i].n_handled = reach->n_unanswered;
            cut_off(peer, &reach->silent_address, find_pooler());
        }
    }
}
