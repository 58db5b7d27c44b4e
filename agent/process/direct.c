#include "agent/process/direct.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/barrier/barrier.h"
#include "agent/files.h"
#include "agent/health/health.h"
#include "agent/local_pooler.h"
#include "agent/postmaster.h"
#include "agent/process/parts.h"
#include "base/address.h"
#include "base/clock.h"

enum { LOOK_EVERY_MS = 4000 }; /* For new processes of PostgreSQL and PgBouncer. */

static struct {
    struct barrier_order order;
    unsigned n_admitted; /* Ever. In a full list the oldest host gives way. */
    int fd;              /* To the barrier, or -1. */
    uint64_t sent_ms;    /* 0: the order has changed since. */
    uint64_t looked_ms;  /* For PgBouncer. */
    bool is_closed, has_complained;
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
    direct.sent_ms = 0;
}

void direct_hear_leader(const struct leader_orders *orders)
{
    for (unsigned i = 0; i < orders->n_controllers; i++) {
        char host[HOST_SIZE];
        uint16_t port;
        if (address_parse(orders->controllers[i], host, sizeof host, &port)) {
            direct_admit_host(host);
        }
    }
    if (*orders->role != '\0') {
        (void)memcpy(direct.order.role, orders->role, sizeof direct.order.role);
    }
}

/* --- The barrier */

bool direct_is_guarded(void)
{
    return path_exists(BARRIER_SOCKET);
}

void direct_describe(struct barrier_status *ret_status)
{
    const char *wish = getenv("PGREGENT_BARRIER");
    ret_status->is_closed = direct.is_closed;
    if (wish == NULL || strcmp(wish, "expected") != 0) {
        return;
    }
    if (direct_is_guarded()) {
        (void)file_head(BARRIER_FAILURE, ret_status->failure, sizeof ret_status->failure);
    } else {
        (void)text_format(ret_status->failure, sizeof ret_status->failure,
                          "pgregent-barrier.service is not running.");
    }
}

static void complain(const struct port *port, int error)
{
    if (port_is_closed(port) && direct.order.postmaster != 0 && !direct.has_complained) {
        log_warning(
            "barrier.failed",
            "reason_code=server_unguarded message=\"%s\" hint=\"See systemctl status pgregent-barrier.\" "
            "msg=\"cannot turn the clients of PostgreSQL away, although %s\"",
            strerror(error), port->reason);
        direct.has_complained = true;
    }
}

static void note_closed(const struct port *port, bool is_closed)
{
    if (is_closed && !direct.is_closed) {
        log_warning("barrier.closed",
                    "reason_code=server_closed "
                    "msg=\"turning the clients of PostgreSQL away, so that they try another host: %s\"",
                    port->reason);
    } else if (!is_closed && direct.is_closed) {
        log_info("barrier.opened", "msg=\"the clients of PostgreSQL are no longer turned away\"");
    }
    direct.is_closed = is_closed;
}

static void hang_up(const struct port *port)
{
    (void)close(direct.fd);
    direct.fd = -1;
    note_closed(port, false);
}

static bool is_connected(void)
{
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = BARRIER_SOCKET};
    if (direct.fd >= 0) {
        return true;
    }
    direct.fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    return connect(direct.fd, (const struct sockaddr *)&address, sizeof address) == 0;
}

/* 0: none listens yet. */
static pid_t find_postmaster(const struct agent_config *config)
{
    struct postmaster postmaster;
    return postmaster_read(config->data_dir, &postmaster) && *postmaster.status != '\0' ? postmaster.pid : 0;
}

static void send_order(const struct agent_config *config, const struct port *port)
{
    const struct routing *routing = health_routing();
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        direct_admit_host(PHRASE("%.*s", (int)strcspn(peer->server, " "), peer->server));
    }
    const pid_t former = direct.order.postmaster;
    direct.order.postmaster = find_postmaster(config);
    /* The decision to admit was made for another start of the server. */
    if (direct.order.postmaster != former && direct.order.rules.action == BARRIER_ADMIT) {
        host_facts_note_start(config);
        direct.sent_ms = 0;
        return;
    }
    direct.sent_ms = clock_now_ms();
    if (!is_connected()) {
        complain(port, errno);
        hang_up(port);
        return;
    }
    if (direct.sent_ms - direct.looked_ms >= LOOK_EVERY_MS) {
        direct.looked_ms = direct.sent_ms;
        direct.order.pooler = pooler_find_process(config);
    }
    (void)send(direct.fd, &direct.order, sizeof direct.order, MSG_NOSIGNAL);
}

static void take_answers(const struct port *port)
{
    struct barrier_answer answer;
    ssize_t length;
    while ((length = recv(direct.fd, &answer, sizeof answer, 0)) == sizeof answer) {
        if (answer.error != 0) {
            complain(port, answer.error);
        }
        note_closed(port, answer.is_closed && port_is_closed(port));
    }
    if (length >= 0 || errno != EAGAIN) {
        hang_up(port);
        direct.sent_ms = 0;
    }
}

void direct_obey(const struct agent_config *config, const struct decision *decision)
{
    const struct barrier_rules *rules = &decision->barrier, *last = &direct.order.rules;
    if (direct.fd >= 0) {
        take_answers(&decision->server);
    }
    if (!health_is_watching()) {
        return;
    }
    if (rules->action != last->action || rules->is_final != last->is_final ||
        rules->has_lease != last->has_lease) {
        direct.order.rules = *rules;
        direct.sent_ms = 0;
        direct.has_complained &= port_is_closed(&decision->server);
    }
    /* A former primary, or a standby that has yet to be compared, may start at any moment. */
    if (clock_now_ms() - direct.sent_ms >=
            (rules->action == BARRIER_ADMIT ? LOOK_EVERY_MS : RENEW_EVERY_MS) ||
        ((rules->action != BARRIER_ADMIT || direct.order.postmaster == 0) &&
         find_postmaster(config) != direct.order.postmaster)) {
        send_order(config, &decision->server);
    }
}
