/* The settings of a node that the steps read and write. */
#ifndef STEPS_SETTINGS_H
#define STEPS_SETTINGS_H

#include <stdbool.h>

enum {
    CONNINFO_SIZE = 1024, /* Host, passfile and the like; an operator's own may be cut for people to read. */
};

/* Settings that we change, in postgresql.auto.conf. What an operator wants of them is safe in
 * postgresql.conf. */
#define NEEDED_SETTING_MAP(X)                                                                                \
    X(STAMP, "pgregent.stamp")                                                                               \
    X(PRIMARY_CONNINFO, "primary_conninfo")                                                                  \
    X(PRIMARY_SLOT_NAME, "primary_slot_name")                                                                \
    X(SYNCHRONOUS_STANDBY_NAMES, "synchronous_standby_names")                                                \
    X(WAL_RECEIVER_TIMEOUT, "wal_receiver_timeout")                                                          \
    X(WAL_RECEIVER_STATUS_INTERVAL, "wal_receiver_status_interval")                                          \
    X(WAL_RETRIEVE_RETRY_INTERVAL, "wal_retrieve_retry_interval")                                            \
    X(RECOVERY_MIN_APPLY_DELAY, "recovery_min_apply_delay")                                                  \
    X(MAX_STANDBY_STREAMING_DELAY, "max_standby_streaming_delay")                                            \
    X(DEFAULT_TRANSACTION_READ_ONLY, "default_transaction_read_only")
/* Each of these lets who may set it run code as the server, so we do without where the operator wants it so.
 */
#define SETTING_MAP(X)                                                                                       \
    NEEDED_SETTING_MAP(X)                                                                                    \
    X(RESTORE_COMMAND, "restore_command")                                                                    \
    X(SESSION_PRELOAD_LIBRARIES, "session_preload_libraries")
#define X(name, text) SETTING_##name,
enum setting { SETTING_MAP(X) SETTING_NR };
#undef X
extern const char *const setting_names[];

struct setting_value {
    bool is_set;                /* Somewhere in the files. */
    bool is_ours;               /* In postgresql.auto.conf. */
    bool is_wanted;             /* By the routine; written by run_configure(). */
    char value[CONNINFO_SIZE];  /* What the files say. */
    char wanted[CONNINFO_SIZE]; /* Valid when @is_wanted and not @is_reset. */
    bool is_reset;              /* Wanted: what postgresql.conf says. */
};

#endif
