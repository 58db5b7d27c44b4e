/* A container as a kind of host: one user, one volume, a DNS name for an address, and a supervisor for systemd. */
#ifndef SETUP_CONTAINER_H
#define SETUP_CONTAINER_H

#include "base/container.h"
#include "setup/invitation/token.h"
#include "setup/setup.h"

/* A container's address and subnet can change with each start. */
#define CONTAINER_NETWORKS "0.0.0.0/0,::/0"

/* From its variables. */
struct container {
    const char *name, *address; /* The address is its item of @peers, and the name the first label of that. */
    const char *cluster;
    const char *peers; /* DNS names, separated by commas. Only the first may found the cluster. */
    const char *secret;
    const char *server_names; /* For its certificate, as renewal_parse_names() gives them. */
    const char *application, *application_password_file; /* NULL: none. */
};

/* --- variables.c. ERR_INVALID. */

int container_read(struct container *ret_container, struct error *err);
/* @text is PGREGENT_PEERS. Sets the name, the address and the peers. */
int container_parse_peers(const char *text, const char *name, struct container *container, struct error *err);
int container_read_password(const struct container *container, const char **ret_password, struct error *err);
/* With which the peer at @address is asked. No other peer accepts it. */
struct token container_token(const struct container *container, const char *address);
bool container_is_first(const struct container *container);

/* --- peers.c: what to do with the answers of the peers.
 *
 * @answers has a member for each peer's address, this container's too: its description, or a string that says why there
 * is none. */

/* @system_identifier is that of the cluster which its volume belongs to, or "" if that is empty. */
json_t *container_describe(const struct container *container, const char *system_identifier);
/* For an empty volume. @ret_members has the addresses of the peers to join; none means to found the cluster.
 * ERR_REFUSED says what to wait for. */
int container_choose(const struct container *container, json_t *answers, json_t **ret_members,
                     struct error *err);
/* For a volume that is set up. ERR_INVALID if most peers belong to one other cluster. */
int container_check_origin(const struct container *container, const char *system_identifier, json_t *answers,
                           struct error *err);

/* --- volume.c */

/* Makes what is missing in it. ERR_INVALID: it is not empty, and not this container's. */
int container_open_volume(const struct container *container, struct error *err);
/* Runs initdb, and starts the server. It becomes the cluster's with container_keep_server(). */
int container_create_server(struct setup *setup, struct error *err);
int container_keep_server(struct error *err);
/* For a volume without saved decisions: removes a server that was created but not kept. */
int container_discard_server(struct error *err);
/* Starts what the finished steps have set up. A server that does not start is left to the agent. */
int container_start(const struct setup *setup, struct error *err);

#endif
