/* What an agent tells the others of its node, for their /cluster. No decision depends on it. */
#ifndef AGENT_MEMBER_H
#define AGENT_MEMBER_H

#include <jansson.h>

#include "agent/config.h"

enum sync_state { SYNC_UNKNOWN, SYNC_ASYNC, SYNC_SYNC, SYNC_QUORUM };

enum member_state { MEMBER_UNKNOWN, MEMBER_STOPPED, MEMBER_RUNNING, MEMBER_STREAMING, MEMBER_RESTORING };

/* In the words of pg_stat_replication, and of Patroni. */
extern const char *const sync_names[], *const member_state_names[];

struct member {
    enum member_state state;
    enum sync_state sync;
    uint32_t timeline;
    uint64_t received_lsn, replayed_lsn; /* 0: it is no running standby. */
    uint64_t primary_lsn;                /* As it knew that at the same moment. */
    bool has_pending_restart;
    uint16_t health_port; /* 0: it serves no checks. */
    bool has_tls;
    unsigned n_tags;
    char tags[TAGS_MAX][TAG_SIZE]; /* "name=value" */
};

json_t *member_encode(const struct member *member);
/* @json may be anything, or NULL: what it lacks is unknown. */
void member_decode(const json_t *json, struct member *ret_member);

#endif
