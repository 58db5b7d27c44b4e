/* What controllers, agents and the set-up commands agree on about the passwords of a cluster from `pgregent init`.
 * controller/reconcilers/passwords/reconciler.c explains their rotation.
 *
 * The agent's verb `passwords` takes these arguments, all optional:
 *
 *     passfile   the passwords of the replication role (base/passfile_json.h)
 *     verifiers  {ROLE: VERIFIER} of that passfile's generation. A primary whose roles are older sets them.
 *     compare    the primary's verifier of the replication role
 *     console    a verifier for the user of PgBouncer's console
 *
 * It answers at once, with what has been done so far:
 *
 *     holds       the newest generation of `passfile` is on disk
 *     generation  the one in force in this host's passfile
 *     trouble     why that file cannot be written, or the roles cannot be changed
 *     misfit      its password is not that of `compare`
 *     console     "loaded" once PgBouncer has that verifier, "pending", or "unmanaged"
 *     roles       on the primary: {"generation", "verifiers": {ROLE: VERIFIER}, "expiring": ROLE, "expires": SECONDS} */
#ifndef CLUSTER_PASSWORDS_H
#define CLUSTER_PASSWORDS_H

#include "cluster/probe_role.h"

#define PASSWORDS_VERB "passwords"

#define PASSWORDS_COMMENT "Passwords of generation " /* On the replication role, before that number. */

#define INIT_CONTROLLER_ROLE      "pgregent"
#define INIT_REPLICATION_PASSFILE "/etc/pgregent/replication.pgpass"
#define CONSOLE_USER              "pgregent_console"
#define CONSOLE_PASSFILE_NAME     "console.pgpass" /* Beside the controller's own passfile. */

#endif
