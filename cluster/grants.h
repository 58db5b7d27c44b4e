/* The privileges of the roles that `init` creates, as in docs/reference/manual.md. A restore grants them again. */
#ifndef CLUSTER_GRANTS_H
#define CLUSTER_GRANTS_H

#include "base/pg_audit.h"
#include "base/text.h"
#include "cluster/passwords.h"
#include "cluster/probe_role.h"

#define GRANTS_SQL                                                                                           \
    "GRANT CONNECT ON DATABASE postgres TO " INIT_CONTROLLER_ROLE ", " INIT_REPLICATION_ROLE ";"             \
    "ALTER ROLE " INIT_CONTROLLER_ROLE " SET session_preload_libraries = 'plpgsql';"                         \
    "GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),"              \
    " pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO " INIT_REPLICATION_ROLE

#define GRANTS_FROM_14_SQL "ALTER ROLE " INIT_CONTROLLER_ROLE " SET idle_session_timeout = 0"

#define GRANTS_FROM_15_SQL                                                                                   \
    "GRANT pg_monitor, pg_signal_backend, pg_checkpoint TO " INIT_CONTROLLER_ROLE ";"                        \
    "GRANT EXECUTE ON FUNCTION pg_promote(boolean, integer), pg_reload_conf(), pg_wal_replay_resume(),"      \
    " pg_show_all_file_settings(), pg_hba_file_rules(), pg_ident_file_mappings(), pg_switch_wal()"           \
    " TO " INIT_CONTROLLER_ROLE ";"                                                                          \
    "GRANT SELECT ON pg_file_settings, pg_hba_file_rules TO " INIT_CONTROLLER_ROLE ";"                       \
    "GRANT ALTER SYSTEM ON PARAMETER pgregent.stamp, primary_conninfo, primary_slot_name,"                   \
    " synchronous_standby_names, wal_receiver_timeout, wal_receiver_status_interval,"                        \
    " wal_retrieve_retry_interval, recovery_min_apply_delay, max_standby_streaming_delay,"                   \
    " default_transaction_read_only, session_preload_libraries, max_connections, max_prepared_transactions," \
    " max_locks_per_transaction, max_wal_senders, max_worker_processes TO " INIT_CONTROLLER_ROLE

/* From 15 on, if the servers have a restore_command or backups by pgregent. */
#define GRANT_FOR_ARCHIVE_SQL "GRANT ALTER SYSTEM ON PARAMETER restore_command TO " INIT_CONTROLLER_ROLE

#define GRANTS_FROM_17_SQL                                                                                   \
    "GRANT ALTER SYSTEM ON PARAMETER synchronized_standby_slots TO " INIT_CONTROLLER_ROLE ";"                \
    "GRANT EXECUTE ON FUNCTION pg_log_standby_snapshot() TO " INIT_CONTROLLER_ROLE ";"                       \
    "ALTER ROLE " INIT_CONTROLLER_ROLE " SET transaction_timeout = 0;"                                       \
    "ALTER ROLE " INIT_CONTROLLER_ROLE " SET event_triggers = off"

/* Those of the last four that apply to a server of this major version. */
#define GRANTS_FOR_VERSION(version, has_archive)                                                             \
    TEXT("%s; %s; %s; %s", (version) >= 14 ? GRANTS_FROM_14_SQL : "",                                        \
         (version) >= 15 ? GRANTS_FROM_15_SQL : "",                                                          \
         (version) >= 15 && (has_archive) ? GRANT_FOR_ARCHIVE_SQL : "",                                      \
         (version) >= 17 ? GRANTS_FROM_17_SQL : "")

/* Returns the statements, if any are missing, that keep the probes of these roles out of the log. A role that cannot
 * switch for itself (base/pg_audit.h) gets settings: behind a pooler, or before PostgreSQL 15. Each role is marked, so
 * what an operator takes back stays so. */
#define MISSING_EXEMPTIONS_SQL                                                                                 \
    "SELECT string_agg(format(CASE WHEN name = 'pgregent.exempted' OR rolname = '" PROBE_ROLE "'"              \
    " OR current_setting('server_version_num')::int < 150000"                                                  \
    " THEN 'ALTER ROLE %I IN DATABASE postgres SET %s = %L;' ELSE 'GRANT SET ON PARAMETER %2$s TO %1$I;' END," \
    " rolname, name, value), ' ')"                                                                             \
    " FROM pg_roles, (SELECT * FROM " PG_QUIET_SETTINGS_SQL                                                    \
    " UNION VALUES ('pgregent.exempted', 'on')) AS s"                                                          \
    " WHERE rolname IN ('" INIT_CONTROLLER_ROLE "', '" INIT_REPLICATION_ROLE "', '" PROBE_ROLE "')"            \
    " AND NOT rolsuper AND oid NOT IN"                                                                         \
    " (SELECT setrole FROM pg_db_role_setting WHERE 'pgregent.exempted=on' = ANY (setconfig))"

#endif
