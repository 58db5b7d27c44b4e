#include "setup/host/network.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "base/filesystem.h"
#include "setup/host/system.h"
#include "setup/host/text.h"

enum { TIMEOUT_S = 10, BACKLOG = 512, ANY_PORT = 9, NAME_LENGTH_MAX = 63 };

struct ip {
    int family;
    size_t length;
    unsigned char bytes[16];
};

static bool ip_parse(const char *text, struct ip *ret_ip)
{
    bool is_v6 = strchr(text, ':') != NULL;
    *ret_ip = (struct ip){.family = is_v6 ? AF_INET6 : AF_INET, .length = is_v6 ? 16 : 4};
    return inet_pton(ret_ip->family, text, ret_ip->bytes) == 1;
}

static const char *ip_format(const struct ip *ip)
{
    char text[INET6_ADDRSTRLEN] = "";
    (void)inet_ntop(ip->family, ip->bytes, text, sizeof text);
    return text_printf("%s", text);
}

static bool ip_of_socket(const struct sockaddr *address, struct ip *ret_ip)
{
    if (address == NULL || (address->sa_family != AF_INET && address->sa_family != AF_INET6)) {
        return false;
    }
    bool is_v6 = address->sa_family == AF_INET6;
    *ret_ip = (struct ip){.family = address->sa_family, .length = is_v6 ? 16 : 4};
    (void)memcpy(ret_ip->bytes,
                 is_v6 ? (const void *)&((const struct sockaddr_in6 *)address)->sin6_addr
                       : (const void *)&((const struct sockaddr_in *)address)->sin_addr,
                 ret_ip->length);
    return true;
}

static void ip_mask(struct ip *ip, size_t bits)
{
    for (size_t bit = bits; bit < ip->length * 8; bit++) {
        ip->bytes[bit / 8] &= (unsigned char)~(0x80U >> bit % 8);
    }
}

static bool subnet_parse(const char *text, struct ip *ret_ip, size_t *ret_bits)
{
    char **parts = text_split(text, '/');
    if (parts[0] == NULL || parts[1] == NULL || parts[2] != NULL || !ip_parse(parts[0], ret_ip) ||
        *parts[1] == '\0' || parts[1][strspn(parts[1], "0123456789")] != '\0' ||
        text[strlen(text) - 1] == '/') {
        return false;
    }
    *ret_bits = strtoul(parts[1], NULL, 10);
    return *ret_bits <= ret_ip->length * 8;
}

const char *network_normalize(const char *text)
{
    struct ip ip;
    return ip_parse(text, &ip) ? ip_format(&ip) : NULL;
}

bool network_is_name(const char *text)
{
    size_t length = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789._-");
    return islower((unsigned char)*text) && text[length] == '\0' && length <= NAME_LENGTH_MAX &&
           text[length - 1] != '.' && strstr(text, "..") == NULL;
}

const char *network_resolve(const char *name)
{
    struct addrinfo *found = NULL;
    struct ip ip;
    if (getaddrinfo(name, NULL, &(struct addrinfo){.ai_family = AF_INET, .ai_socktype = SOCK_STREAM},
                    &found) != 0) {
        return NULL;
    }
    const char *address = ip_of_socket(found->ai_addr, &ip) ? ip_format(&ip) : NULL;
    freeaddrinfo(found);
    return address;
}

const char *network_tidy_list(const char *text)
{
    const char *list = "";
    for (text += strspn(text, ", \t"); *text != '\0'; text += strspn(text, ", \t")) {
        const char *item = text_printf("%.*s", (int)strcspn(text, ", \t"), text);
        const bool is_host =
            network_normalize(item) != NULL && !ends_with(item, ".0") && !ends_with(item, ":");
        list = text_printf("%s%s%s%s", list, *list != '\0' ? "," : "", item,
                           !is_host                    ? ""
                           : strchr(item, ':') != NULL ? "/128"
                                                       : "/32");
        text += strlen(item);
    }
    return list;
}

bool network_is_list(const char *text)
{
    struct ip ip;
    size_t bits;
    char **item = text_split(text, ',');
    while (*item != NULL && subnet_parse(*item, &ip, &bits)) {
        item++;
    }
    return *text != '\0' && *item == NULL;
}

const char *network_find_inexact(const char *list)
{
    struct ip ip;
    size_t bits;
    for (char **item = text_split(list, ','); *item != NULL && subnet_parse(*item, &ip, &bits); item++) {
        struct ip masked = ip;
        ip_mask(&masked, bits);
        if (memcmp(masked.bytes, ip.bytes, ip.length) != 0 && !network_is_private(*item)) {
            return *item;
        }
    }
    return NULL;
}

bool network_is_private(const char *subnet)
{
    static const char ranges[] = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10,127.0.0.0/8,"
                                 "169.254.0.0/16,fc00::/7,fe80::/10,::1/128";
    struct ip ip, range;
    size_t bits, range_bits;
    for (char **item = text_split(ranges, ','); *item != NULL && subnet_parse(subnet, &ip, &bits); item++) {
        if (subnet_parse(*item, &range, &range_bits) && bits >= range_bits &&
            network_covers(*item, ip_format(&ip))) {
            return true;
        }
    }
    return false;
}

bool network_covers(const char *list, const char *address)
{
    if (network_is_name(address)) {
        return text_lists(list, "0.0.0.0/0");
    }
    for (char **item = text_split(list, ','); *item != NULL; item++) {
        struct ip subnet, ip;
        size_t bits;
        if (subnet_parse(*item, &subnet, &bits) && ip_parse(address, &ip) && ip.family == subnet.family) {
            ip_mask(&subnet, bits);
            ip_mask(&ip, bits);
            if (memcmp(ip.bytes, subnet.bytes, ip.length) == 0) {
                return true;
            }
        }
    }
    return false;
}

const char *network_of(const char *address)
{
    struct ifaddrs *all = NULL;
    const char *subnet = NULL;
    (void)getifaddrs(&all);
    for (const struct ifaddrs *it = all; it != NULL && subnet == NULL; it = it->ifa_next) {
        struct ip ip, mask;
        if (ip_of_socket(it->ifa_addr, &ip) && ip_of_socket(it->ifa_netmask, &mask) &&
            strcmp(ip_format(&ip), address) == 0) {
            size_t bits = 0;
            for (size_t i = 0; i < mask.length; i++) {
                bits += (size_t)__builtin_popcount(mask.bytes[i]);
            }
            ip_mask(&ip, bits);
            subnet = text_printf("%s/%zu", ip_format(&ip), bits);
        }
    }
    freeifaddrs(all);
    return subnet;
}

/* "" if there is none. */
static const char *find_default_interface(void)
{
    const char *routes = file_text("/proc/net/route");
    for (char **line = text_split(routes, '\n'); *line != NULL; line++) {
        char **columns = text_split(*line, '\t');
        if (columns[0] != NULL && columns[1] != NULL && strcmp(columns[1], "00000000") == 0) {
            return columns[0];
        }
    }
    return "";
}

/* How many addresses of @family other hosts might reach, on @interface unless that is NULL. */
static unsigned count_addresses(int family, const char *interface, const char **ret_address)
{
    struct ifaddrs *all = NULL;
    unsigned n = 0;
    (void)getifaddrs(&all);
    for (const struct ifaddrs *it = all; it != NULL; it = it->ifa_next) {
        struct ip ip;
        if (ip_of_socket(it->ifa_addr, &ip) && ip.family == family &&
            (it->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP &&
            !network_covers("169.254.0.0/16,fe80::/10", ip_format(&ip)) &&
            (interface == NULL || strcmp(interface, it->ifa_name) == 0)) {
            *ret_address = ip_format(&ip);
            n++;
        }
    }
    freeifaddrs(all);
    return n;
}

int network_find_address(const char **ret_address, struct error *err)
{
    unsigned n = count_addresses(AF_INET, NULL, ret_address);
    n = n == 0  ? count_addresses(AF_INET6, NULL, ret_address)
        : n > 1 ? count_addresses(AF_INET, find_default_interface(), ret_address)
                : n;
    return n == 1 ? ERR_OK
                  : error_report(
                        err, ERR_REFUSED,
                        PROBLEM(.code = "address_unknown",
                                .message = "cannot tell at which address the other hosts reach this one",
                                .hint = "Pass it with --address."));
}

/* A socket, and in @ret_name the address to bind or connect it to. */
static int open_socket(const char *address, int port, int type, struct sockaddr_storage *ret_name)
{
    const struct timeval limit = {.tv_sec = TIMEOUT_S};
    *ret_name = (struct sockaddr_storage){0};
    if (uv_ip4_addr(address, port, (struct sockaddr_in *)ret_name) != 0 &&
        uv_ip6_addr(address, port, (struct sockaddr_in6 *)ret_name) != 0) {
        errno = EINVAL;
        return -1;
    }
    int fd = socket(ret_name->ss_family, type | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    }
    return fd;
}

static int give_up(int fd)
{
    errno = errno == EINPROGRESS ? ETIMEDOUT : errno;
    (void)close_keeping_errno(fd, false);
    return -1;
}

static int dial(const char *address, int port, int type)
{
    struct sockaddr_storage name;
    int fd = open_socket(address, port, type, &name);
    return fd >= 0 && connect(fd, (struct sockaddr *)&name, sizeof name) == 0 ? fd : give_up(fd);
}

int network_connect(const char *address, int port)
{
    return dial(address, port, SOCK_STREAM);
}

bool network_is_open(const char *address, int port)
{
    int fd = network_connect(address, port);
    return close_keeping_errno(fd, fd >= 0);
}

const char *network_source_for(const char *address)
{
    struct sockaddr_storage name = {0};
    socklen_t length = sizeof name;
    struct ip ip;
    int fd = dial(address, ANY_PORT, SOCK_DGRAM);
    bool is_known = fd >= 0 && getsockname(fd, (struct sockaddr *)&name, &length) == 0 &&
                    ip_of_socket((struct sockaddr *)&name, &ip);
    (void)give_up(fd);
    return is_known ? ip_format(&ip) : NULL;
}

int network_listen(const char *address, int port)
{
    struct sockaddr_storage name;
    int fd = open_socket(address, port, SOCK_STREAM, &name);
    return fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
                   bind(fd, (struct sockaddr *)&name, sizeof name) == 0 && listen(fd, BACKLOG) == 0
               ? fd
               : give_up(fd);
}
