/* The ordinary role as which the controllers test the poolers of `pgregent init` (docs/reference/setup.md). */
#ifndef CLUSTER_PROBE_ROLE_H
#define CLUSTER_PROBE_ROLE_H

#define PROBE_ROLE     "pgregent_probe"
#define PROBE_DATABASE "postgres"
/* With the cluster's name, in the directory of the controller's own passfile. It is a file of its own, so that it
 * survives an operator's rewrite of that one. */
#define PROBE_PASSFILE_FORMAT "probe-%s.pgpass"

/* In a specification, it shows that `init` has set the cluster up. */
#define INIT_REPLICATION_ROLE "pgregent_replicator"

#endif
