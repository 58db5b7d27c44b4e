#include "controller/service/config/hosts.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

#include "base/address.h"
#include "cluster/spec.h"

enum { IPV4_OFFSET = 12 }; /* In an IPv4-mapped address. */

bool host_to_ip(const char *host, struct in6_addr *ret_ip)
{
    (void)inet_pton(AF_INET6, "::ffff:0.0.0.0", ret_ip);
    return inet_pton(AF_INET, host, &ret_ip->s6_addr[IPV4_OFFSET]) == 1 ||
           inet_pton(AF_INET6, host, ret_ip) == 1;
}

static size_t length_without_dot(const char *name)
{
    size_t length = strlen(name);
    return length > 0 && name[length - 1] == '.' ? length - 1 : length;
}

bool host_is_same(const char *a, const char *b)
{
    struct in6_addr ip_a;
    struct in6_addr ip_b;
    if (host_to_ip(a, &ip_a) && host_to_ip(b, &ip_b)) {
        return IN6_ARE_ADDR_EQUAL(&ip_a, &ip_b);
    }
    size_t length = length_without_dot(a);
    return length == length_without_dot(b) && strncasecmp(a, b, length) == 0;
}

bool host_is_loopback(const char *host)
{
    struct in6_addr ip;
    if (!host_to_ip(host, &ip)) {
        return host_is_same(host, "localhost");
    }
    return IN6_IS_ADDR_LOOPBACK(&ip) ||
           (IN6_IS_ADDR_V4MAPPED(&ip) && ip.s6_addr[IPV4_OFFSET] == IN_LOOPBACKNET);
}

bool host_is_wildcard(const char *host)
{
    return host_is_same(host, "0.0.0.0") || host_is_same(host, "::");
}

bool endpoint_is_same(const char *a, const char *b)
{
    char host_a[HOST_SIZE];
    char host_b[HOST_SIZE];
    uint16_t port_a = 0;
    uint16_t port_b = 0;
    return address_parse(a, host_a, sizeof host_a, &port_a) &&
           address_parse(b, host_b, sizeof host_b, &port_b) && port_a == port_b &&
           host_is_same(host_a, host_b);
}
