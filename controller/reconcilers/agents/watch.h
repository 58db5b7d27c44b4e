/* What the leader knows of a cluster's agents. For the files of this directory. */
#ifndef AGENTS_WATCH_H
#define AGENTS_WATCH_H

#include "cluster/agent_messages.h"
#include "controller/reconcilers/reconciler.h"
#include "hooks/agent_call.h"

enum {
    SILENT_MS = 10000, /* An agent that does not answer for so long is reported, and its last word is void. */
    REASON_SIZE = 512,
    CERTIFICATE_KINDS = 5,
};

/* Of the certificates on an agent's host. */
struct expiry {
    int64_t at_s[CERTIFICATE_KINDS]; /* By the wall clock; 0: unknown. */
    bool is_ours[CERTIFICATE_KINDS]; /* From a CA of pgregent, so it lasts ten years. */
    char renewal_failure[REASON_SIZE / 2], renewal_hint[REASON_SIZE / 2]; /* On the host that has the CA. */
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
    struct host_orders told_host;
    char trouble[sizeof((struct error *)0)->message];
    /* Its last answer, which owns its JSON members. "discarded" is kept from an earlier one; NULL: none had it. */
    struct agent_status status;
    uint64_t status_asked_ms;
    struct measurement measurement;
    struct expiry expiry;
    struct {                                    /* By uv_now(). */
        uint64_t pooler_ms, barrier_ms, vip_ms; /* They have had their state. */
        uint64_t astray_ms; /* The probes have contradicted where it sees its server; 0: they do not. */
        uint64_t full_ms;   /* Its disk has been full; 0: it has room. */
    } since;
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
    bool has_new_discards; /* The memo may lack some. */
    uint64_t discarded_due_ms;
    uint64_t takeover_due_ms;
    nodeset vip_holders; /* These and the primary have been the same since @vip_since_ms. */
    uint32_t vip_primary;
    uint64_t vip_since_ms;
};

/* status.c: takes in the result of a `status` request. */
void contact_read_status(struct contact *contact, const json_t *result, uint64_t now_ms);

/* takeover.c: keeps TAKEOVER_MEMO, and adds what it says to the arguments of a `status` request. */
void takeover_tick(struct watch *watch, const struct core *core);
void takeover_tell(const struct watch *watch, const struct core *core, struct leader_orders *orders);

/* handover.c: moves the primary away from a host that stops it or has no disk space left, and answers planned stops. */
void handover_tick(struct watch *watch, const struct core *core);
void handover_forget(struct watch *watch);

/* discarded.c: keeps the agents' reports in a memo, and warns where `on_loss: hold` cannot work. */
void discarded_tick(struct watch *watch, const struct core *core);
void discarded_report(const struct watch *watch, const struct core *core, struct reconciler_report *report);

/* expiry.c */
void expiry_read(struct expiry *expiry, const json_t *certificates);
void expiry_report(const struct contact *contact, struct reconciler_report *report);

/* vip.c */
void vip_tick(struct watch *watch, const struct core *core, uint64_t now_ms);
void vip_report(const struct watch *watch, uint64_t now_ms, struct reconciler_report *report);

/* report.c */
void watch_report(struct watch *watch, const struct core *core, struct reconciler_report *report);
/* Would no standby be able to log in to a new primary? @ret_why then says why. */
bool watch_find_lockout(const struct watch *watch, const struct core *core, struct kept_problem *ret_why);

#endif
