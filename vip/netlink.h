/* One request to the kernel, and its answer. */
#ifndef VIP_NETLINK_H
#define VIP_NETLINK_H

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <stddef.h>
#include <stdint.h>

struct netlink_request {
    struct nlmsghdr header;
    uint8_t payload[256];
};

struct netlink_request netlink_begin(uint16_t type, uint16_t flags, const void *body, size_t size);
void netlink_add(struct netlink_request *request, uint16_t attribute, const void *value, size_t size);

/* Calls @visit, which may be NULL, for each item of a dump. Returns 0 or an errno. */
int netlink_ask(int protocol, const struct netlink_request *request,
                void (*visit)(struct nlmsghdr *item, void *data), void *data);

/* The same for the TCP sockets in @states, a bit for each. An item is a struct inet_diag_msg, with INET_DIAG_INFO. */
int netlink_visit_sockets(int family, uint32_t states, void (*visit)(struct nlmsghdr *item, void *data),
                          void *data);
/* Resets a connection. ENOENT and ESTALE mean that it is gone already. */
int netlink_destroy_socket(int family, struct inet_diag_sockid id);

#endif
