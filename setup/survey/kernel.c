#include "setup/survey/kernel.h"

#include <netinet/in.h> /* Before the kernel's headers, which would repeat it. */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "setup/host/network.h"
#include "vip/netlink.h"

#define TABLE_NAME "pgregent_probe"

bool kernel_resets_connections(void)
{
    struct sockaddr_in name = {0};
    socklen_t length = sizeof name;
    int fd = network_listen("127.0.0.1", 0);
    if (fd < 0 || getsockname(fd, (struct sockaddr *)&name, &length) != 0) {
        return close_keeping_errno(fd, true); /* There is no telling. */
    }
    const struct inet_diag_sockid id = {.idiag_sport = name.sin_port,
                                        .idiag_src = {name.sin_addr.s_addr},
                                        .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}};
    return close_keeping_errno(fd, netlink_destroy_socket(AF_INET, id) == 0);
}

/* A table of the barrier's kind, in a transaction that has no end, and that the kernel therefore takes back. */
static bool has_owned_tables(void)
{
    const struct nfgenmsg batch = {.res_id = htons(NFNL_SUBSYS_NFTABLES)},
                          body = {.nfgen_family = NFPROTO_INET};
    struct netlink_request begin = netlink_begin(NFNL_MSG_BATCH_BEGIN, 0, &batch, sizeof batch);
    struct netlink_request table = netlink_begin(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWTABLE,
                                                 NLM_F_CREATE | NLM_F_ACK, &body, sizeof body);
    netlink_add(&table, NFTA_TABLE_NAME, TABLE_NAME, sizeof TABLE_NAME);
    netlink_add(&table, NFTA_TABLE_FLAGS, &(uint32_t){htonl(NFT_TABLE_F_OWNER)}, sizeof(uint32_t));
    struct iovec parts[] = {{&begin, begin.header.nlmsg_len}, {&table, table.header.nlmsg_len}};
    struct {
        struct nlmsghdr header;
        struct nlmsgerr body;
    } answer = {0};
    int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);
    return close_keeping_errno(
        fd, fd >= 0 && sendmsg(fd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2}, 0) > 0 &&
                recv(fd, &answer, sizeof answer, MSG_DONTWAIT) > 0 && answer.body.error == 0);
}

static bool has_pidfd_getfd(void)
{
    int process = (int)syscall(SYS_pidfd_open, getpid(), 0);
    int fd = process < 0 ? -1 : (int)syscall(SYS_pidfd_getfd, process, process, 0);
    return close_keeping_errno(process, close_keeping_errno(fd, fd >= 0));
}

static void survey_barrier(struct setup *setup)
{
    const char *lack = !has_owned_tables()            ? "nf_tables of Linux 5.13 or later"
                       : !kernel_resets_connections() ? "CONFIG_INET_DIAG_DESTROY"
                                                      : NULL;
    if (lack != NULL) {
        plan_warn(setup,
                  PROBLEM(.code = "kernel_feature_missing",
                          .message = text_printf("The agent cannot turn clients away from a former primary, "
                                                 "because the kernel does not offer %s.",
                                                 lack),
                          .detail = "Clients of PostgreSQL's own port may hang on it after a failover.",
                          .hint = "Upgrade the kernel, or connect through PgBouncer."));
    }
}

static void survey_borrowing(struct setup *setup)
{
    const long scope = strtol(file_text("/proc/sys/kernel/yama/ptrace_scope"), NULL, 10);
    const bool has_pooler = setup->host.pooler != POOLER_NONE;
    if ((!has_pooler && !setup->host.has_archive) || (scope == 0 && has_pidfd_getfd())) {
        return;
    }
    plan_warn(setup,
              PROBLEM(.code = "kernel_feature_missing",
                      .message = text_printf("The agent cannot close the connections of %s, because %s.",
                                             has_pooler ? "PgBouncer to a lost host"
                                                        : "a restore_command that hangs",
                                             scope > 0 ? text_printf("kernel.yama.ptrace_scope is %ld", scope)
                                                       : "the kernel does not offer pidfd_getfd()"),
                      .detail = "Some clients then wait several seconds longer in a failover.",
                      .hint = scope > 0 ? "Set it to 0, if processes may trace the others of their user."
                                        : "That needs Linux 5.6."));
}

void kernel_survey(struct setup *setup)
{
    survey_barrier(setup);
    survey_borrowing(setup);
}
