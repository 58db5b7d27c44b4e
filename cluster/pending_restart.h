/* Which parameters wait for a restart. */
#ifndef CLUSTER_PENDING_RESTART_H
#define CLUSTER_PENDING_RESTART_H

/* A condition on a row of pg_settings. PostgreSQL leaves the flag set when a line that never took effect is removed. */
#define PENDING_RESTART_SQL                                                                                  \
    "pending_restart AND (source = 'configuration file'"                                                     \
    " OR lower(name) IN (SELECT lower(line.name) FROM pg_show_all_file_settings() AS line))"

#endif
