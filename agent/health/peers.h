/* Connections to the cluster's other agents, each of which reports its server every second. */
#ifndef AGENT_PEERS_H
#define AGENT_PEERS_H

#include "agent/agent.h"
#include "agent/routing/evidence.h"

typedef void (*peers_state_cb)(const char *name, const struct peer_report *report);

/* Connects to those of routing->peers that are not connected, and drops all others. Call it every few seconds. */
void peers_maintain(struct agent *agent, const struct routing *routing, peers_state_cb on_state);

void peers_disconnect_all(void);

/* A connection that another agent has opened, to get this one's reports. */
struct listener {
    struct listener *next;
    struct tls_stream *stream;
    uint32_t n_retransmissions;
    double loss; /* Those of about the last eight seconds. */
};

void peers_add_listener(struct listener *listener, struct tls_stream *stream);
void peers_remove_listener(const struct listener *listener); /* It need not have been added. */
bool peers_are_listening(void);
void peers_tell(const struct peer_report *report);

/* Do the reports to every other agent keep getting lost? Then the fault is on this host's side. Call it every second. */
bool peers_lose_packets(void);

#endif
