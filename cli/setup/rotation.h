/* What the files of `rotate certificates` share. rotate_certificates.c describes the mechanism. */
#ifndef CLI_SETUP_ROTATION_H
#define CLI_SETUP_ROTATION_H

#include "base/tls.h"
#include "cli/setup/internal.h"
#include "setup/credentials/company.h"

/* {"id": ID, "hosts": {"db3": why it failed last, or null if it has not been tried}} */
#define ROTATION_FILE CA_DIR "/rotation.json"

/* One pass over the hosts, on the host that has the CA. */
struct rotation {
    struct cli *cli;
    const char *cluster, *id;
    const char *name;        /* Of this host. */
    const char *vip;         /* For the servers' certificates; or NULL. */
    struct tls_context *tls; /* For handshakes that only look at the peer's certificate. */
};

/* When the first of a host's certificates ends, of those that each CA can renew. */
struct host_ends {
    int64_t group_s, server_s;
};

/* --- rotate_call.c. A @host is one of rotation_list_hosts(). */

json_t *rotation_describe_host(const char *address, long agent_port);
/* Sends a message of renew_host.c. ERR_UNREACHABLE: its agent, or a witness's controller, does not answer.
 * ERR_REJECTED: one side refuses the other's certificate. */
int rotation_call(const struct rotation *rotation, const char *name, const json_t *host, json_t *message,
                  json_t **ret_answer, struct error *err);
/* The certificate that its controller, or else its agent, shows. False: that program does not answer. */
bool rotation_look(const struct rotation *rotation, const json_t *host, bool at_controller,
                   struct tls_identity *ret_identity);

/* --- rotate_host.c */

/* Signs a controller's and an operator's certificate for this process, since the host may lack the one, and the other
 * may have expired. Afterwards @rotation->cli uses them. */
int rotation_connect(struct rotation *rotation, const struct setup *setup, struct error *err);

/* The nodes and controllers by name, each with "host", "agent_port" and perhaps "api" and "witness". The primary is
 * first: if its certificates were the last to be valid again, it would be replaced. */
int rotation_list_hosts(const struct rotation *rotation, json_t **ret_hosts, struct error *err);

/* Changes nothing. The errors are those of rotation_call(). */
int rotation_inquire(const struct rotation *rotation, const char *name, const json_t *host,
                     struct host_ends *ret_ends, struct error *err);

/* Until the programs of that one of @hosts use new certificates. */
int rotation_renew_host(const struct rotation *rotation, const char *name, json_t *hosts, struct error *err);

/* Needs no leader: see RENEWAL_PROVISIONAL. */
int rotation_renew_provisionally(const struct rotation *rotation, const char *name, const json_t *host,
                                 struct error *err);

/* --- rotate_quorum.c */

/* If expired certificates keep the controllers from electing a leader, gives those provisional ones. */
void rotation_restore_quorum(const struct rotation *rotation, const struct setup *setup);

/* --- rotate_unit.c */

/* Tries the hosts that are left. With @checks, it first adds those whose certificates are due, and fails if one could
 * not be asked. @ret_failure says why a host is still left; NULL: none is. Returns an exit code. */
typedef int (*rotation_pass)(struct cli *cli, bool checks, json_t **ret_failure);

enum { ROTATION_RETRY_S = 10, ROTATION_CHECK_S = 3600 };

/* Returns an exit code, in each of its processes. */
int serve_rotation(struct cli *cli, rotation_pass pass);

/* --- company_move.c */

/* Reads --server-ca, --server-cert and --server-key. ERR_INVALID. */
int company_choose(const struct cli *cli, struct company *ret_wanted, struct error *err);
/* Returns an exit code. */
int company_move(const struct rotation *rotation, json_t *hosts, struct company wanted);

/* --- company_host.c */

const char *company_challenge(void);
int company_obey(const struct setup *setup, const json_t *message, json_t *answer, struct error *err);

/* Each does nothing if that program is down. A PgBouncer that uses no file of ours is left alone. */
int reload_server(const struct setup *setup, struct error *err);
int reload_pooler(const struct setup *setup, struct error *err);

/* --- renew_host.c */

/* Answers the message on standard input. Returns an exit code. */
int answer_rotation(void);
/* The same for `upgrade --answer` (setup/services/releases.h). */
int answer_upgrade(void);

/* For a container, which has the CAs: renews its certificates if they are due. Returns an exit code. */
int renew_container(struct cli *cli, const struct container *container);

#endif
