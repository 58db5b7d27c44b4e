/* What the leader and the agents tell each other every second (agent_protocol.h). Either side may be of any release, so
 * read them with fields_read(). */
#ifndef CLUSTER_AGENT_MESSAGES_H
#define CLUSTER_AGENT_MESSAGES_H

#include "base/fields.h"
#include "cluster/spec.h"

enum {
    STATUS_EVERY_MS = 1000,
    PEER_ADDRESS_SIZE = HOST_SIZE + 8,
    CONTROLLERS_LISTED_MAX = 16,
    AGENT_REASON_SIZE = 512,
    SUSPECTS_LISTED_MAX = 16,
};

/* --- The arguments of a `status` request */

struct node_address {
    char name[NAME_SIZE];
    char address[PEER_ADDRESS_SIZE]; /* Of its agent. */
    char server[PEER_ADDRESS_SIZE];  /* "HOST PORT" of its PostgreSQL. */
};

/* For the health checks and their JSON. */
struct leader_notes {
    bool is_paused;
    bool has_max_lag;
    uint64_t max_lag;  /* failover.max_lag */
    uint32_t timeline; /* Of this node. */
    char system_identifier[24];
    int64_t switchover_ms; /* Wall clock; 0: none is scheduled. */
    char switchover_to[NAME_SIZE];
};

/* The leader's answer to a unit that is about to stop its server. */
struct stop_answer {
    uint64_t postmaster;
    char text[AGENT_REASON_SIZE + 64]; /* Empty: it has to wait. */
};

/* cluster/host_facts.h */
struct host_orders {
    uint64_t survey; /* When it changes, all databases are visited again. */
    uint64_t digest; /* Of the facts that the leader has from this node. */
    bool is_unfit;   /* By those facts, it must get no readers. */
};

struct leader_orders {
    bool is_from_leader;
    bool has_nodes; /* They are sent once on each connection, and when they change. */
    unsigned n_nodes;
    struct node_address nodes[NODES_MAX];

    bool is_settled; /* No failover or switchover is running. Otherwise this paragraph is zero. */
    char primary[NAME_SIZE];
    uint32_t epoch;
    uint64_t primary_lsn;
    bool is_primary_up;
    bool is_asynchronous, is_quorum;   /* The policy. */
    bool is_synchronous, is_streaming; /* This node. */
    bool has_no_reads;
    bool is_avoided; /* This host's network keeps failing, and the primary's does not. */

    bool is_doubted; /* Some controller finds fault with this node. */

    bool has_start;    /* The leader's release knows of crashes and planned stops. */
    bool starts;       /* A crashed server is to be started now, */
    bool is_startable; /* and it may be when no leader is heard any more. */
    bool is_wanted;    /* An operator has asked for a repair, which ends a planned stop. */
    struct stop_answer stop;

    bool is_taken_over, has_no_takeover; /* Neither, if the leader cannot reach the other site (R16). */
    struct leader_notes notes;
    struct host_orders host;
    unsigned n_controllers; /* The barrier spares their hosts, and their @role. */
    char controllers[CONTROLLERS_LISTED_MAX][PEER_ADDRESS_SIZE];
    char role[64];
    json_t *revoked; /* base/revoked.h */
    json_t *hosts;   /* admission.h */
};

/* --- Its result */

enum server_state {
    SERVER_AS_USUAL,
    SERVER_STOPPING, /* Its unit waits for the leader's answer. */
    SERVER_STOPPED,
    SERVER_CRASHED,
    SERVER_STARTING,
    SERVER_FAILED, /* It has had its attempts for now. */
};
enum pooler_state { POOLER_UNGUARDED, POOLER_OPEN, POOLER_CLOSED, POOLER_DOWN };
enum vip_state { VIP_NONE, VIP_HELD, VIP_READY, VIP_OUTSIDE, VIP_UNAVAILABLE };
extern const char *const server_state_names[], *const pooler_state_names[], *const vip_state_names[];

struct server_status {
    enum server_state state;
    uint64_t postmaster; /* Which a stop is for. */
    char unit[64], reason[AGENT_REASON_SIZE];
};

struct startup_status {
    uint64_t idle_ms; /* Since its last progress. */
};

struct pooler_status {
    enum pooler_state state;
    char reason[AGENT_REASON_SIZE];
    char vacant[AGENT_REASON_SIZE / 2]; /* Its socket, if a PgBouncer runs but does not listen there. */
    json_t *findings;                   /* Problems (base/problem_json.h). */
};

struct barrier_status {
    char failure[AGENT_REASON_SIZE / 2]; /* Empty: it works, or none is expected. */
    bool is_closed;
};

struct vip_status {
    enum vip_state state;
    char address[48], reason[AGENT_REASON_SIZE / 2];
    char rival[24]; /* The hardware address of another machine that uses it. */
    bool is_unfiltered;
};

/* Of the data directory's disk. All zeroes: unknown. */
struct disk_status {
    uint64_t free_bytes, total_bytes, wal_free_bytes;
    bool is_timed;
    bool is_uncounted; /* Or that of the WAL is (storage_report.h). */
    uint64_t full_ms;  /* For how long it has been full. */
};

/* The WAL files whose archive_command the agent has killed, and where it keeps their copies. */
struct suspect_status {
    unsigned n_files;
    char files[SUSPECTS_LISTED_MAX][64], directory[AGENT_REASON_SIZE / 2];
};

struct host_status {
    uint64_t server; /* Differs for each start of the server; 0: none runs. */
    uint64_t survey; /* The last that it has finished. */
    uint64_t digest; /* 0: the databases have not been visited since that start. */
    json_t *facts;   /* Only if the leader has another digest. */
    /* Why it would not start with its certificate and key as they are now. */
    char tls_flaw[AGENT_REASON_SIZE / 2];
};

struct agent_status {
    char version[32];
    struct server_status server;
    char vacant[AGENT_REASON_SIZE / 2]; /* Its data_dir, if no server runs there. */
    uint32_t port;                      /* On which that server accepts connections; 0: it does not. */
    bool is_full;     /* That server is a standby without free connections for ordinary roles. */
    bool has_startup; /* Its start has made progress. */
    struct startup_status startup;
    struct pooler_status pooler;
    struct barrier_status barrier;
    struct vip_status vip;
    struct disk_status disk;
    struct suspect_status suspect;
    bool has_host;
    struct host_status host;
    bool is_locked_out;   /* The replication role of `init` has another password than this host's passfile. */
    json_t *progress;     /* agent/lock.h */
    json_t *settings;     /* agent/trial.h */
    json_t *certificates; /* agent/process/expiry.h */
    json_t *backup;       /* agent/backup/task.h */
    json_t *discarded;    /* agent/discarded/kept.h; only when it has changed. */
};

extern const struct schema node_address_schema, leader_orders_schema, agent_status_schema;

#endif
