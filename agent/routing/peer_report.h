/* What an agent tells the other agents every second. */
#ifndef ROUTING_PEER_REPORT_H
#define ROUTING_PEER_REPORT_H

#include "agent/config.h"
#include "base/fields.h"

enum { STANDBYS_MAX = 32 };

enum sync_state { SYNC_UNKNOWN, SYNC_ASYNC, SYNC_SYNC, SYNC_QUORUM };

enum member_state { MEMBER_UNKNOWN, MEMBER_STOPPED, MEMBER_RUNNING, MEMBER_STREAMING, MEMBER_RESTORING };

/* In the words of pg_stat_replication, and of Patroni. */
extern const char *const sync_names[], *const member_state_names[];

/* For the others' /cluster. */
struct member {
    enum member_state state;
    enum sync_state sync;
    uint32_t timeline;
    uint64_t received_lsn, replayed_lsn; /* 0: it is no running standby. */
    uint64_t primary_lsn;                /* As it knew that at the same moment. */
    bool has_pending_restart;
    uint32_t health_port; /* 0: it serves no checks. */
    bool has_tls;
    unsigned n_tags;
    char tags[TAGS_MAX][TAG_SIZE]; /* "name=value" */
};

/* Its part in holding the virtual address. */
struct vip_standing {
    bool claims, holds, can_stand_in;
};

struct peer_report {
    bool is_report; /* And not a refusal. */
    uint32_t epoch;
    bool is_promoted;    /* An unfenced server that is not in recovery. */
    bool is_writable;    /* That, and pgregent made it so. */
    bool is_primary;     /* By its own routing_is_primary(). */
    bool lacks_standbys; /* Its commits wait for more standbys than it hears. */
    uint64_t lsn;
    unsigned n_standbys;
    struct reported_standby {
        char name[64]; /* application_name */
        enum sync_state sync;
    } standbys[STANDBYS_MAX];
    struct member member;
    struct vip_standing vip;
    bool is_lookup_unused; /* agent/process/old_lookup.c */
    bool has_opened_slots; /* A moment ago (agent/process/comparison.c). */
    json_t *pools;         /* agent/pooler/pool_sizer.h; borrowed. */
};

json_t *peer_report_encode(const struct peer_report *report);
/* @json may be anything: what it lacks is unknown. */
void peer_report_read(const json_t *json, struct peer_report *ret_report);

/* "potential" counts as asynchronous. */
enum sync_state sync_state_parse(const char *name);

#endif
