/* A bundle is everything that one host needs to join, as JSON. Only a container's holds the keys of the CAs. */
#ifndef SETUP_INVITATION_BUNDLE_H
#define SETUP_INVITATION_BUNDLE_H

#include <jansson.h>
#include <stdbool.h>

#include "base/error.h"

/* The certificates of a host, each NAME.crt with NAME.key; ended by NULL. */
extern const char *const bundle_pairs[];

struct bundle {
    const char *name, *address; /* Of the host that it is for. */
    json_int_t expires_s;
    json_t *files; /* "ca.crt", "agent.key" and so on, with their PEM. Empty once they are installed. */

    const char *cluster;
    const char *endpoints; /* Of the controllers, separated by commas. */
    const char *networks;  /* What pg_hba.conf admits, separated by commas. */
    const char *vip;       /* The virtual address; NULL: there is none. */
    /* How pg_hba.conf checks the roles that come through PgBouncer; "" if there is no PgBouncer. */
    const char *client_method;
    const char *clients, *direct_method; /* The subnets of `init --clients` and their method, or both NULL. */
    int guards_pooler; /* The hook for PgBouncer has `guarded: true` on the host that wrote the bundle. */
    int verifies;      /* Every server's certificate is from server-ca.crt. */
    int acks;          /* What durability.acks rises to as standbys join, after Patroni; 0: it does not. */
    const char *controller_password, *replication_password;
    const char *pooler_password; /* Only release 0.2.0 uses it, and refuses a bundle without it. */

    /* The server of the host that wrote the bundle. */
    const char *origin_address;
    int origin_port, version;
    const char *system_identifier;
    const char *first_identifier; /* Only between containers. NULL: the same. */
    json_t *settings;             /* Those of its configuration files that suit any host. */
    json_t *
        declared; /* The same for its declared parameters, until the controllers send this node's. May be NULL. */
    const char *hba, *ident;
    const char *specification; /* Of that node alone, in case the cluster is not adopted yet. */
};

/* Checks every member, since they end up in configuration files. @ret_bundle points into @json. ERR_INVALID. */
int bundle_decode(json_t *json, struct bundle *ret_bundle, struct error *err);
/* The same from text, which must have the certificates too. */
int bundle_parse(const char *text, struct bundle *ret_bundle, struct error *err);
/* NULL if a member is not UTF-8. */
json_t *bundle_encode(const struct bundle *bundle);
const char *bundle_file(const struct bundle *bundle, const char *name);
/* The system identifier at the cluster's founding, by which volumes know each other. A restore may bring another. */
const char *bundle_first_identifier(const struct bundle *bundle);

#endif
