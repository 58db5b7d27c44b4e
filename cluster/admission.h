/* Hosts outside the network of `init`, which pg_hba.conf admits one by one.
 *
 * `join` has the leader note its host in a memo. The leader sends the list to every agent, which keeps the lines in its
 * pg_hba.conf, so a node that was down gets them when it returns. Revoking a host's certificates withdraws it.
 *
 *     the memo   {"db3": {"address": "10.2.0.11", "witness": false, "since": SECONDS}}
 *     the list   [{"name": "db3", "address": "10.2.0.11", "witness": false, "admitted": true}]
 *
 * The lines of a host that the list does not name stay, so no host is locked out if the memo is lost. */
#ifndef CLUSTER_ADMISSION_H
#define CLUSTER_ADMISSION_H

#include <jansson.h>
#include <stdbool.h>

#define ADMISSION_MEMO "hosts"

enum { ADMISSION_HOSTS_MAX = 100 };

/* An IPv4 or IPv6 address. */
bool admission_is_address(const char *text);

/* A new array. @memo may be NULL. */
json_t *admission_list(const json_t *memo);

/* A new memo. NULL: too many hosts are admitted. */
json_t *admission_add(const json_t *memo, const char *name, const char *address, bool is_witness,
                      json_int_t now_s);

/* The text of a pg_hba.conf for @list, which the caller frees. Only the blocks of `init` change. A node gets a copy of
 * each line that they have for the first network, and a witness only what a controller needs. Lines that a host has
 * already may have been edited, and stay. */
char *admission_apply(const char *rules, const json_t *list);

/* Is this a line of an admitted host? */
bool admission_is_rule(const char *line);

#endif
