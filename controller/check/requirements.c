#include "controller/check/requirements.h"

#include <stddef.h>

#include "controller/executor/action.h"

/* Without what MUST be so a cluster is not adopted. */
#define MUST   FINDING_ERROR
#define SHOULD FINDING_WARNING

#define GRANT_ROLES "GRANT pg_monitor, pg_signal_backend, pg_checkpoint TO @;"
#define GRANT_FUNCTIONS                                                                                      \
    "GRANT EXECUTE ON FUNCTION pg_promote(boolean, integer), pg_reload_conf(), pg_wal_replay_resume(),"      \
    " pg_show_all_file_settings() TO @;"
#define GRANT_FILES    "GRANT SELECT ON pg_file_settings TO @;"
#define GRANT_SETTINGS "GRANT ALTER SYSTEM ON PARAMETER # TO @;"
#define EXEMPT         "ALTER ROLE @ SET session_preload_libraries = 'plpgsql';"
#define IS_EXEMPT                                                                                            \
    "(SELECT source = 'user' FROM pg_settings WHERE name = 'session_preload_libraries') IS NOT false"

const char role_script[] =
    "-- If the role is missing, run this on the primary as a superuser, in the database of `login`.\n"
    "-- Before PostgreSQL 15, make the role a superuser instead of the grants.\n"
    "CREATE ROLE @ LOGIN REPLICATION PASSWORD '...';\n" GRANT_ROLES "\n" GRANT_FUNCTIONS "\n" GRANT_FILES
    "\n" GRANT_SETTINGS "\n"
    "-- Optional: keeps new sessions out of a fenced primary. Who has this right "
    "may load any installed library.\n"
    "GRANT ALTER SYSTEM ON PARAMETER session_preload_libraries TO @;\n" EXEMPT;

#define X(name, text) "'" text "', "
const struct requirement required_rights[] = {
    {MUST,
     "pg_has_role('pg_monitor', 'USAGE') AND pg_has_role('pg_signal_backend', 'USAGE')"
     " AND pg_has_role('pg_checkpoint', 'USAGE')",
     "the role must see and end sessions, and write checkpoints", GRANT_ROLES},
    {MUST,
     "has_function_privilege('pg_promote(boolean, integer)', 'EXECUTE')"
     " AND has_function_privilege('pg_reload_conf()', 'EXECUTE')"
     " AND has_function_privilege('pg_wal_replay_resume()', 'EXECUTE')"
     " AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE')",
     "the role must be able to promote, reload and resume replay", GRANT_FUNCTIONS},
    {MUST, "has_table_privilege('pg_file_settings', 'SELECT')",
     "the role must see what the configuration files say", GRANT_FILES},
    {MUST,
     "(SELECT bool_and(has_parameter_privilege(name, 'ALTER SYSTEM'))"
     " FROM unnest(ARRAY[" NEEDED_SETTING_MAP(X) "NULL]) AS name)",
     "the role must be able to change what a failover changes", GRANT_SETTINGS},
    {MUST,
     "has_parameter_privilege('restore_command', 'ALTER SYSTEM')"
     " OR (SELECT setting = '' FROM pg_settings WHERE name = 'restore_command') IS NOT false",
     "restore_command must be empty, or the role able to empty it during a failover",
     "GRANT ALTER SYSTEM ON PARAMETER restore_command TO @; -- this amounts to a shell on the server"},
    {SHOULD, "NOT has_parameter_privilege('session_preload_libraries', 'ALTER SYSTEM') OR " IS_EXEMPT,
     "the role should be exempt from the fence that it may put up", EXEMPT},
    {SHOULD, "NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user)",
     "the role should not be a superuser", "ALTER ROLE @ NOSUPERUSER;"},
    {0},
};

const struct requirement required_old_rights[] = {
    {MUST, "(SELECT rolsuper FROM pg_roles WHERE rolname = current_user)",
     "the role must be a superuser before PostgreSQL 15", "ALTER ROLE @ SUPERUSER;"},
    {MUST, "version >= 140000 OR current_setting('restore_command') = ''",
     "restore_command must be empty before PostgreSQL 14: a failover cannot empty it without a restart",
     "ALTER SYSTEM SET restore_command = ''; -- needs a restart"},
    {SHOULD, IS_EXEMPT, "the role should be exempt from the fence that it may put up", EXEMPT},
    {0},
};

const struct requirement required_settings[] = {
    {MUST, "current_setting('pgregent.stamp', true) <> ''", "pgregent.stamp must be declared",
     "Add this line to postgresql.conf, then SELECT pg_reload_conf(): pgregent.stamp = 'none'"},
    {MUST, "current_setting('wal_level') <> 'minimal'", "wal_level must be replica or logical",
     "ALTER SYSTEM SET wal_level = replica; -- needs a restart"},
    /* Ours to act and to look, of two leaders at a change, and two to clone a node. */
    {MUST, "current_setting('max_wal_senders')::int >= nodes + 6",
     "max_wal_senders must be the number of nodes and 6 more",
     "ALTER SYSTEM SET max_wal_senders = 24; -- needs a restart"},
    {MUST, "current_setting('hot_standby')::bool", "hot_standby must be on",
     "ALTER SYSTEM SET hot_standby = on; -- needs a restart"},
    {MUST, "current_setting('fsync')::bool", "fsync must be on", "ALTER SYSTEM SET fsync = on;"},
    {MUST, "current_setting('synchronous_commit') IN ('on', 'remote_apply')",
     "synchronous_commit must be on or remote_apply", "ALTER SYSTEM SET synchronous_commit = on;"},
    /* Its publisher forgets what it says it has. */
    {SHOULD,
     "acks = 0 OR NOT EXISTS (SELECT FROM pg_subscription"
     " WHERE subenabled AND lower(subsynccommit) NOT IN ('on', 'remote_apply'))",
     "subscriptions should wait for standbys, or a failover loses what only the old primary got",
     "ALTER SUBSCRIPTION ... SET (synchronous_commit = on);"},
    {MUST, "current_setting('recovery_target_timeline') = 'latest'",
     "recovery_target_timeline must be latest", "ALTER SYSTEM RESET recovery_target_timeline;"},
    {MUST,
     "current_setting('primary_slot_name') = '' OR starts_with(current_setting('primary_slot_name'), "
     "'pgregent_')",
     "primary_slot_name must be empty: a new primary has no such slot",
     "ALTER SYSTEM SET primary_slot_name = ''; -- then drop the slot on the primary, and use wal_keep_size"},
    {MUST, "acks < 2 OR current_setting('max_slot_wal_keep_size') <> '-1'",
     "max_slot_wal_keep_size must be set: with two or more acknowledgements standbys stream through slots",
     "ALTER SYSTEM SET max_slot_wal_keep_size = '10GB'; SELECT pg_reload_conf(); -- WAL for a standby that "
     "is gone"},
    {MUST, "acks < 2 OR current_setting('max_replication_slots')::int >= nodes - 1",
     "max_replication_slots must allow one for each standby",
     "ALTER SYSTEM SET max_replication_slots = 20; -- needs a restart"},
    {MUST, "coalesce(current_setting('allow_alter_system', true)::bool, true)",
     "allow_alter_system must be on", "Set allow_alter_system = on in postgresql.conf"},
    {MUST,
     "NOT EXISTS (SELECT FROM pg_settings WHERE source = 'command line'"
     " AND name = ANY (ARRAY[" SETTING_MAP(X) "NULL]))",
     "the server's command line must not fix what a failover changes",
     "Start it without -c for restore_command, session_preload_libraries, #"},
    {MUST, "coalesce(current_setting('idle_session_timeout', true), '0') = '0'",
     "our sessions must not end by themselves", "ALTER ROLE @ SET idle_session_timeout = 0;"},
    {MUST, "coalesce(current_setting('transaction_timeout', true), '0') = '0'",
     "our checkpoints must not be cut short", "ALTER ROLE @ SET transaction_timeout = 0;"},
    {MUST,
     "coalesce(current_setting('event_triggers', true), '') = 'off'"
     " OR NOT EXISTS (SELECT FROM pg_event_trigger WHERE evtevent = 'login' AND evtenabled <> 'D')",
     "our logins must not fire an event trigger: it would fail where nothing can be written",
     "ALTER ROLE @ SET event_triggers = off;"},
    {MUST, "EXISTS (SELECT FROM pg_roles WHERE rolname = replicator AND rolreplication AND NOT rolsuper)",
     "the role of `replication` must exist, with REPLICATION and without SUPERUSER",
     "CREATE ROLE ... LOGIN REPLICATION PASSWORD '...';"},
    {SHOULD, "current_setting('wal_log_hints')::bool OR current_setting('data_checksums')::bool",
     "wal_log_hints or checksums should be on: without them nodes are cloned, not rewound",
     "ALTER SYSTEM SET wal_log_hints = on; -- needs a restart"},
    {SHOULD, "NOT may_lead OR current_setting('recovery_min_apply_delay') = '0'",
     "a node that may be promoted should not delay its replay",
     "Set recovery_min_apply_delay = 0, or promote: never for this node"},
    {SHOULD, "NOT may_lead OR current_setting('max_standby_streaming_delay') <> '-1'",
     "on a node that may be promoted queries should not hold up replay for ever",
     "Set max_standby_streaming_delay = 30s in postgresql.conf, then SELECT pg_reload_conf();"
     " or promote: never for this node"},
    /* Standbys that somebody attaches by hand are called by it, and so are servers in `ps` and in logs. */
    {SHOULD, "current_setting('cluster_name') = node", "cluster_name should be the name of the node",
     "Set cluster_name to that name in postgresql.conf -- needs a restart"},
    {SHOULD,
     "(SELECT setting::int BETWEEN 1000 AND 10000 FROM pg_settings WHERE name = 'wal_sender_timeout')",
     "wal_sender_timeout should be a few seconds", "ALTER SYSTEM SET wal_sender_timeout = '5s';"},
    /* Bug #17379: over a replication connection only the first of several statements was read. */
    {MUST, "version >= 130006 AND version NOT BETWEEN 140000 AND 140001",
     "this minor release misunderstands our questions", "Install the newest one"},
    {SHOULD,
     "CASE version / 10000 WHEN 13 THEN version >= 130021 WHEN 14 THEN version >= 140018"
     " WHEN 15 THEN version >= 150013 WHEN 16 THEN version >= 160009 WHEN 17 THEN version >= 170005 ELSE "
     "true END",
     "after a start this minor release may acknowledge commits that no standby has, and a crash may then lose them",
     "Install the newest one"},
    {0},
};

#undef X

const struct requirement required_files[] = {
    {MUST, "EXISTS (SELECT FROM pg_file_settings WHERE applied)",
     "the configuration files must be free of errors",
     "SELECT sourcefile, sourceline, error FROM pg_file_settings WHERE error IS NOT NULL;"},
    /* As a standby it would stop there, and become a primary when its replay is resumed. Or never start. */
    {MUST,
     "NOT EXISTS (SELECT FROM pg_file_settings WHERE setting <> ''"
     " AND name IN ('recovery_target', 'recovery_target_lsn', 'recovery_target_name', 'recovery_target_time',"
     " 'recovery_target_xid'))",
     "the target of an earlier restore must be gone from the configuration files",
     "ALTER SYSTEM RESET recovery_target_time; -- or whichever it is; or remove it from postgresql.conf"},
    {SHOULD,
     "current_setting('pgregent.stamp', true) <> 'none' OR NOT EXISTS (SELECT FROM pg_file_settings"
     " WHERE sourcefile LIKE '%postgresql.auto.conf' AND name IN ('recovery_min_apply_delay',"
     " 'max_standby_streaming_delay', 'restore_command', 'session_preload_libraries',"
     " 'default_transaction_read_only', 'wal_receiver_status_interval'))",
     "what you want of replay and of new sessions should not stand in postgresql.auto.conf",
     "Move recovery_min_apply_delay, max_standby_streaming_delay, restore_command and the like from"
     " postgresql.auto.conf to postgresql.conf: an adoption or a failover resets them to what is there"},
    {0},
};
