/* The replication slots that belong to pgregent, as far as agents know them too. */
#ifndef CLUSTER_SLOT_NAMES_H
#define CLUSTER_SLOT_NAMES_H

#define STANDBY_SLOT_PREFIX "pgregent_"
#define CASCADE_SLOT_PREFIX "pgregentcascade_"
/* Of a host that `join` has not registered yet. Release 0.4.0 drops it like the slot of a node that has left. */
#define JOIN_SLOT_PREFIX STANDBY_SLOT_PREFIX "_join_"

/* A format: makes the slot %1$s retain WAL from now on, unless it does. Only where pgregent uses slots, with two to spare
 * for the copy, and never one that logical consumers wait for: they would take its position for the standby's. */
#define SLOT_RESERVE_SQL                                                                                     \
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '%1$s'"          \
    " AND NOT active AND (restart_lsn IS NULL OR wal_status = 'lost') AND " SLOT_IS_UNLISTED_SQL ";"         \
    "SELECT pg_create_physical_replication_slot('%1$s', true) FROM pg_replication_slots"                     \
    " HAVING bool_or(slot_name = '%1$s') IS NOT true AND " SLOT_IS_UNLISTED_SQL                              \
    " AND count(*) + 2 < current_setting('max_replication_slots')::int"                                      \
    " AND (current_setting('max_slot_wal_keep_size') <> '-1' OR bool_or(slot_name ~ '^" STANDBY_SLOT_PREFIX  \
    "'))"
#define SLOT_IS_UNLISTED_SQL                                                                                 \
    "coalesce(current_setting('synchronized_standby_slots', true), '') !~ '\\m%1$s\\M'"

#endif
