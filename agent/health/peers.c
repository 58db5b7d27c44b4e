#include "agent/health/peers.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "cluster/agent_protocol.h"

/* A failed handshake costs as much as a minute of reports. */
enum { RETRY_REJECTED_MS = 10000 };

struct link {
    struct link *next;
    struct agent *agent;
    struct peer peer;
    struct tls_stream stream;
    struct json_reader reader;
    bool is_connected; /* The stream is in use. */
    uint64_t retry_ms;
    peers_state_cb on_state;
};

static struct link *links;
static struct listener *listeners;
static double least_loss; /* Of all listeners. It outlasts their connections, which the losses break. */

static void on_opened(struct tls_stream *stream)
{
    struct link *link = stream->data;
    const struct agent_config *config = &link->agent->config;
    struct tls_identity identity;
    char name[TLS_AGENT_NAME_SIZE];
    tls_stream_peer(stream, &identity);
    if (identity.is_agent && strcmp(identity.group, config->group) == 0 &&
        tls_stream_is_for(stream, tls_agent_name(config->cluster, link->peer.name, name))) {
        tls_stream_settle(stream);
    } else {
        tls_stream_close(
            stream, &(struct error){.code = ERR_REJECTED, .message = "it has another node's certificate"});
    }
}

static bool on_message(void *data, json_t *json)
{
    struct link *link = data;
    struct peer_report report;
    peer_report_read(json, &report);
    if (!report.is_report) {
        tls_stream_close(&link->stream,
                         &(struct error){.code = ERR_REJECTED, .message = "it refuses this agent"});
        return false;
    }
    link->on_state(link->peer.name, &report);
    return true;
}

static void on_received(struct tls_stream *stream, const void *bytes, size_t length)
{
    struct link *link = stream->data;
    if (!json_reader_feed(&link->reader, bytes, length, on_message, link)) {
        tls_stream_close(stream, &(struct error){.code = ERR_REJECTED, .message = "its report is malformed"});
    }
}

static void on_closed(struct tls_stream *stream, const struct error *why)
{
    struct link *link = stream->data;
    json_reader_release(&link->reader);
    link->is_connected = false;
    if (why->code == ERR_REJECTED) {
        link->retry_ms = clock_now_ms() + RETRY_REJECTED_MS;
        log_warning("peer.refused",
                    "node=%s reason_code=certificate_refused message=\"%s\" hint=\"Check its certificate.\" "
                    "msg=\"cannot use the agent of %s\"",
                    link->peer.name, why->message, link->peer.name);
    }
}

static bool is_same(const struct peer *a, const struct peer *b)
{
    return strcmp(a->name, b->name) == 0 && strcmp(a->address, b->address) == 0;
}

static void drop_former_peers(const struct routing *routing)
{
    for (struct link **at = &links, *link; (link = *at) != NULL;) {
        bool is_wanted = false;
        for (unsigned i = 0; i < routing->n_peers; i++) {
            is_wanted |= is_same(&routing->peers[i], &link->peer);
        }
        if (!is_wanted && !link->is_connected) {
            *at = link->next;
            free(link);
            continue;
        }
        if (!is_wanted) {
            tls_stream_close(&link->stream, NULL);
        }
        at = &link->next;
    }
}

void peers_maintain(struct agent *agent, const struct routing *routing, peers_state_cb on_state)
{
    static const struct tls_callbacks callbacks = {on_opened, on_received, on_closed};
    static const struct tls_stream_options options = {.timeout_ms = 3000, .silence_ms = 5000};
    drop_former_peers(routing);
    for (const struct peer *peer = routing->peers; peer < routing->peers + routing->n_peers; peer++) {
        struct link *link = links;
        while (link != NULL && !is_same(&link->peer, peer)) {
            link = link->next;
        }
        if (link == NULL) {
            link = allocate(sizeof *link);
            *link = (struct link){
                .next = links, .agent = agent, .peer = *peer, .stream.data = link, .on_state = on_state};
            links = link;
        }
        if (!link->is_connected && clock_now_ms() >= link->retry_ms) {
            link->is_connected = tls_stream_connect(&link->stream, agent->loop, agent->tls, peer->address,
                                                    AGENT_PEER_PROTOCOL, &options, &callbacks) == ERR_OK;
        }
    }
}

void peers_disconnect_all(void)
{
    for (struct link *link = links; link != NULL; link = link->next) {
        if (link->is_connected) {
            tls_stream_close(&link->stream, NULL);
        }
    }
}

void peers_add_listener(struct listener *listener, struct tls_stream *stream)
{
    *listener = (struct listener){.next = listeners, .stream = stream, .loss = least_loss};
    listeners = listener;
}

void peers_remove_listener(const struct listener *listener)
{
    for (struct listener **at = &listeners; *at != NULL; at = &(*at)->next) {
        if (*at == listener) {
            *at = listener->next;
            return;
        }
    }
}

bool peers_are_listening(void)
{
    return listeners != NULL;
}

void peers_tell(const struct peer_report *report)
{
    json_t *json = peer_report_encode(report);
    for (const struct listener *listener = listeners; listener != NULL; listener = listener->next) {
        json_stream_write(listener->stream, json);
    }
    json_decref(json);
}

bool peers_lose_packets(void)
{
    /* If half of the packets are lost, each report is sent again once on average, and the sum settles at 8. It sinks
     * while a connection is broken or backs off, so the fault ends only well below the sum at which it began. */
    static const double kept = 7.0 / 8, begins = 2.5, ends = 0.75;
    static bool does;
    least_loss *= kept;
    for (struct listener *listener = listeners; listener != NULL; listener = listener->next) {
        const uint32_t n = tls_stream_retransmissions(listener->stream);
        listener->loss =
            listener->loss * kept + (n > listener->n_retransmissions ? n - listener->n_retransmissions : 0);
        listener->n_retransmissions = n;
        least_loss = listener == listeners || listener->loss < least_loss ? listener->loss : least_loss;
    }
    does = least_loss >= (does ? ends : begins);
    return does;
}
