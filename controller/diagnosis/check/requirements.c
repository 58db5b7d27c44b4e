#include "controller/diagnosis/check/requirements.h"

#include <string.h>

#include "cluster/postgres_releases.h"
#include "cluster/reasons.h"
#include "controller/act/steps/catch_up.h"
#include "controller/act/steps/configure.h"
#include "controller/act/steps/settings.h"
#include "controller/diagnosis/snapshot/value.h"

/* A cluster that fails a MUST is not adopted. */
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

#define RELOAD  " SELECT pg_reload_conf();"
#define RESTART " -- then restart the server"

/* @condition, for a requirement that applies only when @premise holds. */
#define WHEN(premise, condition) "CASE WHEN " premise " THEN " condition " END"
#define RECOVERY_TARGETS                                                                                     \
    "('recovery_target', 'recovery_target_lsn', 'recovery_target_name', 'recovery_target_time',"             \
    " 'recovery_target_xid')"

const char role_script[] =
    "-- If the role is missing, run this on the primary as a superuser, in the database login.dbname.\n"
    "-- Before PostgreSQL 15, make the role a superuser instead of granting these privileges.\n"
    "CREATE ROLE @ LOGIN REPLICATION PASSWORD '...';\n" GRANT_ROLES "\n" GRANT_FUNCTIONS "\n" GRANT_FILES
    "\n" GRANT_SETTINGS "\n"
    "-- Optional: lets pgregent check that each candidate would admit the other nodes.\n" GRANT_HBA "\n"
    "-- Optional: keeps new sessions out of a fenced primary. It allows loading any installed library.\n"
    "GRANT ALTER SYSTEM ON PARAMETER session_preload_libraries TO @;\n" EXEMPT;

#define EXEMPT_TEXTS                                                                                         \
    "the controllers' role can log in to a fenced server",                                                   \
        "the controllers' role has no session_preload_libraries of its own, so a fence could lock it out",   \
        EXEMPT

#define X(name, text) "'" text "', "
const struct requirement required_rights[] = {
    {MUST, EFFECT_UNUSABLE,
     "pg_has_role('pg_monitor', 'USAGE') AND pg_has_role('pg_signal_backend', 'USAGE')"
     " AND pg_has_role('pg_checkpoint', 'USAGE')",
     "the controllers' role can monitor, end sessions and run CHECKPOINT",
     "the controllers' role lacks pg_monitor, pg_signal_backend or pg_checkpoint", GRANT_ROLES,
     .code = "missing_privilege"},
    {MUST, EFFECT_UNUSABLE,
     "has_function_privilege('pg_promote(boolean, integer)', 'EXECUTE')"
     " AND has_function_privilege('pg_reload_conf()', 'EXECUTE')"
     " AND has_function_privilege('pg_wal_replay_resume()', 'EXECUTE')"
     " AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE')",
     "the controllers' role can promote, reload and resume replay",
     "the controllers' role lacks EXECUTE on pg_promote, pg_reload_conf, pg_wal_replay_resume or"
     " pg_show_all_file_settings",
     GRANT_FUNCTIONS, .code = "missing_privilege"},
    {MUST, EFFECT_UNUSABLE, "has_table_privilege('pg_file_settings', 'SELECT')",
     "the controllers' role can read pg_file_settings", "the controllers' role cannot read pg_file_settings",
     GRANT_FILES, .code = "missing_privilege"},
    {MUST, EFFECT_UNUSABLE,
     "(SELECT bool_and(has_parameter_privilege(name, 'ALTER SYSTEM'))"
     " FROM unnest(ARRAY[" NEEDED_SETTING_MAP(X) "NULL]) AS name)",
     "the controllers' role can change the settings that a failover changes",
     "the controllers' role lacks ALTER SYSTEM on a setting that a failover changes", GRANT_SETTINGS,
     .code = "missing_privilege"},
    {MUST, EFFECT_UNUSABLE,
     "has_parameter_privilege('restore_command', 'ALTER SYSTEM')"
     " OR (SELECT setting = '' FROM pg_settings WHERE name = 'restore_command') IS NOT false",
     "restore_command is empty, or a failover can clear it",
     "restore_command must be empty unless the controllers' role may clear it during a failover",
     "GRANT ALTER SYSTEM ON PARAMETER restore_command TO @; -- this amounts to shell access to the server",
     .code = "restore_command_not_clearable"},
    {SHOULD, 0, WHEN("has_parameter_privilege('session_preload_libraries', 'ALTER SYSTEM')", IS_EXEMPT),
     EXEMPT_TEXTS, .code = "fence_locks_out_controllers"},
    {SHOULD, 0, "NOT (SELECT rolsuper FROM pg_roles WHERE rolname = current_user)",
     "the controllers' role is not a superuser",
     "the controllers' role is a superuser, which it does not need", "ALTER ROLE @ NOSUPERUSER;",
     .code = "excess_privilege"},
    {0},
};

const struct requirement required_old_rights[] = {
    {MUST, EFFECT_UNUSABLE, "(SELECT rolsuper FROM pg_roles WHERE rolname = current_user)",
     "the controllers' role is a superuser, as PostgreSQL 13 and 14 require",
     "the controllers' role is not a superuser, which PostgreSQL 13 and 14 require",
     "ALTER ROLE @ SUPERUSER;", .code = "missing_privilege"},
    {MUST, EFFECT_UNUSABLE, WHEN("version < 140000", "current_setting('restore_command') = ''"),
     "restore_command is empty",
     "restore_command must be empty on PostgreSQL 13, where a failover cannot clear it without a restart",
     "ALTER SYSTEM SET restore_command = '';" RESTART, .code = "restore_command_not_clearable"},
    {SHOULD, 0, IS_EXEMPT, EXEMPT_TEXTS, .code = "fence_locks_out_controllers"},
    {0},
};

const struct requirement required_settings[] = {
    {MUST, EFFECT_UNUSABLE, "coalesce(current_setting('pgregent.stamp', true), '') <> ''",
     "pgregent.stamp is declared", "pgregent.stamp is not declared",
     "Add this line to postgresql.conf and reload: pgregent.stamp = 'none'", .code = "stamp_not_declared"},
    {SHOULD, 0,
     "(SELECT pg_has_role(datdba, session_user, 'MEMBER') FROM pg_database WHERE datname = current_database())",
     "no ordinary role owns the database login.dbname",
     "an ordinary role owns the database login.dbname, and could keep the controllers out of it",
     "ALTER DATABASE ... OWNER TO postgres;", .code = "excess_privilege"},
    {SHOULD, 0, "version / 10000 <= " POSTGRES_NEWEST_TESTED,
     "pgregent has been tested with this PostgreSQL release", UNTESTED_RELEASE, UNTESTED_RELEASE_HINT,
     .code = "release_untested"},
    {MUST, EFFECT_UNFIT, "current_setting('wal_level') <> 'minimal'", "wal_level supports standbys",
     "wal_level is minimal, which does not support standbys", "ALTER SYSTEM SET wal_level = replica;" RESTART,
     .code = "replication_not_possible"},
    /* The controllers' sessions, those of two leaders at a change, and two to clone a node. */
    {MUST, EFFECT_UNFIT, "current_setting('max_wal_senders')::int >= nodes + 6",
     "max_wal_senders is enough for the standbys and the controllers",
     "max_wal_senders is less than the number of nodes plus 6, too few for standbys and controllers",
     "ALTER SYSTEM SET max_wal_senders = 24; -- then restart the servers, standbys first",
     .code = "too_few_wal_senders"},
    /* After a promotion: the other standbys, the leader and two delegates. */
    {MUST, EFFECT_UNFIT,
     "CASE WHEN may_lead AND pg_is_in_recovery() AND current_setting('max_wal_senders')::int >= nodes + 6"
     " THEN current_setting('max_wal_senders')::int >= nodes + 2 + (SELECT count(*)"
     " FROM pg_stat_get_wal_senders() JOIN pg_stat_get_activity(NULL) USING (pid)"
     " WHERE application_name NOT LIKE 'pgregent%' AND application_name !~ '_(e[0-9]+|cascade)$') END",
     "enough WAL senders are free for a promotion",
     "other programs use so many of its WAL senders that the standbys could not connect after a promotion",
     "End some of those in pg_stat_replication, or raise max_wal_senders on all nodes.",
     .code = "too_few_wal_senders"},
    {MUST, 0, "current_setting('hot_standby')::bool", "hot_standby is on",
     "hot_standby is off, so this node would refuse the controllers as a standby",
     "ALTER SYSTEM SET hot_standby = on;" RESTART, .code = "replication_not_possible"},
    {MUST, EFFECT_NOT_DURABLE, "current_setting('fsync')::bool", "fsync is on",
     "fsync is off, so a crash can lose acknowledged commits", "ALTER SYSTEM SET fsync = on;" RELOAD,
     .code = "weak_durability"},
    {MUST, EFFECT_NOT_DURABLE, "current_setting('synchronous_commit') IN " DURABLE_VALUES,
     "synchronous_commit is on or remote_apply",
     "synchronous_commit is neither on nor remote_apply, so a failover can lose acknowledged commits",
     "ALTER SYSTEM SET synchronous_commit = on;" RELOAD, .code = "weak_durability"},
    {SHOULD, EFFECT_SHOWN, "current_setting('full_page_writes')::bool", "full_page_writes is on",
     "full_page_writes is off, so a crash can corrupt pages and pg_rewind refuses to run",
     "ALTER SYSTEM SET full_page_writes = on;" RELOAD, .code = "corruption_possible"},
    {SHOULD, EFFECT_SHOWN,
     "NOT EXISTS (SELECT FROM pg_settings WHERE setting = 'on'"
     " AND name IN ('data_sync_retry', 'zero_damaged_pages', 'ignore_checksum_failure', 'ignore_invalid_pages'))",
     "no setting makes the server ignore damaged data",
     "data_sync_retry, zero_damaged_pages, ignore_checksum_failure or ignore_invalid_pages is on, which can"
     " hide lost data",
     "Turn the setting off. data_sync_retry and ignore_invalid_pages need a restart.",
     .code = "corruption_possible"},
    {MUST, EFFECT_SHOWN, "current_setting('recovery_target_timeline') = 'latest'",
     "recovery_target_timeline is latest",
     "recovery_target_timeline is not latest, so this node could not follow a new primary",
     "ALTER SYSTEM RESET recovery_target_timeline;" RESTART, .code = "recovery_target_set"},
    {SHOULD, EFFECT_UNUSABLE,
     WHEN("pg_is_in_recovery()",
          "NOT EXISTS (SELECT FROM pg_settings WHERE setting <> '' AND name IN " RECOVERY_TARGETS ")"),
     "the standby runs without a recovery target",
     "the standby was started with a recovery_target setting, and stops replay when it reaches the target",
     "Remove the setting and restart the server.", .code = "recovery_target_set"},
    {SHOULD, EFFECT_SHOWN,
     WHEN("acks < 2 AND (may_lead OR NOT pg_is_in_recovery())",
          "current_setting('wal_keep_size') <> '0'"
          " OR (SELECT setting <> '' FROM pg_settings WHERE name = 'restore_command') IS true"),
     "wal_keep_size or restore_command lets a standby catch up",
     "wal_keep_size is 0 and there is no restore_command, so a standby without a slot has to be re-cloned"
     " once it falls behind by one checkpoint",
     "ALTER SYSTEM SET wal_keep_size = '2GB';" RELOAD, .code = "wal_not_retained"},
    {MUST, 0, WHEN("acks >= 2", "current_setting('max_slot_wal_keep_size') <> '-1'"),
     "max_slot_wal_keep_size limits the WAL that slots retain",
     "max_slot_wal_keep_size is unlimited, so the slot of a lost standby could fill the disk (acks of 2 or more"
     " uses slots)",
     "ALTER SYSTEM SET max_slot_wal_keep_size = '10GB';" RELOAD, .code = "slot_wal_unlimited"},
    {MUST, EFFECT_UNFIT, WHEN("acks >= 2", "current_setting('max_replication_slots')::int >= nodes - 1"),
     "max_replication_slots allows a slot for each standby",
     "max_replication_slots is less than the number of standbys",
     "ALTER SYSTEM SET max_replication_slots = 20;" RESTART, .code = "too_few_slots"},
    {MUST, EFFECT_UNUSABLE, "current_setting('allow_alter_system', true)::bool", "allow_alter_system is on",
     "allow_alter_system is off, so the controllers cannot reconfigure this node",
     "Set allow_alter_system = on in postgresql.conf and reload.", .code = "settings_not_changeable"},
    {MUST, EFFECT_UNUSABLE,
     "NOT EXISTS (SELECT FROM pg_settings WHERE source = 'command line'"
     " AND name = ANY (ARRAY[" SETTING_MAP(X) "NULL]))",
     "the server's command line overrides no setting that a failover changes",
     "the server's command line overrides a setting that a failover changes",
     "Start the server without -c for restore_command, session_preload_libraries, #",
     .code = "settings_not_changeable"},
    {MUST, 0, "current_setting('idle_session_timeout', true) = '0'",
     "idle_session_timeout is off for the controllers' role",
     "idle_session_timeout would end the controllers' sessions", "ALTER ROLE @ SET idle_session_timeout = 0;",
     .code = "session_timeout_set"},
    {MUST, 0, "current_setting('transaction_timeout', true) = '0'",
     "transaction_timeout is off for the controllers' role",
     "transaction_timeout would interrupt the controllers' checkpoints",
     "ALTER ROLE @ SET transaction_timeout = 0;", .code = "session_timeout_set"},
    {MUST, EFFECT_UNFIT,
     "coalesce(current_setting('event_triggers', true), '') = 'off'"
     " OR NOT EXISTS (SELECT FROM pg_event_trigger WHERE evtevent = 'login' AND evtenabled <> 'D')",
     "the controllers' logins fire no event trigger",
     "the controllers' logins fire an event trigger, which fails on a server that cannot commit",
     "ALTER ROLE @ SET event_triggers = off;", .code = "login_trigger_fires"},
    {MUST, EFFECT_UNFIT,
     WHEN("replicator <> ''",
          "EXISTS (SELECT FROM pg_roles WHERE rolname = replicator AND (rolreplication OR rolsuper))"),
     "the standbys' replication role exists and may replicate",
     "the standbys' replication role is missing or lacks REPLICATION, so standbys could not follow this node",
     "CREATE ROLE ... LOGIN REPLICATION PASSWORD '...'; -- or ALTER ROLE ... REPLICATION;",
     .code = "replication_login_fails"},
    {MUST, 0, "(SELECT NOT rolsuper FROM pg_roles WHERE rolname = replicator)",
     "the standbys' replication role is not a superuser",
     "the standbys' replication role must not be a superuser", "ALTER ROLE ... NOSUPERUSER REPLICATION;",
     .code = "excess_privilege"},
    {SHOULD, EFFECT_UNFIT,
     "(SELECT rolcanlogin AND (rolvaliduntil > now()) IS NOT false FROM pg_roles WHERE rolname = replicator)",
     "the standbys' replication role may log in",
     "the standbys' replication role is NOLOGIN or its password has expired, so standbys could not follow this node",
     "ALTER ROLE ... LOGIN VALID UNTIL 'infinity';", .code = "replication_login_fails"},
    {SHOULD, EFFECT_SHOWN,
     WHEN(
         "rewinder <> ''",
         "EXISTS (SELECT FROM pg_roles WHERE rolname = rewinder AND rolcanlogin"
         " AND (rolvaliduntil > now()) IS NOT false"
         " AND has_function_privilege(oid, 'pg_ls_dir(text, boolean, boolean)', 'EXECUTE')"
         " AND has_function_privilege(oid, 'pg_stat_file(text, boolean)', 'EXECUTE')"
         " AND has_function_privilege(oid, 'pg_read_binary_file(text)', 'EXECUTE')"
         " AND has_function_privilege(oid, 'pg_read_binary_file(text, bigint, bigint, boolean)', 'EXECUTE'))"),
     "the role rewind.user can run pg_rewind",
     "the role rewind.user cannot log in or lacks the privileges for pg_rewind, so an old primary could not be"
     " rewound",
     "GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean),"
     " pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO ...;",
     .code = "rewind_not_possible"},
    {SHOULD, EFFECT_SHOWN,
     "current_setting('wal_log_hints')::bool OR current_setting('data_checksums')::bool",
     "wal_log_hints or data checksums allow pg_rewind",
     "wal_log_hints and data checksums are off, so this node would be re-cloned instead of rewound",
     "ALTER SYSTEM SET wal_log_hints = on;" RESTART, .code = "rewind_not_possible"},
    {SHOULD, EFFECT_SHOWN, WHEN("may_lead OR may_sync", "current_setting('recovery_min_apply_delay') = '0'"),
     "recovery_min_apply_delay is 0",
     "recovery_min_apply_delay is set on a candidate or synchronous standby, so a failover cancels the delay"
     " and waits for replay",
     "Set recovery_min_apply_delay = 0, or give this node \"promote: never\" and \"sync: false\".",
     .code = "replay_delayed"},
    {SHOULD, EFFECT_SHOWN,
     WHEN("NOT may_lead AND NOT may_sync AND current_setting('recovery_min_apply_delay') <> '0'",
          "current_setting('max_slot_wal_keep_size') <> '-1'"
          " OR (SELECT setting <> '' FROM pg_settings WHERE name = 'restore_command') IS true"),
     "this delayed standby can catch up from a slot or the archive; after a failover it first replays what it has",
     "this delayed standby has neither a slot nor a restore_command, so it may have to be re-cloned after a failover",
     "Set max_slot_wal_keep_size on every node, which lets pgregent give it a slot.",
     .code = "wal_not_retained"},
    {SHOULD, 0, WHEN("may_lead", "current_setting('max_standby_streaming_delay') <> '-1'"),
     "max_standby_streaming_delay is limited",
     "max_standby_streaming_delay is -1 on a candidate, so a query can block replay indefinitely",
     "Set max_standby_streaming_delay = 30s in postgresql.conf and reload, or give this node \"promote: never\".",
     .code = "replay_delayed"},
    {SHOULD, EFFECT_SHOWN,
     WHEN("pg_is_in_recovery() AND (may_lead OR may_sync)", "NOT pg_is_wal_replay_paused()"),
     "replay is not paused", "replay is paused, so a failover would first have to replay the backlog",
     "SELECT pg_wal_replay_resume(); -- or restart the server, if its log reports insufficient parameter settings",
     .code = REASON_REPLAY_PAUSED},
    {SHOULD, 0, WHEN("version >= 170000", "current_setting('max_prepared_transactions') = '0'"),
     "prepared transactions are disabled",
     "max_prepared_transactions is above 0: PostgreSQL 17 and later can forget a prepared transaction after a"
     " crash during a checkpoint, or after a pg_rewind outside the shipped hook",
     "Set max_prepared_transactions = 0 if you do not use two-phase commit. Otherwise compare pg_prepared_xacts"
     " with your transaction manager after each failover.",
     .code = "prepared_transactions_enabled"},
    /* Standbys that an operator attaches use it as their name, and so do `ps` and the logs. */
    {SHOULD, 0, "current_setting('cluster_name') = node", "cluster_name is the name of the node",
     "cluster_name differs from the name of the node",
     "Set cluster_name to the node's name in postgresql.conf and restart the server.",
     .code = "cluster_name_differs"},
    {SHOULD, 0, "(SELECT setting::int >= 1000 FROM pg_settings WHERE name = 'wal_sender_timeout')",
     "wal_sender_timeout is at least 1 s",
     "wal_sender_timeout is off or below 1 s, so a lost standby is noticed too late or too early",
     "ALTER SYSTEM SET wal_sender_timeout = '60s';" RELOAD, .code = "wal_sender_timeout_unsuitable"},
    {SHOULD, 0,
     WHEN(
         "EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'logical')",
         "(SELECT setting::int NOT BETWEEN 1000 AND 10000 FROM pg_settings WHERE name = 'wal_sender_timeout')"),
     "wal_sender_timeout leaves logical consumers time to answer",
     "wal_sender_timeout is 10 s or less, so a slow logical consumer may never get through a large transaction",
     "ALTER SYSTEM SET wal_sender_timeout = '60s';" RELOAD, .code = "wal_sender_timeout_unsuitable"},
    {MUST, EFFECT_UNUSABLE,
     WHEN("version < 150000", "version >= 130006 AND version NOT BETWEEN 140000 AND 140001"),
     "this minor release runs SQL correctly on replication connections",
     "this minor release ignores all but the first statement on a replication connection (bug 17379)",
     "Install the latest minor release.", .code = "minor_release_outdated"},
    {SHOULD, EFFECT_SHOWN,
     "CASE version / 10000 WHEN 13 THEN version >= 130021 WHEN 14 THEN version >= 140018"
     " WHEN 15 THEN version >= 150013 WHEN 16 THEN version >= 160009 WHEN 17 THEN version >= 170005 END",
     "this minor release waits for synchronous standbys immediately after a start",
     "this minor release can acknowledge commits without a standby shortly after a start",
     "Install the latest minor release.", .code = "minor_release_outdated"},
    {0},
};

#undef X

/* --- The files */

static enum outcome have_no_error(struct files files)
{
    return files.snapshot->has_applied_line ? MET : UNMET;
}

static enum outcome set_no_target(struct files files)
{
    for (const char *const *kind = ARGUMENTS("", "_lsn", "_name", "_time", "_xid"); *kind != NULL; kind++) {
        const char *name = PHRASE("recovery_target%s", *kind);
        if (*snapshot_line(files.snapshot, name).value != '\0' ||
            *snapshot_base_line(files.snapshot, name).value != '\0') {
            return UNMET;
        }
    }
    return MET;
}

static bool is_on(const char *value)
{
    return value_is(value, "on") || value_is(value, "remote_apply");
}

static enum outcome keep_on(struct files files)
{
    const struct file_line line = snapshot_line(files.snapshot, files.parameter);
    if (*line.file == '\0' || !is_on(snapshot_row(files.snapshot, files.parameter).setting)) {
        return MOOT;
    }
    return is_on(line.value) ? MET : UNMET;
}

static enum outcome lose_nothing(struct files files)
{
    /* With the value that a freeze or a fence writes. After the adoption, such a line is pgregent's own. */
    static const char *const replaced[][2] = {{"recovery_min_apply_delay", "0"},
                                              {"max_standby_streaming_delay", "0"},
                                              {"restore_command", ""},
                                              {"session_preload_libraries", fence_library},
                                              {"default_transaction_read_only", "on"},
                                              {"wal_receiver_status_interval", "0"}};
    const bool is_adopted = strcmp(snapshot_line(files.snapshot, "pgregent.stamp").value, "none") != 0;
    if (files.node->promote == PROMOTE_NEVER && !files.node->sync) {
        return MOOT;
    }
    for (size_t i = 0; i < sizeof replaced / sizeof replaced[0]; i++) {
        const struct file_line line = snapshot_line(files.snapshot, replaced[i][0]);
        const bool is_own = strcmp(line.value, replaced[i][1]) == 0 || is_archive_reader(line.value);
        if (line_is_from_alter_system(line) && !(is_adopted && is_own)) {
            return UNMET;
        }
    }
    return is_adopted ? MOOT : MET;
}

const struct requirement required_files[] = {
    /* The probes see this too, so the core already counts it against readiness. */
    {MUST, 0, NULL, "the configuration files have no errors",
     "the configuration files have an error, so a reload changes nothing",
     "SELECT sourcefile, sourceline, error FROM pg_file_settings WHERE error IS NOT NULL;",
     .code = REASON_SETTINGS_DAMAGED, .judge = have_no_error},
    /* As a standby it would stop there, and become a primary when its replay is resumed. Or never start. */
    {MUST, 0, NULL, "the configuration files set no recovery target",
     "the configuration files set a recovery_target, so this node would stop replay or fail to start as a standby",
     "ALTER SYSTEM RESET recovery_target_time; -- or whichever is set; or remove it from postgresql.conf",
     .code = "recovery_target_set", .judge = set_no_target},
    /* A failover reloads the files. And a setting of the controllers' own role hides the server's. */
    {SHOULD, EFFECT_NOT_DURABLE, NULL, "the configuration files keep synchronous_commit on",
     "the configuration files weaken synchronous_commit, so a failover can lose acknowledged commits",
     "ALTER SYSTEM SET synchronous_commit = on;" RELOAD, .code = "weak_durability", .judge = keep_on,
     .parameter = "synchronous_commit"},
    {SHOULD, EFFECT_NOT_DURABLE, NULL, "the configuration files keep fsync on",
     "the configuration files turn fsync off at the next reload", "ALTER SYSTEM SET fsync = on;" RELOAD,
     .code = "weak_durability", .judge = keep_on, .parameter = "fsync"},
    {SHOULD, EFFECT_UNUSABLE, NULL, "the configuration files keep allow_alter_system on",
     "the configuration files turn allow_alter_system off at the next reload",
     "Set allow_alter_system = on in postgresql.conf.", .code = "settings_not_changeable", .judge = keep_on,
     .parameter = "allow_alter_system"},
    {SHOULD, 0, NULL, "postgresql.auto.conf has no setting that a failover would reset",
     "postgresql.auto.conf has a setting that an adoption or failover resets",
     "Move recovery_min_apply_delay, max_standby_streaming_delay, restore_command, session_preload_libraries,"
     " default_transaction_read_only and wal_receiver_status_interval to postgresql.conf.",
     .code = "setting_would_be_reset", .judge = lose_nothing},
    {0},
};
