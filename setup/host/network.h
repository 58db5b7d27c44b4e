/* The addresses of this host. */
#ifndef SETUP_HOST_NETWORK_H
#define SETUP_HOST_NETWORK_H

#include <stdbool.h>

#include "base/error.h"

/* An IPv4 or IPv6 address in its standard form; NULL if @text is none. */
const char *network_normalize(const char *text);
/* A DNS name in lower case that fits wherever an address does. Containers have one for their address. */
bool network_is_name(const char *text);
/* Its IPv4 address; NULL if it has none. */
const char *network_resolve(const char *name);
/* Removes blanks, and makes a subnet of each host's address. 10.0.3.0 stays, since it more likely lacks its mask. */
const char *network_tidy_list(const char *text);
/* "10.0.0.0/24,fd00::/64", as pg_hba.conf accepts each item. */
bool network_is_list(const char *text);
/* A public subnet in @list with bits set beyond its length, as the typo 10.0.3.0/2 has; NULL: there is none. */
const char *network_find_inexact(const char *list);
/* A name is covered only by a subnet that has all addresses. */
bool network_covers(const char *list, const char *address);
/* Whether no address of @subnet is routed on the Internet. */
bool network_is_private(const char *subnet);

/* The subnet of the interface that has @address; NULL if no interface has it. */
const char *network_of(const char *address);
/* The only address of this host, IPv4 before IPv6, or else that of the default route. ERR_REFUSED. */
int network_find_address(const char **ret_address, struct error *err);
/* The address from which this host reaches @address; NULL if there is no route. Sends nothing. */
const char *network_source_for(const char *address);

/* A TCP socket with time limits on each operation, or -1 with errno set. */
int network_connect(const char *address, int port);
int network_listen(const char *address, int port);
/* Whether a program accepts connections there. */
bool network_is_open(const char *address, int port);

#endif
