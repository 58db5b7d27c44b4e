/* A takeover (docs/internals/protocol.md, R16): a new group of controllers succeeds one that has lost its majority.
 * cli/setup/site_takeover.c has the command, and cli/setup/regroup.c what the other hosts do afterwards. */
#ifndef SETUP_SUCCESSION_H
#define SETUP_SUCCESSION_H

#include "setup/setup.h"

/* --- servers.c. Both log in to the server as the controllers do. */

/* @node is an item of "nodes" in a cluster's status. @ret_server has its "name", "host" and "port", and "is_primary",
 * "timeline", "lsn", and the "group" and "epoch" of its stamp. */
int succession_inspect(const struct setup *setup, const json_t *node, json_t **ret_server, struct error *err);
/* ERR_REFUSED unless the stamp is of one of these groups. */
int succession_check_stamp(const json_t *server, const char *former, const char *group, struct error *err);
/* Ends the former group's sessions, and gives the stamp to @group. Its numbers stay. */
int succession_claim(const struct setup *setup, const json_t *server, const char *former, const char *group,
                     struct error *err);

/* --- forecast.c: what the controller is going to find. It proves that for itself once the standbys are frozen,
 * so a wrong forecast loses no commit. */

struct forecast {
    json_t *doubts;     /* Why acknowledged commits may be lost, as texts. Empty: none are. */
    const char *silent; /* The nodes that do not answer and may matter, as "db1, db2". */
    bool keeps_primary;
    const char *to; /* The node that a forced failover has to name; NULL: the controller can choose. */
};

/* @cluster is the status, @spec the specification as a tree (yaml/tree.h), and @servers has, by name, what
 * succession_inspect() has found on those that answer. */
struct forecast succession_forecast(const json_t *cluster, const json_t *spec, json_t *servers);

/* --- host.c. Each change can be repeated. */

/* The group of a certificate in PEM; "" if there is none. */
const char *succession_group_of(const char *certificate);
const char *succession_draw_group(const char *former);
/* Whether this host's server has the stamp of a successor of @group. */
bool succession_has_begun(const struct setup *setup, const char *group);

/* Stops the controller and what serves the CA, and moves the CA of @former aside if this host has it. */
int succession_retire(const char *former, struct error *err);
/* The servers' CA is kept if it was on this host. Otherwise there is a new one, which is trusted beside the old. */
int succession_make_ca(const char *former, const char *group, struct error *err);
/* Installs the bundle's certificates, except the server's own: clients keep trusting that. */
int succession_install(struct setup *setup, struct error *err);
/* Makes the controller a group of one, which begins the failover when it starts. */
int succession_recover(const struct setup *setup, const char *former, bool keeps_primary, struct error *err);
/* Moves the Raft log of @former aside. */
int succession_drop_log(const char *former, struct error *err);
/* Restarts the agent and the controller, where this host has them. */
int succession_launch(const struct setup *setup, struct error *err);

#endif
