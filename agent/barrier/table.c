#include "agent/barrier/table.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <stdalign.h>
#include <string.h>
#include <unistd.h>
/* After glibc's, whose definitions they would otherwise repeat. */
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>

#include "base/text.h"

#define INPUT  "input"
#define OUTPUT "output"
#define LEASES "leases"

enum {
    PRIORITY = 10, /* After the filter of the virtual address, whose clients have no other host to try. */
    OUTPUT_PRIORITY =
        -500,           /* Before any firewall that could drop a renewal, and before connection tracking. */
    LEASES_MAX = 64,    /* Those that have run out count until the kernel collects them. */
    KEY_TYPE_MARK = 19, /* The program nft needs a type to list the set. */
    LOOPBACK_INDEX = 1,
    MESSAGE_SIZE_MAX = 768,
    DEPTH_MAX = 5,
};

/* The messages of one transaction. */
static struct {
    alignas(struct nlmsghdr) uint8_t bytes[(BARRIER_HOSTS_MAX + 6 * LISTENERS_MAX + 10) * MESSAGE_SIZE_MAX];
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

static void begin_rule(const char *chain)
{
    begin_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND);
    put_text(NFTA_RULE_TABLE, batch.table);
    put_text(NFTA_RULE_CHAIN, chain);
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

static void match_port(uint8_t protocol, uint16_t port, bool is_source)
{
    match_meta(NFT_META_L4PROTO, &protocol, sizeof protocol);
    load(NFT_PAYLOAD_TRANSPORT_HEADER, is_source ? 0 : sizeof port, sizeof port);
    match(&port, sizeof port);
}

static void mask(const void *kept, const void *added, size_t size)
{
    begin_expression("bitwise");
    put_number(NFTA_BITWISE_SREG, NFT_REG_1);
    put_number(NFTA_BITWISE_DREG, NFT_REG_1);
    put_number(NFTA_BITWISE_LEN, (uint32_t)size);
    put_data(NFTA_BITWISE_MASK, kept, size);
    put_data(NFTA_BITWISE_XOR, added, size);
}

static void match_flags(uint8_t among, uint8_t flags)
{
    load(NFT_PAYLOAD_TRANSPORT_HEADER, offsetof(struct tcphdr, th_flags), 1);
    mask(&among, &(uint8_t){0}, 1);
    match(&flags, 1);
}

static void reject(void)
{
    begin_expression("reject");
    put_number(NFTA_REJECT_TYPE, NFT_REJECT_TCP_RST);
}

/* --- Leases */

/* The program nft would list a constant in a form that it cannot read back, which breaks a saved ruleset. */
static void load_lease(enum lease lease)
{
    begin_expression("meta");
    put_number(NFTA_META_DREG, NFT_REG_1);
    put_number(NFTA_META_KEY, NFT_META_MARK);
    mask(&(uint32_t){0}, &(uint32_t){lease}, sizeof(uint32_t));
}

static void match_lease(enum lease lease, bool holds)
{
    load_lease(lease);
    begin_expression("lookup");
    put_text(NFTA_LOOKUP_SET, LEASES);
    put_number(NFTA_LOOKUP_SREG, NFT_REG_1);
    put_number(NFTA_LOOKUP_FLAGS, holds ? 0 : NFT_LOOKUP_F_INV);
}

static void renew_lease(enum lease lease)
{
    load_lease(lease);
    begin_expression("dynset");
    put_text(NFTA_DYNSET_SET_NAME, LEASES);
    put_number(NFTA_DYNSET_OP, NFT_DYNSET_OP_UPDATE);
    put_number(NFTA_DYNSET_SREG_KEY, NFT_REG_1);
}

static void add_leases(void)
{
    begin_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWSET, NLM_F_CREATE);
    put_text(NFTA_SET_TABLE, batch.table);
    put_text(NFTA_SET_NAME, LEASES);
    put_number(NFTA_SET_ID, 1);
    put_number(NFTA_SET_FLAGS, NFT_SET_TIMEOUT | NFT_SET_EVAL);
    put_number(NFTA_SET_KEY_TYPE, KEY_TYPE_MARK);
    put_number(NFTA_SET_KEY_LEN, sizeof(uint32_t));
    put(NFTA_SET_TIMEOUT, &(uint64_t){htobe64(LEASE_MS)}, sizeof(uint64_t));
    nest(NFTA_SET_DESC);
    put_number(NFTA_SET_DESC_SIZE, LEASES_MAX);
    for (uint32_t lease = LEASE_OF_HOST; lease <= LEASE_OF_ORDER; lease++) {
        begin_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWSETELEM, NLM_F_CREATE);
        put_text(NFTA_SET_ELEM_LIST_TABLE, batch.table);
        put_text(NFTA_SET_ELEM_LIST_SET, LEASES);
        nest(NFTA_SET_ELEM_LIST_ELEMENTS);
        nest(NFTA_LIST_ELEM);
        put_data(NFTA_SET_ELEM_KEY, &lease, sizeof lease);
    }
}

/* --- The table */

static void add_chain(const char *name, uint32_t hook, int32_t priority)
{
    begin_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWCHAIN, NLM_F_CREATE);
    put_text(NFTA_CHAIN_TABLE, batch.table);
    put_text(NFTA_CHAIN_NAME, name);
    put_text(NFTA_CHAIN_TYPE, "filter");
    nest(NFTA_CHAIN_HOOK);
    put_number(NFTA_HOOK_HOOKNUM, hook);
    put_number(NFTA_HOOK_PRIORITY, (uint32_t)priority);
}

static void begin_rule_for(const struct listener *listener)
{
    begin_rule(INPUT);
    match_port(IPPROTO_TCP, listener->port, false);
    match_address(&listener->address, false);
}

static void add_rules(const struct barrier_rules *rules, const struct listener *listener, bool is_pooler)
{
    if (rules->has_lease) {
        begin_rule(OUTPUT);
        match_port(IPPROTO_TCP, listener->port, true);
        match_address(&(struct barrier_address){.is_ipv6 = listener->address.is_ipv6}, false);
        match_flags(TH_PUSH, TH_PUSH);
        renew_lease(LEASE_OF_HOST);

        begin_rule_for(listener);
        match_lease(LEASE_OF_HOST, false);
        reject();
    }
    if (rules->action == BARRIER_ADMIT || is_pooler) {
        return;
    }
    begin_rule_for(listener);
    match_flags(TH_SYN | TH_ACK, TH_SYN);
    if (!rules->is_final) {
        match_lease(LEASE_OF_ORDER, true);
    }
    reject();
}

static void compose(const struct barrier_order *order, const struct listeners *server,
                    const struct listeners *pooler, uint16_t renewal_port)
{
    /* Operators save `nft list ruleset` and load it again, which fails for a table that has an owner. With the blank at the
     * end of its name, they load another table, which ends with the program nft. */
    static unsigned serial;
    (void)text_format(batch.table, sizeof batch.table, "pgregent_barrier_%u ", serial++);
    batch.size = 0;
    begin_message(NFNL_MSG_BATCH_BEGIN, 0);

    begin_message(NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWTABLE, NLM_F_CREATE | NLM_F_EXCL);
    put_text(NFTA_TABLE_NAME, batch.table);
    put_number(NFTA_TABLE_FLAGS, NFT_TABLE_F_OWNER);
    add_leases();
    add_chain(INPUT, NF_INET_LOCAL_IN, PRIORITY);
    add_chain(OUTPUT, NF_INET_LOCAL_OUT, OUTPUT_PRIORITY);

    for (enum lease lease = LEASE_OF_HOST; lease <= LEASE_OF_ORDER; lease++) {
        begin_rule(OUTPUT);
        match_meta(NFT_META_OIF, &(uint32_t){LOOPBACK_INDEX}, sizeof(uint32_t));
        match_address(&(struct barrier_address){.bytes = {IN_LOOPBACKNET, 0, 0, 1}}, true);
        match_port(IPPROTO_UDP, renewal_port, true);
        load(NFT_PAYLOAD_TRANSPORT_HEADER, sizeof(struct udphdr), 1);
        match(&(uint8_t){(uint8_t)lease}, 1);
        renew_lease(lease);
        give_verdict(NF_DROP);
    }

    begin_rule(INPUT);
    match_meta(NFT_META_IIF, &(uint32_t){LOOPBACK_INDEX}, sizeof(uint32_t));
    give_verdict(NF_ACCEPT);
    for (unsigned i = 0; i < order->n_hosts; i++) {
        begin_rule(INPUT);
        match_address(&order->hosts[i], true);
        give_verdict(NF_ACCEPT);
    }
    for (unsigned i = 0; i < server->n + pooler->n; i++) {
        add_rules(&order->rules, i < server->n ? &server->list[i] : &pooler->list[i - server->n],
                  i >= server->n);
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

/* A renewal is a datagram to the socket itself. A transaction every second would disturb other users of nftables. */
static int open_renewals(int *ret_fd, uint16_t *ret_port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *own = (struct sockaddr *)&address;
    *ret_fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (*ret_fd < 0 || bind(*ret_fd, own, sizeof address) != 0 ||
        getsockname(*ret_fd, own, &(socklen_t){sizeof address}) != 0 ||
        connect(*ret_fd, own, sizeof address) != 0) {
        return errno;
    }
    *ret_port = address.sin_port;
    return 0;
}

int table_create(const struct barrier_order *order, const struct listeners *server,
                 const struct listeners *pooler, struct table *ret_table)
{
    uint16_t port = 0;
    *ret_table = (struct table){.exists = true,
                                .renewals = -1,
                                .owner = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER)};
    int error = ret_table->owner < 0 ? errno : open_renewals(&ret_table->renewals, &port);
    if (error == 0) {
        compose(order, server, pooler, port);
        error = commit(ret_table->owner);
    }
    error = error != 0 ? error : table_renew(ret_table, LEASE_OF_HOST);
    if (error != 0) {
        table_remove(ret_table);
    }
    return error;
}

/* The rule drops the datagram after the renewal, so EPERM means success. */
int table_renew(const struct table *table, enum lease lease)
{
    if (!table->exists) {
        return 0;
    }
    return send(table->renewals, &(uint8_t){(uint8_t)lease}, 1, 0) >= 0 ? ENOENT : errno == EPERM ? 0 : errno;
}

void table_remove(struct table *table)
{
    if (table->exists) {
        (void)close(table->owner);
        (void)close(table->renewals);
    }
    *table = (struct table){0};
}
