/* What the leader knows of a cluster's agents. For the files of this directory. */
#ifndef AGENTS_WATCH_H
#define AGENTS_WATCH_H

#include "controller/reconcilers/reconciler.h"
#include "hooks/agent_call.h"

enum {
    SILENT_MS = 10000, /* An agent that does not answer for so long is reported, and its last word is void. */
    REASON_SIZE = 512,
    CERTIFICATE_KINDS = 5,
};

/* What has become of a node's server, by its agent. */
enum server_state {
    SERVER_AS_USUAL,
    SERVER_STOPPING, /* Its unit waits for the leader's word. */
    SERVER_STOPPED,
    SERVER_CRASHED,
    SERVER_STARTING,
    SERVER_FAILED, /* It has had its attempts for now. */
};

enum pooler_state { POOLER_UNGUARDED, POOLER_OPEN, POOLER_CLOSED, POOLER_DOWN };

enum vip_state { VIP_NONE, VIP_HELD, VIP_READY, VIP_OUTSIDE, VIP_UNAVAILABLE };

extern const char *const server_state_names[], *const pooler_state_names[], *const vip_state_names[];

struct vip_news {
    enum vip_state state;
    uint64_t since_ms;
    char address[48], reason[REASON_SIZE / 2];
    char rival[24]; /* The hardware address of another machine that uses it. */
    bool is_unfiltered;
};

/* The last answer of an agent. Times are those of uv_now(). */
struct news {
    enum server_state server;
    uint64_t postmaster; /* Which a stop is for. */
    char unit[64];
    char server_error[REASON_SIZE];
    char vacant[REASON_SIZE / 2]; /* Its data_dir, if no server runs there. */
    uint32_t port;                /* On which that server accepts connections; 0: it does not. */
    uint64_t astray_since_ms;     /* Since when the probes have contradicted those two; 0: they do not. */
    bool has_replayed;            /* Its start has made progress, */
    uint64_t replay_idle_ms;      /* for the last time so long ago. */
    enum pooler_state pooler;
    uint64_t pooler_since_ms;
    char pooler_reason[REASON_SIZE];
    char barrier_failure[REASON_SIZE / 2]; /* Empty: it works, or none is expected. */
    uint64_t barrier_since_ms;
    struct vip_news vip;
    uint64_t free_bytes, total_bytes; /* Of the data directory's disk; both 0 if unknown. */
    uint64_t wal_free_bytes;          /* 0 if unknown. */
    uint64_t full_since_ms;           /* 0: it has room. */
    uint64_t full_ms;                 /* For how long it is known to have been full. */

    bool is_locked_out; /* The replication role of `init` has another password than this host's passfile. */

    int64_t expiry_s[CERTIFICATE_KINDS]; /* Of its host's certificates, by the wall clock; 0: unknown. */
    bool is_ours[CERTIFICATE_KINDS];     /* From a CA of pgregent, so it lasts ten years. */
    char renewal_failure[REASON_SIZE / 2], renewal_hint[REASON_SIZE / 2]; /* On the host that has the CA. */

    /* The WAL files whose archive_command it has killed, or empty, and where it keeps their copies. */
    char suspects[REASON_SIZE / 2], suspect_directory[REASON_SIZE / 2];
};

/* A planned stop of one node. */
struct stop {
    uint64_t postmaster;
    uint64_t begun_ms; /* When the leader heard of it; later, when the node last had a part in a recovery. */
    uint64_t due_ms;   /* Of the next request for a switchover. */
    unsigned n_refusals;
    uint64_t recovery_id; /* The last one before it began. */
    char refusal[REASON_SIZE];
    char answer[REASON_SIZE + 64]; /* Empty: the unit has to wait. */
};

struct contact {
    struct watch *watch;
    char name[NAME_SIZE]; /* Empty: the slot is not in use. */
    char address[AGENT_ADDRESS_SIZE];
    char server[HOST_SIZE + 8]; /* "HOST PORT" */
    struct agent_link *link;
    bool is_asking, has_answered;
    bool is_rejected;                    /* One side has refused the other's certificate. */
    bool is_wanted;                      /* An operator has asked for a repair, which ends a planned stop. */
    uint64_t due_ms, asked_ms, heard_ms; /* The last begins with the contact. */
    uint64_t told_view, told_peers;      /* What it has from this link, as fingerprints. */
    char version[32];
    char trouble[sizeof((struct error *)0)->message];
    json_t *progress;
    json_t *findings; /* Problems of its PgBouncer, for `check`. */
    json_t *backup;
    json_t *settings;           /* As it has sent them, */
    uint64_t settings_asked_ms; /* in answer to the request of that time. */
    json_t *discarded; /* Its reports, which it sends when they have changed. NULL: it has sent none. */
    struct news news;
    struct stop stop;
};

struct watch {
    const struct reconciler_host *host;
    const char *cluster;
    bool is_active; /* This controller leads, and the cluster has agents. Otherwise the rest is zero. */
    const char *group;
    uint64_t version, peers; /* The record's version, and the fingerprint of its nodes' addresses then. */
    struct contact contacts[NODES_MAX];
    struct move *move; /* The request that is open, or NULL. */
    uint64_t evacuation_due_ms;
    bool has_discarded_news; /* The memo may lack some. */
    uint64_t discarded_due_ms;
    uint64_t takeover_due_ms;
    nodeset vip_holders; /* These and the primary have been the same since @vip_since_ms. */
    uint32_t vip_primary;
    uint64_t vip_since_ms;
};

/* news.c: takes in the result of a `status` request. */
void news_read(struct contact *contact, const json_t *result, uint64_t now_ms);

/* takeover.c: keeps TAKEOVER_MEMO, and adds what it says to the arguments of a `status` request. */
void takeover_tick(struct watch *watch, const struct core *core);
void takeover_tell(const struct watch *watch, const struct core *core, json_t *view);

/* handover.c: moves the primary away from a host that stops it or has no disk space left, and answers planned stops. */
void handover_tick(struct watch *watch, const struct core *core);
void handover_forget(struct watch *watch);

/* discarded.c: keeps the agents' reports in a memo, and warns where `on_loss: hold` cannot work. */
void discarded_tick(struct watch *watch, const struct core *core);
void discarded_report(const struct watch *watch, const struct core *core, struct reconciler_report *report);

/* expiry.c */
void expiry_read(struct news *news, const json_t *certificates);
void expiry_report(const struct contact *contact, struct reconciler_report *report);

/* vip.c */
void vip_tick(struct watch *watch, const struct core *core, uint64_t now_ms);
void vip_report(const struct watch *watch, uint64_t now_ms, struct reconciler_report *report);

/* report.c */
void watch_report(const struct watch *watch, const struct core *core, struct reconciler_report *report);
/* Would no standby be able to log in to a new primary? @ret_why then says why. */
bool watch_find_lockout(const struct watch *watch, const struct core *core, struct kept_problem *ret_why);

#endif
