/* What a controller has seen of a node, and its verdict. */
#ifndef CLUSTER_OBSERVATION_H
#define CLUSTER_OBSERVATION_H

#include <stdbool.h>
#include <stdint.h>

#include "base/position.h"
#include "cluster/spec.h"
#include "cluster/stamp.h"

enum {
    SENDERS_MAX = NODES_MAX,
    ADDRESS_SIZE = 46, /* As text, IPv6 included. */
    LIST_SIZE = 1024,  /* synchronous_standby_names with NODES_MAX names */
};

/* In sync_names, between the list in force and one that is only in the file. Earlier releases send it too. */
#define SYNC_NAMES_SEPARATOR ", but "

/* One controller's judgement of one node (health/detector.h). */
#define VERDICT_MAP(X)                                                                                       \
    X(UNKNOWN, "unknown")                                                                                    \
    X(UP, "up")                                                                                              \
    X(SUSPECT, "suspect") /* Something failed, not long or clear enough yet. */                              \
    X(DOWN, "down")       /* Over a fresh and a kept connection (R12). */                                    \
    X(HUNG, "hung")       /* Storage or postmaster hang: down whatever standbys hear. */
#define X(name, text) VERDICT_##name,
enum verdict { VERDICT_MAP(X) VERDICT_NR };
#undef X
extern const char *const verdict_names[];

/* What keeps a new session from logging in and committing. Credentials, limits and locks are none of these. */
#define OBSTACLE_MAP(X)                                                                                      \
    X(NONE, "none")                                                                                          \
    X(NETWORK, "network") /* Packets are lost or late. */                                                    \
    X(ERRORS, "errors")   /* The server or its host turns sessions away. */                                  \
    X(SERVER, "server")   /* It does not answer, although the network works. */                              \
    X(WAL, "wal")         /* No WAL is flushed. */                                                           \
    X(DATA, "data")       /* A tablespace hangs or fails. Commits that do not need it go on. */
#define X(name, text) OBSTACLE_##name,
enum obstacle_kind { OBSTACLE_MAP(X) OBSTACLE_NR };
#undef X
extern const char *const obstacle_names[];

#define SENDER_REPLIED_SQL "(date_part('epoch', reply_time) * 1000)::bigint"

/* A row of the node's pg_stat_replication. */
struct sender {
    char name[64]; /* application_name */
    char address[ADDRESS_SIZE];
    uint32_t pid;
    bool streaming;
    uint32_t sync_priority; /* 0: not in the list this walsender knows. */
    uint64_t flush_lsn;
    uint64_t replay_lsn;
    uint64_t replied_ms; /* reply_time, by the standby's clock. 0: none yet, or a controller before 0.5.0. */
};

/* What one controller saw of one node, sent to all controllers outside the log. */
struct observation {
    char cluster[NAME_SIZE];
    char node[NAME_SIZE];
    enum verdict verdict;
    char reason_code[24];    /* Why it is suspect, down or hung. Releases before format 3 send none. */
    char message[TEXT_SIZE]; /* Why it is not up: "connection refused". */
    uint64_t starting_ms;    /* For so long it has let nobody in because it is starting up; 0: it is not. */
    enum obstacle_kind obstacle; /* With any verdict. @message describes it. */
    uint64_t obstacle_ms;        /* For how long. */
    bool is_failing;             /* It has outlasted its limit, and no overload explains it. */
    /* The rest is of the last answer; valid when @answered. */
    bool answered;
    uint64_t answer_age_ms;
    uint64_t answer_took_ms;    /* Since it was asked for. The node may have given it at any time between. */
    char address[ADDRESS_SIZE]; /* Of its own, where it was asked. */
    uint64_t system_identifier;
    uint32_t server_version; /* 150018 */
    bool in_recovery;
    /* A primary's insert position; a standby's replay position, with the last timeline that it has received. */
    struct position position;
    uint64_t receive_lsn;
    /* A standby: */
    bool receiver_streaming;
    uint64_t receiver_silent_ms; /* Since the last message from upstream. */
    char receiver_name[64];      /* application_name it uses; empty: not connected. */
    bool receiver_has_slot;
    bool replay_paused;
    char replay_wait[40];    /* The wait event of its startup process. */
    char locked_catalog[24]; /* One that logins need, and that replay has locked. */
    uint64_t apply_delay_ms; /* recovery_min_apply_delay. A controller of format 1 reports 0. */
    bool replay_lag_known;   /* The same controller hears the primary, too. False from format 1. */
    uint64_t replay_lag_ms;  /* The age of the oldest WAL that it has not replayed (health/lag.h). */
    uint32_t synced_slots;   /* Failover slots that would survive its promotion. */
    bool holds_slots;        /* A primary whose agent has yet to admit some standby (R18). */
    bool ignores_cancels;   /* Every session of an application has loaded the library (cluster/nocancel.h). */
    char stamp[STAMP_SIZE]; /* From the file, not the session (rule.stamp in docs/internals/protocol.md). */
    bool settings_damaged;  /* pg_file_settings has errors: a reload would change nothing. */
    char pending_restart[TEXT_SIZE]; /* Settings that wait for a restart, comma-separated. */
    /* Empty unless it is known to lack data, or cannot read it: 'tablespace "cold" is empty or missing at /srv/cold'. */
    char missing_data[TEXT_SIZE];
    unsigned n_senders;
    struct sender senders[SENDERS_MAX];
    char sync_names[LIST_SIZE]; /* What the node is told to enforce. Last, like the senders: mostly empty. */
};

#endif
