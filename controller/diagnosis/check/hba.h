/* Decides whether a node's pg_hba.conf would refuse a login from another host. Pure. */
#ifndef CHECK_HBA_H
#define CHECK_HBA_H

#include "controller/diagnosis/snapshot/rules.h"

struct hba_login {
    const char *database; /* NULL: physical replication. */
    const char *role;
    const json_t *groups; /* The role, and those that it is in. */
    const char *address;
    bool has_tls; /* The server offers it. */
};

/* True only if the login is certain to be refused. A rule that only the server can evaluate, such as one with a host
 * name, is assumed to admit it. */
bool hba_refuses(const struct access_rules *rules, struct hba_login login);

/* Does a `reject` turn away every login of @role over TCP, whatever its address and database? */
bool hba_bans(const struct access_rules *rules, const char *role, const json_t *groups);

#endif
