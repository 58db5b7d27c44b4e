/* What the agent knows: of its own server, from the other nodes' agents, and from the leader while there is one. No I/O
 * and no clock. The controllers may be down, so no single source decides which server is the primary. */
#ifndef ROUTING_EVIDENCE_H
#define ROUTING_EVIDENCE_H

#include "agent/routing/peer_report.h"
#include "agent/routing/waits.h"
#include "cluster/agent_messages.h"

enum { TIME_SIZE = 40 };

/* The local server, as last seen. */
struct sample {
    bool is_running;    /* It answered. Otherwise only the next two and @epoch are valid. */
    bool is_failing;    /* Its postmaster is ready, but it hangs or cannot start a session. */
    bool is_taken_over; /* Its stamp is from a successor of this agent's group (R16). */
    bool is_standby;
    bool is_fenced;
    bool is_unverified,
        awaits_verification; /* It has the mark of new files; their check has no outcome yet. */
    bool is_unlisted; /* It has the synchronous_standby_names of a standby, so pgregent did not promote it. */
    uint32_t epoch;   /* Of its stamp; 0: it has none. */
    uint32_t timeline, version;
    uint64_t lsn; /* Flushed by a primary, replayed by a standby. */
    bool has_pending_restart;
    uint64_t reloaded_us; /* When it last read its configuration. */
    char start_time[TIME_SIZE];
    bool wants_nocancel; /* NOCANCEL_ENABLED has a value. */
    /* A standby: */
    bool is_streaming, is_paused, has_restore_command;
    bool is_full, is_nearly_full; /* For ordinary roles. */
    char replay_time[TIME_SIZE];
    uint64_t received_lsn, upstream_lsn;
    /* A primary: */
    uint64_t apply_workers; /* The sum of their process IDs. */
    unsigned acks;          /* That a commit waits for. */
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

struct peer {
    char name[NAME_SIZE];
    char address[PEER_ADDRESS_SIZE];
    char server[PEER_ADDRESS_SIZE]; /* "HOST PORT" of its PostgreSQL; empty if the leader has not told. */
    uint64_t heard_ms;              /* 0: never */
    uint32_t epoch;
    bool is_promoted;    /* An unfenced server that is not in recovery. */
    bool is_writable;    /* That, and pgregent made it so. */
    bool is_primary;     /* By its own routing_is_primary(). */
    bool lacks_standbys; /* Its commits wait for more standbys than it hears. */
    struct member member;
    struct vip_standing vip;
};

/* All zeroes, with @config set, knows nothing. */
struct routing {
    const struct agent_config *config;
    struct sample local;
    bool lacks_data;    /* By the agent's own look at the files. */
    bool is_host_unfit; /* It lacks what the data needs, or that is not known since the server's start. */
    bool loses_packets; /* On its connections to all other agents. */
    uint64_t awake_ms;  /* When the agent started, or last came out of a stall. */
    uint64_t ticked_ms, deaf_until_ms;

    /* These survive a restart (memory.h). */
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
    bool is_doubted;
    struct leader_notes notes;

    uint64_t
        controller_ms; /* When a leader last reported a settled primary; 0 during a failover or switchover. */
    uint64_t primary_heard_ms, primary_lsn;
    enum sync_state sync; /* This node's, on the primary. */
    bool is_attached;     /* The primary or the leader has seen it streaming. */
    bool is_direct;       /* The primary's last report had it, so it does not stream from another standby. */
    bool is_in_history;   /* The leader last saw it streaming. */
};

/* Call the first every REPORT_EVERY_MS, and the second before a message is heard. After a stall of the process or its
 * host, the sockets hold old messages, which would pass for new. */
void routing_tick(struct routing *routing, uint64_t now_ms);
bool routing_is_deaf(struct routing *routing, uint64_t now_ms);

void routing_set_nodes(struct routing *routing, const struct node_address *nodes, unsigned n_nodes);
void routing_hear_leader(struct routing *routing, const struct leader_orders *orders, uint64_t now_ms);
void routing_hear_peer(struct routing *routing, const char *name, const struct peer_report *report,
                       uint64_t now_ms);
/* The caller adds the last four members. */
void routing_describe(const struct routing *routing, struct peer_report *ret_report, uint64_t now_ms);
void routing_member(const struct routing *routing, struct member *ret_member);

/* The memory of a takeover holds until `join` gives the agent the certificate of the new group. */
void routing_note_takeover(struct routing *routing);
bool routing_is_taken_over(const struct routing *routing);

static inline bool routing_is_fresh(uint64_t heard_ms, uint64_t now_ms)
{
    return heard_ms != 0 && now_ms - heard_ms <= EVIDENCE_MS;
}

/* A failover or switchover. Its new primary may already commit, but no hook runs before the leader has settled it. */
static inline bool routing_is_recovering(const struct routing *routing, uint64_t now_ms)
{
    return routing_is_fresh(routing->leader_ms, now_ms) && routing->controller_ms == 0;
}

static inline bool routing_has_working_primary(const struct routing *routing, uint64_t now_ms)
{
    return routing->local.is_streaming ||
           (routing_is_fresh(routing->controller_ms, now_ms) && routing->is_primary_up);
}

/* How far the primary is known to have got. */
uint64_t routing_end_lsn(const struct routing *routing);

/* Is this node's server the primary? It must be writable, not known to be replaced, and have fresh evidence:
 * its synchronous standbys reply, the leader names it, or all other agents answer and none knows a later
 * epoch. If commits wait for no standby, any standby's reply will do, and a degraded primary needs none. */
bool routing_is_primary(const struct routing *routing, uint64_t now_ms);

/* The name of the primary. NULL: there is no fresh evidence, as during a failover. */
const char *routing_find_primary(const struct routing *routing, uint64_t now_ms);

/* The node that a route, "HOST PORT", leads to. */
struct target {
    const char *name;        /* NULL: no node, such as a relay. */
    const struct peer *peer; /* NULL: this one. */
};
struct target routing_find_target(const struct routing *routing, const char *route);

/* An operator may have promoted it, or the hook may know of a failover before the agent does. */
bool routing_may_be_successor(const struct routing *routing, struct target target, uint64_t now_ms);

/* Is there fresh evidence that the primary is another server than the one at @route? */
bool routing_is_misrouted(const struct routing *routing, const char *route, uint64_t now_ms);

static inline bool peer_claims_primary(const struct peer *peer, uint64_t now_ms)
{
    return routing_is_fresh(peer->heard_ms, now_ms) && peer->is_primary;
}

#endif
