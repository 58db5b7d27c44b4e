/* The server library that keeps a commit's wait for a standby from being cancelled (docs/reference/commits.md). */
#ifndef CLUSTER_NOCANCEL_H
#define CLUSTER_NOCANCEL_H

#define NOCANCEL_NAME    "pgregent_nocancel"
#define NOCANCEL_LIBRARY NOCANCEL_NAME ".so"

enum { NOCANCEL_MAJOR_FIRST = 13, NOCANCEL_MAJOR_LAST = 18 };

/* A custom parameter, so it is declared and copied like any other. It asks the node's agent to load the library. */
#define NOCANCEL_ENABLED NOCANCEL_NAME ".enabled"

/* The agent's answer, in its state_dir. A block of postgresql.conf includes it, if it exists. */
#define NOCANCEL_FILE    NOCANCEL_NAME ".conf"
#define NOCANCEL_BLOCK   "nocancel"
#define NOCANCEL_SINCE   NOCANCEL_NAME ".since"   /* Seconds since 1970. Older sessions lack the library. */
#define NOCANCEL_FAILURE NOCANCEL_NAME ".failure" /* Why it is not loaded. */

/* For a row of pg_file_settings. */
#define IS_NOCANCEL_FILE_SQL "sourcefile ~ '/" NOCANCEL_FILE "$'"

/* Aggregates over pg_file_settings. */
#define LAST_SETTING_SQL(column, condition)                                                                  \
    "(array_agg(" column " ORDER BY seqno DESC) FILTER (WHERE " condition "))[1]"
#define IS_PRELOAD_SQL      "lower(name) = 'session_preload_libraries'"
#define NOCANCEL_LOADED_SQL "(" LAST_SETTING_SQL("setting", IS_PRELOAD_SQL) " ~ '" NOCANCEL_NAME "') IS true"
#define NOCANCEL_ENABLED_SQL                                                                                 \
    "(" LAST_SETTING_SQL("setting",                                                                          \
                         "lower(name) = '" NOCANCEL_ENABLED "'") " !~* '^(off?|f.*|no?|0|)$') IS true"
#define NOCANCEL_SINCE_SQL                                                                                   \
    "to_timestamp(" LAST_SETTING_SQL("setting", "name = '" NOCANCEL_SINCE                                    \
                                                "' AND setting ~ '^[0-9]{1,11}[.][0-9]+$'") "::float8)"

/* For a row of pg_stat_activity: its commits are an application's. */
#define IS_APPLICATION_SQL "backend_type = 'client backend' AND NOT starts_with(application_name, 'pgregent')"

#endif
