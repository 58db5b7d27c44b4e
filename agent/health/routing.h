/* What a load balancer should think of this node: the answers to Patroni's health checks. No I/O and no clock.
 *
 * Patroni answers from a lease. pgregent has none, and the controllers may be down, so the agent weighs evidence:
 * its own server, the other nodes' agents, and the leader while there is one. The rules are in
 * docs/reference/integrations.md. A wrong answer misroutes clients but loses no commit, because an old primary cannot
 * acknowledge one. */
#ifndef AGENT_ROUTING_H
#define AGENT_ROUTING_H

#include <jansson.h>

#include "agent/config.h"
#include "agent/health/member.h"

enum {
    /* Evidence counts for this long. Its sources repeat themselves every second, and so does a standby, whose
     * wal_receiver_timeout pgregent sets to 2 s. */
    EVIDENCE_MS = 3000,
    PEER_ADDRESS_SIZE = HOST_SIZE + 8,
    STANDBYS_MAX = 32,
    TIME_SIZE = 40,
};

/* The local server, as last seen. */
struct sample {
    bool is_running;    /* It answered. Otherwise only @epoch and @is_taken_over are valid. */
    bool is_taken_over; /* Its stamp is from a successor of this agent's group (R16). */
    bool is_standby;
    bool is_fenced;
    bool is_unlisted; /* It has the synchronous_standby_names of a standby, so pgregent did not promote it. */
    uint32_t epoch;   /* Of its stamp; 0: it has none. */
    uint32_t timeline, version;
    uint64_t lsn; /* Flushed by a primary, replayed by a standby. */
    bool has_pending_restart;
    uint64_t reloaded_us; /* When it last read its configuration. */
    char start_time[TIME_SIZE];
    /* A standby: */
    bool is_streaming, is_paused, has_restore_command;
    char replay_time[TIME_SIZE];
    uint64_t received_lsn, upstream_lsn;
    /* A primary: */
    bool is_stalled; /* Too few standbys have flushed the WAL that it had at the sample before. */
    unsigned acks;   /* That a commit waits for. */
    unsigned n_heard,
        n_heard_sync; /* Streaming standbys that replied within EVIDENCE_MS; of these, the listed. */
    unsigned n_standbys;
    struct {
        char name[64]; /* application_name */
        enum sync_state sync;
        char address[48], sync_state[16]; /* These and the priority are only shown. */
        int priority;
    } standbys[STANDBYS_MAX];
};

static inline bool sample_is_promoted(const struct sample *sample)
{
    return sample->is_running && !sample->is_standby && !sample->is_fenced;
}

/* Patroni's word for it, or "". */
static inline const char *sample_replication_state(const struct sample *sample)
{
    return sample->is_streaming                                ? member_state_names[MEMBER_STREAMING]
           : sample->is_standby && sample->has_restore_command ? member_state_names[MEMBER_RESTORING]
                                                               : "";
}

/* What an agent tells the others about the virtual address (vip_policy.h). */
struct vip_standing {
    bool claims, holds, can_stand_in;
};

struct peer {
    char name[NAME_SIZE];
    char address[PEER_ADDRESS_SIZE];
    char server[PEER_ADDRESS_SIZE]; /* "HOST PORT" of its PostgreSQL; empty if the leader has not told. */
    uint64_t heard_ms;              /* 0: never */
    uint32_t epoch;
    bool is_promoted; /* An unfenced server that is not in recovery. */
    bool is_writable; /* That, and pgregent made it so. */
    bool is_primary;  /* By its own routing_is_primary(). */
    struct member member;
    struct vip_standing vip;
};

/* What the leader last said for /readiness and the JSON. All zeroes if it is of an earlier release. */
struct leader_notes {
    bool is_paused;
    bool has_max_lag;
    uint64_t max_lag;  /* failover.max_lag */
    uint32_t timeline; /* Of this node. */
    char system_identifier[24];
    int64_t switchover_ms; /* Wall clock; 0: none is scheduled. */
    char switchover_to[NAME_SIZE];
};

/* All zeroes, with @config set, knows nothing. */
struct routing {
    const struct agent_config *config;
    struct sample local;
    bool lacks_data;    /* By the agent's own look at the files. */
    bool loses_packets; /* On its connections to all other agents. */
    struct vip_standing vip;

    /* These survive a restart (routing_save()). */
    unsigned n_peers;
    struct peer peers[NODES_MAX];
    char server[PEER_ADDRESS_SIZE]; /* This node's, as in a peer. */
    char primary[NAME_SIZE];        /* The newest primary known. */
    uint32_t primary_epoch;
    bool is_settled;       /* A controller has named it. */
    bool is_asynchronous;  /* acks is 0: a primary without standbys can be replaced automatically. */
    bool has_no_reads;     /* By the specification, a drain, a restart, or because it lacks data. */
    bool is_startable;     /* After a crash, the server may be started without a leader. */
    bool has_former_group; /* Some node has had the stamp of a successor of that group (R16). */
    char former_group[NAME_SIZE];

    uint64_t leader_ms; /* When a leader last reported anything. */
    bool is_primary_up; /* By that report. */
    bool is_avoided;    /* Likewise: this host's network keeps failing, and the primary's does not. */
    struct leader_notes notes;

    uint64_t
        controller_ms; /* When a leader last reported a settled primary; 0 during a failover or switchover. */
    uint64_t primary_heard_ms, primary_lsn;
    enum sync_state sync; /* This node's, on the primary. */
    bool is_attached;     /* The primary or the leader has seen it streaming. */
    bool is_in_history;   /* The leader last saw it streaming. */
};

/* The arguments of a controller's `status` request. */
void routing_hear_controller(struct routing *routing, const json_t *view, uint64_t now_ms);

/* What routing_describe() gave on the node @name. */
void routing_hear_peer(struct routing *routing, const char *name, const json_t *state, uint64_t now_ms);
json_t *routing_describe(const struct routing *routing, uint64_t now_ms);

/* The memory of a takeover holds until `join` gives the agent the certificate of the new group. */
void routing_note_takeover(struct routing *routing);
bool routing_is_taken_over(const struct routing *routing);

json_t *routing_save(const struct routing *routing);
void routing_load(struct routing *routing, const json_t *saved);

bool routing_is_fresh(uint64_t heard_ms, uint64_t now_ms);

bool routing_is_primary(const struct routing *routing, uint64_t now_ms);

/* The HTTP status for @target, such as "/replica?lag=16MB". */
int routing_answer(const struct routing *routing, const char *target, uint64_t now_ms);

/* Whether the first part of @target's path is @name. */
bool routing_has_path(const char *target, const char *name);
/* A tag's value as Patroni compares it: booleans in lower case. */
const char *routing_tag_value(const char *value);
void routing_member(const struct routing *routing, struct member *ret_member);

#endif
