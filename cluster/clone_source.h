/* Where an agent puts a copy, for itself or for `join`, and what it asks about the source as the replication role. */
#ifndef CLUSTER_CLONE_SOURCE_H
#define CLUSTER_CLONE_SOURCE_H

/* In the data directory. Base backups and pg_rewind's callers skip names with PostgreSQL's prefix for temporary files. */
#define WORK_DIRECTORY "pgsql_tmp.pgregent"

/* The copy's own postgresql.auto.conf, set aside in WORK_DIRECTORY. */
#define SOURCE_CONF "source.conf"

/* For the standby. A base backup takes two WAL senders, and the controllers need three more in a failover. */
#define CLONE_SOURCE_HAS_ROOM_SQL                                                                            \
    "SELECT current_setting('max_wal_senders')::int - count(*) >= 5 FROM pg_stat_replication"

/* For the primary, with the name of the copy's last segment: could the copy go on from there? Segments of all
 * timelines are numbered alike, and removed in that order. */
#define CLONE_WAL_IS_KEPT_SQL                                                                                \
    "SELECT EXISTS (SELECT FROM pg_ls_dir('pg_wal', true, false) AS name"                                    \
    " WHERE name ~ '^[0-9A-F]{24}$' AND substr(name, 9) <= substr('%s', 9) COLLATE \"C\")"

#endif
