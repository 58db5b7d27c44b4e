/* /etc/pgregent/vip.yaml, which pgregent-vip and the agent both read. What each key means: docs/reference/vip.md. */
#ifndef VIP_CONFIG_H
#define VIP_CONFIG_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"

#define VIP_FILE_NAME "vip.yaml"

enum vip_port { VIP_SERVER, VIP_POOLER, VIP_PORTS_NR };

struct vip_address {
    int family;
    size_t length;
    uint8_t bytes[sizeof(struct in6_addr)];
    char text[INET6_ADDRSTRLEN]; /* In its standard form. */
};

struct vip_config {
    char cluster[64];
    struct vip_address address;
    uint32_t ports[VIP_PORTS_NR]; /* 0: this host has no such program. */
    char socket[108];             /* Empty: there is no virtual address. */
};

/* False unless @text is a unicast address that other hosts can reach without naming an interface. */
bool vip_address_parse(const char *text, struct vip_address *ret_address);

/* After an error, @ret_config is all zeroes. */
int vip_config_parse(const char *text, size_t length, const char *path, struct vip_config *ret_config,
                     struct error *err);
int vip_config_load(const char *path, struct vip_config *ret_config, struct error *err);

#endif
