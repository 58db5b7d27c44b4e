#include "agent/barrier/table.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/tcp.h>
#include <stdalign.h>
#include <string.h>
#include <unistd.h>
/* After glibc's, whose definitions they would otherwise repeat. */
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>

#include "base/text.h"

#define CHAIN "input"

enum {
    PRIORITY = 10, /* After the filter of the virtual address, whose clients have no other host to try. */
    LOOPBACK_INDEX = 1,
    MESSAGE_SIZE_MAX = 768,
    DEPTH_MAX = 5,
};

/* The messages of one transaction. */
static struct {
    alignas(struct nlmsghdr) uint8_t bytes[(BARRIER_HOSTS_MAX + LISTENERS_MAX + 4) * MESSAGE_SIZE_MAX];
    size_t size;
    struct nlmsghdr *message;        /* The last. */
    struct nlattr *nests[DEPTH_MAX]; /* The attributes that are open. */
    unsigned depth;
    char table[32];
} batch;

/* --- Messages */

static void *append(const void *bytes, size_t size)
{
    size_t padded = NLMSG_ALIGN(size);
    assert(batch.size + padded <= sizeof batch.bytes);
    void *place = memcpy(memset(batch.bytes + batch.size, 0, padded), bytes, size);
    batch.size += padded;
    batch.message->nlmsg_len += (uint32_t)padded;
    for (unsigned i = 0; i < batch.depth; i++) {
        batch.nests[i]->nla_len += (uint16_t)padded;
    }
    return place;
}

static void begin_message(uint16_t type, uint16_t flags)
{
    const struct nlmsghdr header = {.nlmsg_type = type, .nlmsg_flags = NLM_F_REQUEST | flags};
    const struct nfgenmsg body = {.nfgen_family = NFPROTO_INET, .res_id = htons(NFNL_SUBSYS_NFTABLES)};
    batch.message = (void *)(batch.bytes + batch.size);
    batch.depth = 0;
    (void)append(&header, sizeof header);
    (void)append(&body, sizeof body);
}

static void put(uint16_t attribute, const void *value, size_t size)
{
    const struct nlattr head = {.nla_len = (uint16_t)(sizeof head + size), .nla_type = attribute};
    (void)append(&head, sizeof head);
    (void)append(value, size);
}

static void put_number(uint16_t attribute, uint32_t number)
{
    put(attribute, &(uint32_t){htonl(number)}, sizeof number);
}

static void put_text(uint16_t attribute, const char *text)
{
    put(attribute, text, strlen(text) + 1);
}

static void nest(uint16_t attribute)
{
    const struct nlattr head = {.nla_len = sizeof head, .nla_type = NLA_F_NESTED | attribute};
    struct nlattr *placed = append(&head, sizeof head);
    assert(batch.depth < DEPTH_MAX);
    batch.nests[batch.depth++] = placed;
}

static void put_data(uint16_t attribute, const void *value, size_t size)
{
    nest(attribute);
    put(NFTA_DATA_VALUE, value, size);
    batch.depth--;
}

/* --- Rules */

static void begin_rule(void)
{
    begin_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND);
    put_text(NFTA_RULE_TABLE, batch.table);
    put_text(NFTA_RULE_CHAIN, CHAIN);
    nest(NFTA_RULE_EXPRESSIONS);
}

static void begin_expression(const char *name)
{
    batch.depth = 1;
    nest(NFTA_LIST_ELEM);
    put_text(NFTA_EXPR_NAME, name);
    nest(NFTA_EXPR_DATA);
}

static void load(enum nft_payload_bases header, size_t offset, size_t size)
{
    begin_expression("payload");
    put_number(NFTA_PAYLOAD_DREG, NFT_REG_1);
    put_number(NFTA_PAYLOAD_BASE, header);
    put_number(NFTA_PAYLOAD_OFFSET, (uint32_t)offset);
    put_number(NFTA_PAYLOAD_LEN, (uint32_t)size);
}

static void match(const void *value, size_t size)
{
    begin_expression("cmp");
    put_number(NFTA_CMP_SREG, NFT_REG_1);
    put_number(NFTA_CMP_OP, NFT_CMP_EQ);
    put_data(NFTA_CMP_DATA, value, size);
}

static void match_meta(enum nft_meta_keys key, const void *value, size_t size)
{
    begin_expression("meta");
    put_number(NFTA_META_DREG, NFT_REG_1);
    put_number(NFTA_META_KEY, key);
    match(value, size);
}

/* In both families the destination follows the source. */
static void match_address(const struct barrier_address *address, bool is_source)
{
    size_t size = address->is_ipv6 ? sizeof(struct in6_addr) : sizeof(struct in_addr);
    size_t source = address->is_ipv6 ? offsetof(struct ip6_hdr, ip6_src) : offsetof(struct iphdr, saddr);
    uint8_t family = address->is_ipv6 ? NFPROTO_IPV6 : NFPROTO_IPV4;
    match_meta(NFT_META_NFPROTO, &family, sizeof family);
    if (is_source || memcmp(address->bytes, in6addr_any.s6_addr, size) != 0) {
        load(NFT_PAYLOAD_NETWORK_HEADER, is_source ? source : source + size, size);
        match(address->bytes, size);
    }
}

/* After NF_ACCEPT, the host's own firewall still applies. */
static void give_verdict(uint32_t verdict)
{
    begin_expression("immediate");
    put_number(NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT);
    nest(NFTA_IMMEDIATE_DATA);
    nest(NFTA_DATA_VERDICT);
    put_number(NFTA_VERDICT_CODE, verdict);
}

static void add_refusal(const struct listener *listener, bool is_silent)
{
    begin_rule();
    match_address(&listener->address, false);
    match_meta(NFT_META_L4PROTO, &(uint8_t){IPPROTO_TCP}, 1);
    load(NFT_PAYLOAD_TRANSPORT_HEADER, offsetof(struct tcphdr, th_dport), sizeof listener->port);
    match(&listener->port, sizeof listener->port);
    load(NFT_PAYLOAD_TRANSPORT_HEADER, offsetof(struct tcphdr, th_flags), 1);
    begin_expression("bitwise");
    put_number(NFTA_BITWISE_SREG, NFT_REG_1);
    put_number(NFTA_BITWISE_DREG, NFT_REG_1);
    put_number(NFTA_BITWISE_LEN, 1);
    put_data(NFTA_BITWISE_MASK, &(uint8_t){TH_SYN | TH_ACK}, 1);
    put_data(NFTA_BITWISE_XOR, &(uint8_t){0}, 1);
    match(&(uint8_t){TH_SYN}, 1);
    if (is_silent) {
        give_verdict(NF_DROP);
    } else {
        begin_expression("reject");
        put_number(NFTA_REJECT_TYPE, NFT_REJECT_TCP_RST);
    }
}

/* --- The table */

static void compose(const struct barrier_order *order, const struct listeners *listeners)
{
    static unsigned serial;
    (void)text_format(batch.table, sizeof batch.table, "pgregent_barrier_%u", serial++);
    batch.size = 0;
    begin_message(NFNL_MSG_BATCH_BEGIN, 0);

    begin_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWTABLE, NLM_F_CREATE | NLM_F_EXCL);
    put_text(NFTA_TABLE_NAME, batch.table);
    put_number(NFTA_TABLE_FLAGS, NFT_TABLE_F_OWNER);

    begin_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWCHAIN, NLM_F_CREATE);
    put_text(NFTA_CHAIN_TABLE, batch.table);
    put_text(NFTA_CHAIN_NAME, CHAIN);
    put_text(NFTA_CHAIN_TYPE, "filter");
    nest(NFTA_CHAIN_HOOK);
    put_number(NFTA_HOOK_HOOKNUM, NF_INET_LOCAL_IN);
    put_number(NFTA_HOOK_PRIORITY, PRIORITY);

    begin_rule();
    match_meta(NFT_META_IIF, &(uint32_t){LOOPBACK_INDEX}, sizeof(uint32_t));
    give_verdict(NF_ACCEPT);
    for (unsigned i = 0; i < order->n_hosts; i++) {
        begin_rule();
        match_address(&order->hosts[i], true);
        give_verdict(NF_ACCEPT);
    }
    for (unsigned i = 0; i < listeners->n; i++) {
        add_refusal(&listeners->list[i], order->only_delays);
    }
    begin_message(NFNL_MSG_BATCH_END, 0);
}

/* The kernel runs the transaction within send(), and answers only to what has failed. */
static int commit(int fd)
{
    struct {
        struct nlmsghdr header;
        struct nlmsgerr body;
    } answer;
    if (send(fd, batch.bytes, batch.size, 0) < 0) {
        return errno;
    }
    if (recv(fd, &answer, sizeof answer, MSG_DONTWAIT) < 0) {
        return errno == EAGAIN ? 0 : errno;
    }
    return -answer.body.error;
}

int table_create(const struct barrier_order *order, const struct listeners *listeners, int *ret_table)
{
    *ret_table = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);
    if (*ret_table < 0) {
        return errno;
    }
    compose(order, listeners);
    int error = commit(*ret_table);
    if (error != 0) {
        table_remove(*ret_table);
        *ret_table = -1;
    }
    return error;
}

void table_remove(int table)
{
    if (table >= 0) {
        (void)close(table);
    }
}
