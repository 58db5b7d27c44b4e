/* Decides which settings a server needs, and whether that takes a restart. */
#ifndef SETUP_POSTGRES_TUNING_H
#define SETUP_POSTGRES_TUNING_H

#include "setup/postgres/server.h"

/* pg_stat_replication also lists logical consumers, which are in a database, and backups and pg_receivewal, which
 * replay nothing. */
#define FROM_STANDBYS                                                                                        \
    "FROM pg_stat_replication WHERE replay_lsn IS NOT NULL"                                                  \
    " AND pid IN (SELECT pid FROM pg_stat_activity WHERE datid IS NULL)"

/* For the running server of @session. It changes what is needed, and no more. */
void tune_running_server(struct setup *setup, struct session *session);
/* For a new copy of the primary. @session, to the unused cluster that it replaces, may be NULL. */
void tune_clone(struct setup *setup, struct session *session);
/* What the configuration files set, without what is particular to a host or to its role. */
json_t *portable_settings(struct session *session);
/* The same for the declared parameters, which that leaves out. One that waits for a restart has its running value, since
 * only that is known to work. */
json_t *portable_declared_settings(struct session *session);
bool setting_is_local(const char *name);

/* Removes @settings from postgresql.auto.conf, which would override their lines in postgresql.conf. */
void reset_overrides(struct session *session, const json_t *settings);

/* An object of the rows "name=value". */
json_t *read_pairs(const char **pairs);

#endif
