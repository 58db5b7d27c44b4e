#include "agent/barrier/sockets.h"

#include <dirent.h>
#include <errno.h>
#include <linux/rtnetlink.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/postmaster.h"
#include "cluster/passwords.h"
#include "cluster/probe_role.h"
#include "vip/netlink.h"

static bool has_socket(pid_t pid, uint32_t inode)
{
    const char *wanted = PHRASE("socket:[%u]", inode);
    DIR *fds = opendir(PHRASE("/proc/%d/fd", pid));
    if (fds == NULL) {
        return false;
    }
    bool has = false;
    for (const struct dirent *entry; !has && (entry = readdir(fds)) != NULL;) {
        char target[32] = "";
        has = readlinkat(dirfd(fds), entry->d_name, target, sizeof target - 1) > 0 &&
              strcmp(target, wanted) == 0;
    }
    (void)closedir(fds);
    return has;
}

static int visit_sockets(unsigned state, void (*visit)(struct nlmsghdr *item, void *data), void *data)
{
    int error = netlink_visit_sockets(AF_INET, 1U << state, visit, data);
    return error != 0 ? error : netlink_visit_sockets(AF_INET6, 1U << state, visit, data);
}

static void reset(const struct inet_diag_msg *entry, int *failure)
{
    int error = netlink_destroy_socket(entry->idiag_family, entry->id);
    *failure = error == 0 || error == ENOENT || error == ESTALE ? *failure : error;
}

/* --- Listeners */

struct search {
    pid_t owner;
    struct listeners *found;
};

static void note_listener(struct nlmsghdr *item, void *data)
{
    const struct search *search = data;
    const struct inet_diag_msg *entry = NLMSG_DATA(item);
    if (search->found->n < LISTENERS_MAX && has_socket(search->owner, entry->idiag_inode)) {
        struct listener *listener = &search->found->list[search->found->n++];
        listener->port = entry->id.idiag_sport;
        listener->address.is_ipv6 = entry->idiag_family == AF_INET6;
        (void)memcpy(listener->address.bytes, entry->id.idiag_src, sizeof listener->address.bytes);
    }
}

int sockets_add_listeners(pid_t owner, struct listeners *listeners)
{
    return owner == 0 ? 0 : visit_sockets(TCP_LISTEN, note_listener, &(struct search){owner, listeners});
}

static void note_port(struct nlmsghdr *item, void *data)
{
    uint16_t *port = data;
    *port = ntohs(((const struct inet_diag_msg *)NLMSG_DATA(item))->id.idiag_sport) == *port ? 0 : *port;
}

bool sockets_is_free(uint16_t port)
{
    return visit_sockets(TCP_LISTEN, note_port, &port) == 0 && port != 0;
}

/* --- Clients */

/* "postgres: [CLUSTER_NAME: ]ROLE DATABASE HOST(PORT) ACTIVITY". Only the activity depends on update_process_title. */
uint16_t sockets_parse_client(const char *title, const char *own_role)
{
    const char *const spared[] = {"walsender", INIT_CONTROLLER_ROLE, INIT_REPLICATION_ROLE, own_role};
    for (size_t i = 0; i < sizeof spared / sizeof spared[0]; i++) {
        if (strstr(title, PHRASE(": %s ", spared[i])) != NULL) {
            return 0;
        }
    }
    uint16_t last = 0;
    for (const char *at = strchr(title, '('); at != NULL; at = strchr(at + 1, '(')) {
        char *end;
        unsigned long port = strtoul(at + 1, &end, 10);
        last = *end == ')' && port <= UINT16_MAX ? (uint16_t)port : last;
    }
    return last;
}

/* "logical replication [apply |tablesync ]worker for subscription OID". It would occupy its publisher's slot. */
static bool is_subscriber(const char *title)
{
    return strstr(title, ": logical replication ") != NULL &&
           strstr(title, " worker for subscription ") != NULL;
}

/* One batch of the postmaster's children. */
struct sweep {
    pid_t postmaster, after;
    struct processes children;
    uint16_t ports[PROCESSES_MAX];
    bool subscribes[PROCESSES_MAX];
    int error;
};

static bool is_in_batch(pid_t pid, const void *data)
{
    const struct sweep *sweep = data;
    return pid > sweep->after && process_is_child(pid, &sweep->postmaster);
}

static bool is_from_loopback(const struct inet_diag_msg *entry)
{
    return entry->idiag_family == AF_INET
               ? ntohl(entry->id.idiag_dst[0]) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET
               : memcmp(entry->id.idiag_dst, in6addr_loopback.s6_addr, sizeof entry->id.idiag_dst) == 0;
}

static void reset_if_client(struct nlmsghdr *item, void *data)
{
    struct sweep *sweep = data;
    const struct inet_diag_msg *entry = NLMSG_DATA(item);
    for (size_t i = 0; i < sweep->children.n; i++) {
        if ((sweep->subscribes[i] || sweep->ports[i] == ntohs(entry->id.idiag_dport)) &&
            !is_from_loopback(entry) && has_socket(sweep->children.pids[i], entry->idiag_inode)) {
            reset(entry, &sweep->error);
        }
    }
}

int sockets_reset_clients(pid_t postmaster, const char *own_role)
{
    struct sweep sweep = {.postmaster = postmaster};
    for (;;) {
        size_t n = processes_find(is_in_batch, &sweep, &sweep.children);
        for (size_t i = 0; i < n; i++) {
            char title[1024];
            (void)file_head(PHRASE("/proc/%d/cmdline", sweep.children.pids[i]), title, sizeof title);
            sweep.ports[i] = sockets_parse_client(title, own_role);
            sweep.subscribes[i] = is_subscriber(title);
        }
        int error = visit_sockets(TCP_ESTABLISHED, reset_if_client, &sweep);
        if (error != 0 || n < PROCESSES_MAX) {
            return error != 0 ? error : sweep.error;
        }
        sweep.after = sweep.children.pids[n - 1]; /* /proc lists them in ascending order. */
    }
}

/* --- Silent peers
 *
 * The kernel sends no keepalives while data is unacknowledged, and retransmits for a quarter of an hour instead.
 * TCP_USER_TIMEOUT would shorten that, but also ends a transfer whose receiver has only stopped reading. */

enum {
    SILENT_MS = 25000,
    SILENT_ATTEMPTS = 7, /* They take at least as long, even if the connection was idle before. */
    SILENT_PROBES = 3,   /* Of a closed window. The longer it has been closed, the further apart they are. */
    KEEPALIVE_TIMER = 2,
    WINDOW_TIMER = 4,
};

struct silence {
    pid_t postmaster, pooler;
    bool has_listeners;
    struct listeners listeners;
    struct processes spared;
    int error;
};

static bool is_silent(struct nlmsghdr *item)
{
    struct inet_diag_msg *entry = NLMSG_DATA(item);
    const unsigned attempts = entry->idiag_timer == WINDOW_TIMER ? SILENT_PROBES : SILENT_ATTEMPTS;
    if (entry->idiag_timer == KEEPALIVE_TIMER || entry->idiag_retrans < attempts) {
        return false;
    }
    struct tcp_info info = {0};
    size_t length = NLMSG_PAYLOAD(item, sizeof *entry);
    for (struct rtattr *it = (void *)(entry + 1); RTA_OK(it, length); it = RTA_NEXT(it, length)) {
        if (it->rta_type == INET_DIAG_INFO) {
            (void)memcpy(&info, RTA_DATA(it), RTA_PAYLOAD(it) < sizeof info ? RTA_PAYLOAD(it) : sizeof info);
        }
    }
    return info.tcpi_last_ack_recv >= SILENT_MS;
}

static bool has_accepted(const struct listener *listener, const struct inet_diag_msg *entry)
{
    const struct barrier_address *address = &listener->address;
    return listener->port == entry->id.idiag_sport && address->is_ipv6 == (entry->idiag_family == AF_INET6) &&
           (memcmp(address->bytes, in6addr_any.s6_addr, sizeof address->bytes) == 0 ||
            memcmp(address->bytes, entry->id.idiag_src, sizeof address->bytes) == 0);
}

/* A copy may have taken hours, and holds no locks. WAL senders of standbys have their own timeout. */
static bool serves_repair(pid_t pid, const void *postmaster)
{
    char title[1024];
    (void)file_head(PHRASE("/proc/%d/cmdline", pid), title, sizeof title);
    return (strstr(title, ": walsender ") != NULL || strstr(title, ": " INIT_REPLICATION_ROLE " ") != NULL) &&
           process_is_child(pid, postmaster);
}

static void reset_if_silent(struct nlmsghdr *item, void *data)
{
    struct silence *silence = data;
    if (!is_silent(item)) {
        return;
    }
    if (!silence->has_listeners) { /* Only now, because a pooler may have thousands of files. */
        silence->has_listeners = true;
        (void)sockets_add_listeners(silence->postmaster, &silence->listeners);
        (void)sockets_add_listeners(silence->pooler, &silence->listeners);
        (void)processes_find(serves_repair, &silence->postmaster, &silence->spared);
    }
    for (size_t i = 0; i < silence->spared.n; i++) {
        if (has_socket(silence->spared.pids[i],
                       ((const struct inet_diag_msg *)NLMSG_DATA(item))->idiag_inode)) {
            return;
        }
    }
    for (unsigned i = 0; i < silence->listeners.n; i++) {
        if (has_accepted(&silence->listeners.list[i], NLMSG_DATA(item))) {
            reset(NLMSG_DATA(item), &silence->error);
        }
    }
}

int sockets_reset_silent(pid_t postmaster, pid_t pooler)
{
    struct silence silence = {.postmaster = postmaster, .pooler = pooler};
    int error = visit_sockets(TCP_ESTABLISHED, reset_if_silent, &silence);
    return error != 0 ? error : silence.error;
}
