/* The cluster specification: what an operator applies, and what every controller holds in the same words.
 * Defaults and their reasons: docs/reference/configuration.md. Times are milliseconds, sizes bytes. */
#ifndef CLUSTER_SPEC_H
#define CLUSTER_SPEC_H

#include <stdbool.h>
#include <stdint.h>

enum {
    NODES_MAX = 16, /* Slots of a record; a nodeset has one bit for each. */
    NAME_SIZE = 41, /* [a-z0-9_-]{1,40}: with "_e<epoch>" it stays below the 63 bytes of application_name. */
    HOST_SIZE = 128,
    PATH_SIZE_MAX = 192,
    FRONTENDS_MAX = 16,
    FRONTENDS_MAX_FORMAT_2 = 4,
    IGNORED_SLOTS_MAX = 8,
    TEXT_SIZE = 256,
};

enum promote { PROMOTE_NEUTRAL, PROMOTE_PREFER, PROMOTE_PREFER_NOT, PROMOTE_NEVER };
enum method { METHOD_ANY, METHOD_FIRST };
enum on_shortage { ON_SHORTAGE_DEGRADE, ON_SHORTAGE_BLOCK };
enum commit_site { COMMIT_SITE_ANY, COMMIT_SITE_OTHER };
enum failover_mode { FAILOVER_AUTOMATIC, FAILOVER_MANUAL };
enum slots_mode { SLOTS_AUTO, SLOTS_OFF };
enum write_probe { WRITE_PROBE_ALWAYS, WRITE_PROBE_ON_DEMAND };
enum on_loss { ON_LOSS_REPAIR, ON_LOSS_HOLD };

/* Their words, in both YAML files and JSON; terminated by NULL. */
extern const char *const promote_names[];
extern const char *const method_names[];
extern const char *const on_shortage_names[];
extern const char *const commit_site_names[];
extern const char *const failover_mode_names[];
extern const char *const slots_mode_names[];
extern const char *const write_probe_names[];
extern const char *const on_loss_names[];

struct node_spec {
    char name[NAME_SIZE];
    char host[HOST_SIZE]; /* Name or address. */
    uint32_t port;
    uint32_t priority; /* Order for method `first`, and between equal candidates; higher is better. */
    enum promote promote;
    bool sync; /* May be in synchronous_standby_names. */
    char site[NAME_SIZE];
    /* For hooks that act on the host (ssh-node); empty where there are none. */
    char data_dir[PATH_SIZE_MAX];
    char bin_dir[PATH_SIZE_MAX];
    char service[64];
    char ssh[HOST_SIZE];
    uint32_t agent_port; /* 0: the default. */
    /* Where standbys connect to this node. Empty and 0 when not given: use the two functions below. */
    char replication_host[HOST_SIZE];
    uint32_t replication_port;
    char replicate_from[NAME_SIZE]; /* The standby that it streams from while it can; empty: the primary. */
    bool no_reads;                  /* Gets no readers while it is a standby. */
};

static inline const char *node_replication_host(const struct node_spec *node)
{
    return node->replication_host[0] != '\0' ? node->replication_host : node->host;
}

static inline uint32_t node_replication_port(const struct node_spec *node)
{
    return node->replication_port != 0 ? node->replication_port : node->port;
}

struct frontend_spec {
    char name[NAME_SIZE];
    char dsn[256]; /* Checked after `switch`: it must lead to the recorded primary. */
};

struct settings {
    char cluster[NAME_SIZE];
    char take_over[NAME_SIZE]; /* Controller group whose stamps may be replaced (`apply --take-over`, R8). */
    char forced[256];          /* Why it would have been refused without `apply --force`. */
    char login_user[64];
    char login_dbname[64];
    char replication_user[64];
    char replication_sslmode[16];
    char replication_passfile[PATH_SIZE_MAX];
    char rewind_user[64];
    char rewind_passfile[PATH_SIZE_MAX];
    enum method method;
    uint32_t acks;
    enum on_shortage on_shortage;
    uint64_t degrade_after_ms;
    uint64_t probe_interval_ms;
    uint64_t probe_timeout_ms;
    uint64_t down_after_ms;
    uint64_t crash_restart_grace_ms;
    uint64_t storage_hung_after_ms;
    uint64_t postmaster_hung_after_ms;
    enum failover_mode failover_mode;
    uint64_t max_lag_bytes;
    uint64_t cooldown_ms;
    uint64_t promote_deadline_ms;
    uint64_t switchover_deadline_ms;
    uint64_t pause_deadline_ms;
    unsigned n_frontends;
    struct frontend_spec frontends[FRONTENDS_MAX];
    /* A number below is 0 when not given, so that the specification still fits format 1. Use the functions. */
    uint64_t reads_max_lag_bytes;
    uint64_t reads_max_lag_ms;
    uint64_t reads_hysteresis_ms;
    enum slots_mode slots_mode;
    uint64_t slots_max_wal_bytes;
    uint64_t slots_idle_timeout_ms;
    unsigned n_ignored_slots;
    char ignored_slots[IGNORED_SLOTS_MAX][64]; /* Patterns; `*` matches any characters. */
    enum write_probe write_probe;
    enum on_loss on_loss;
    enum commit_site commit_site;   /* durability.site: where the standbys are that commits wait for. */
    char preferred_site[NAME_SIZE]; /* Empty: none. */
    uint64_t return_after_ms;
    uint64_t max_checkpoint_bytes;
};

static inline uint64_t settings_reads_max_lag_bytes(const struct settings *settings)
{
    return settings->reads_max_lag_bytes != 0 ? settings->reads_max_lag_bytes : settings->max_lag_bytes;
}

static inline uint64_t settings_reads_max_lag_ms(const struct settings *settings)
{
    return settings->reads_max_lag_ms != 0 ? settings->reads_max_lag_ms : 30000;
}

static inline uint64_t settings_reads_hysteresis_ms(const struct settings *settings)
{
    return settings->reads_hysteresis_ms != 0 ? settings->reads_hysteresis_ms : 3000;
}

static inline uint64_t settings_slots_max_wal_bytes(const struct settings *settings)
{
    return settings->slots_max_wal_bytes != 0 ? settings->slots_max_wal_bytes : UINT64_C(10) << 30;
}

static inline uint64_t settings_slots_idle_timeout_ms(const struct settings *settings)
{
    return settings->slots_idle_timeout_ms != 0 ? settings->slots_idle_timeout_ms : UINT64_C(30) * 60 * 1000;
}

static inline uint64_t settings_return_after_ms(const struct settings *settings)
{
    return settings->return_after_ms != 0 ? settings->return_after_ms : UINT64_C(10) * 60 * 1000;
}

static inline uint64_t settings_max_checkpoint_bytes(const struct settings *settings)
{
    return settings->max_checkpoint_bytes != 0 ? settings->max_checkpoint_bytes : UINT64_C(256) << 20;
}

struct spec {
    struct settings settings;
    unsigned n_nodes;
    struct node_spec nodes[NODES_MAX];
};

#endif
