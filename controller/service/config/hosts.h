/* Comparing hosts and host:port endpoints by their text, without looking names up. */
#ifndef CONFIG_HOSTS_H
#define CONFIG_HOSTS_H

#include <netinet/in.h>
#include <stdbool.h>

/* false: @host is a name. An IPv4 address comes back in its IPv4-mapped form. */
bool host_to_ip(const char *host, struct in6_addr *ret_ip);

/* Ignores letter case, a final dot, and the many spellings of one IPv6 address. */
bool host_is_same(const char *a, const char *b);

bool host_is_loopback(const char *host);
bool host_is_wildcard(const char *host); /* 0.0.0.0 or :: */

bool endpoint_is_same(const char *a, const char *b);

#endif
