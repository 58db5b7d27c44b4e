#include "vip/netlink.h"

#include <assert.h>
#include <errno.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <stdalign.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { ANSWER_SIZE = 32768, UNFINISHED = -1 };

static void append(struct netlink_request *request, const void *bytes, size_t size)
{
    size_t used = request->header.nlmsg_len - sizeof request->header;
    assert(used + NLMSG_ALIGN(size) <= sizeof request->payload);
    (void)memcpy(request->payload + used, bytes, size);
    request->header.nlmsg_len += (uint32_t)NLMSG_ALIGN(size);
}

struct netlink_request netlink_begin(uint16_t type, uint16_t flags, const void *body, size_t size)
{
    struct netlink_request request = {.header = {.nlmsg_len = sizeof request.header,
                                                 .nlmsg_type = type,
                                                 .nlmsg_flags = NLM_F_REQUEST | flags}};
    append(&request, body, size);
    return request;
}

void netlink_add(struct netlink_request *request, uint16_t attribute, const void *value, size_t size)
{
    const struct nlattr head = {.nla_len = (uint16_t)(sizeof head + size), .nla_type = attribute};
    append(request, &head, sizeof head);
    append(request, value, size);
}

/* A dump ends with NLMSG_DONE, and any other request with NLMSG_ERROR. Both begin with a negative errno, or 0. */
static int read_part(int fd, void (*visit)(struct nlmsghdr *item, void *data), void *data)
{
    alignas(struct nlmsghdr) char bytes[ANSWER_SIZE];
    ssize_t length = recv(fd, bytes, sizeof bytes, 0);
    if (length < 0) {
        return errno == EINTR ? UNFINISHED : errno;
    }
    for (struct nlmsghdr *item = (void *)bytes; NLMSG_OK(item, length); item = NLMSG_NEXT(item, length)) {
        if (item->nlmsg_type == NLMSG_DONE || item->nlmsg_type == NLMSG_ERROR) {
            return -*(int *)NLMSG_DATA(item);
        }
        if (visit != NULL) {
            visit(item, data);
        }
    }
    return UNFINISHED;
}

int netlink_ask(int protocol, const struct netlink_request *request,
                void (*visit)(struct nlmsghdr *item, void *data), void *data)
{
    int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol);
    if (fd < 0) {
        return errno;
    }
    int error = send(fd, request, request->header.nlmsg_len, 0) < 0 ? errno : UNFINISHED;
    while (error == UNFINISHED) {
        error = read_part(fd, visit, data);
    }
    (void)close(fd);
    return error;
}

int netlink_visit_sockets(int family, uint32_t states, void (*visit)(struct nlmsghdr *item, void *data),
                          void *data)
{
    const struct inet_diag_req_v2 body = {.sdiag_family = (uint8_t)family,
                                          .sdiag_protocol = IPPROTO_TCP,
                                          .idiag_ext = 1 << (INET_DIAG_INFO - 1),
                                          .idiag_states = states};
    const struct netlink_request request = netlink_begin(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, &body, sizeof body);
    return netlink_ask(NETLINK_SOCK_DIAG, &request, visit, data);
}

int netlink_destroy_socket(int family, struct inet_diag_sockid id)
{
    const struct inet_diag_req_v2 body = {
        .sdiag_family = (uint8_t)family, .sdiag_protocol = IPPROTO_TCP, .id = id};
    const struct netlink_request request = netlink_begin(SOCK_DESTROY, NLM_F_ACK, &body, sizeof body);
    return netlink_ask(NETLINK_SOCK_DIAG, &request, NULL, NULL);
}
