#include "vip/connections.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <string.h>

#include "base/log.h"
#include "vip/netlink.h"

struct walk {
    const struct vip_config *config;
    bool aborts;
    unsigned only_port;
    bool has[VIP_PORTS_NR];
    unsigned n_aborted;
    int error; /* Of a connection that is still there. */
};

static void visit_socket(struct nlmsghdr *item, void *data)
{
    struct walk *walk = data;
    const struct vip_address *address = &walk->config->address;
    const struct inet_diag_msg *entry = NLMSG_DATA(item);
    if (memcmp(entry->id.idiag_src, address->bytes, address->length) != 0) {
        return;
    }
    for (enum vip_port port = 0; port < VIP_PORTS_NR; port++) {
        walk->has[port] |= ntohs(entry->id.idiag_sport) == walk->config->ports[port];
    }
    if (walk->aborts && (walk->only_port == 0 || ntohs(entry->id.idiag_sport) == walk->only_port)) {
        const int error = netlink_destroy_socket(address->family, entry->id);
        walk->n_aborted += error == 0;
        walk->error = error == 0 || error == ENOENT || error == ESTALE ? walk->error : error;
    }
}

static bool visit_all(struct walk *walk)
{
    const uint32_t open = 1U << TCP_SYN_RECV | 1U << TCP_ESTABLISHED | 1U << TCP_CLOSE_WAIT;
    return netlink_visit_sockets(walk->config->address.family, open, visit_socket, walk) == 0;
}

void connections_find(const struct vip_config *config, bool ret_has[VIP_PORTS_NR])
{
    struct walk walk = {.config = config};
    bool is_known = visit_all(&walk);
    for (enum vip_port port = 0; port < VIP_PORTS_NR; port++) {
        ret_has[port] = !is_known || walk.has[port];
    }
}

unsigned connections_abort(const struct vip_config *config, unsigned port)
{
    struct walk walk = {.config = config, .aborts = true, .only_port = port};
    static bool has_complained;
    (void)visit_all(&walk);
    if (walk.error != 0 && !has_complained) {
        log_warning("vip.failed",
                    "reason_code=kernel_feature_missing message=\"%s\" hint=\"The kernel needs "
                    "CONFIG_INET_DIAG_DESTROY.\" msg=\"cannot reset the connections to the virtual address\"",
                    strerror(walk.error));
        has_complained = true;
    }
    return walk.n_aborted;
}
