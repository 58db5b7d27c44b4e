/* The port for controllers. The handshake admits any certificate of the CA, and on_opened() decides who may stay. */
#include <stdlib.h>
#include <string.h>
#include <utime.h>

#include "agent/answer.h"
#include "agent/backup/task.h"
#include "agent/discarded/kept.h"
#include "agent/health/health.h"
#include "agent/health/peers.h"
#include "agent/lock.h"
#include "agent/pooler/pooler.h"
#include "agent/postmaster.h"
#include "agent/process/admissions.h"
#include "agent/process/direct.h"
#include "agent/process/expiry.h"
#include "agent/process/operation.h"
#include "agent/process/parts.h"
#include "agent/process/passwords.h"
#include "agent/process/revocations.h"
#include "agent/process/verbs.h"
#include "agent/repository/store.h"
#include "agent/trial.h"
#include "agent/upgrade/upgrade.h"
#include "agent/wal/archiver.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/lobby.h"
#include "base/memory.h"
#include "cluster/agent_protocol.h"
#include "cluster/passwords.h"
#include "cluster/reasons.h"

enum {
    HANDSHAKES_MAX = 32,
    CLIENTS_MAX = 128,
    REFUSAL_LOG_EVERY_MS = 10000,
};

/* A courier is another agent of the cluster that fetches the definition of a repository. */
enum kind { KIND_UNKNOWN, KIND_CONTROLLER, KIND_PEER, KIND_COURIER, KIND_DISMISSED };

struct client {
    struct client *next; /* Newest first. */
    struct agent *agent;
    struct tls_stream stream;
    struct guest guest;       /* During the handshake. */
    struct listener listener; /* Of a peer. */
    struct json_reader reader;
    enum kind kind;
    struct operation *operation; /* For its request, if one is running. */
    uint64_t told_discarded;     /* For kept_describe(). */
};

static uv_tcp_t port;
static struct client *clients;

static void dismiss(void *data)
{
    struct client *client = data;
    client->kind = KIND_DISMISSED;
    peers_remove_listener(&client->listener);
    tls_stream_close(&client->stream, NULL);
}

static void log_refusal(const char *why)
{
    static uint64_t next_ms;
    if (clock_now_ms() >= next_ms) {
        next_ms = clock_now_ms() + REFUSAL_LOG_EVERY_MS;
        log_warning("connection.refused",
                    "reason_code=certificate_refused message=\"%s\" msg=\"refused a connection\"", why);
    }
}

static void on_answer(void *data, const json_t *answer)
{
    struct client *client = data;
    client->operation = json_object_get(answer, "progress") != NULL ? client->operation : NULL;
    json_stream_write(&client->stream, answer);
}

static void fail(struct client *client, enum agent_code code, struct problem problem)
{
    json_t *answer = answer_encode_failure(client->agent->config.node, code, problem);
    on_answer(client, answer);
    json_decref(answer);
}

static void answer_status(struct client *client)
{
    const struct agent_config *config = &client->agent->config;
    struct postmaster postmaster;
    struct agent_status status = {.version = PGREGENT_VERSION,
                                  .is_full = health_routing()->local.is_full,
                                  .has_host = true,
                                  .is_locked_out = own_roles_are_locked_out(),
                                  .progress = lock_read_progress(config->state_dir),
                                  .settings = trial_describe(config),
                                  .certificates = expiry_describe(),
                                  .backup = task_describe_all(config),
                                  .discarded = kept_describe(config, &client->told_discarded)};
    restarter_describe(&status);
    pooler_describe(&status.pooler);
    direct_describe(&status.barrier);
    vip_describe(&status.vip);
    space_describe(&status.disk);
    archiver_describe_suspects(config, &status.suspect);
    const bool runs = postmaster_read(config->data_dir, &postmaster);
    host_facts_describe(runs ? &postmaster : NULL, &status.host);
    if (!runs) { /* The leader compares this with what its probes find. */
        (void)text_format(status.vacant, sizeof status.vacant, "%s", config->data_dir);
    } else if (strcmp(postmaster.status, "ready") == 0) {
        status.port = postmaster.port;
    }
    json_t *answer =
        json_pack("{s:i, s:o}", "code", AGENT_DONE, "result", fields_encode(&agent_status_schema, &status));
    fields_release(&agent_status_schema, &status);
    on_answer(client, answer);
    json_decref(answer);
}

static void take_orders(struct agent *agent, const json_t *arguments)
{
    struct leader_orders orders;
    fields_read(&leader_orders_schema, arguments, &orders);
    revocations_hear_leader(&agent->config, orders.revoked);
    if (health_hear_leader(&orders)) {
        restarter_hear_leader(agent, &orders);
        host_facts_hear_leader(&orders);
    }
    if (orders.notes.is_paused) {
        (void)utime(HOLD_PATH(&agent->config), NULL);
    }
    direct_hear_leader(&orders);
    admissions_hear_leader(agent, orders.hosts);
}

static void answer_courier(struct client *client, const json_t *request)
{
    const char *id = json_text_at(json_object_get(request, "arguments"), "repository");
    json_t *definition = json_text_is(request, "verb", AGENT_REPOSITORY)
                             ? store_read_definition(&client->agent->config, id)
                             : NULL;
    if (definition == NULL) {
        fail(client, AGENT_REFUSED,
             PROBLEM(.code = REASON_CERTIFICATE_REFUSED,
                     .message = "the agent accepts requests only from the controllers of its group",
                     .detail = "Another agent gets only the repositories that this one has."));
        return;
    }
    json_t *answer = json_pack("{s:i, s:o}", "code", AGENT_DONE, "result", definition);
    on_answer(client, answer);
    json_decref(answer);
}

static bool on_request(void *data, json_t *request)
{
    struct client *client = data;
    const struct agent_config *config = &client->agent->config;
    const char *verb = json_text_at(request, "verb");
    struct error err = {0};
    if (client->operation != NULL) {
        dismiss(client);
        return false;
    }
    if (client->kind == KIND_COURIER) {
        answer_courier(client, request);
    } else if (strcmp(json_text_at(request, "cluster"), config->cluster) != 0 ||
               strcmp(json_text_at(request, "node"), config->node) != 0) {
        fail(client, AGENT_REFUSED,
             PROBLEM(.code = REASON_WRONG_SERVER, .message = "the request is for another node or cluster",
                     .detail = "Nothing was changed."));
    } else if (health_routing()->local.is_taken_over) {
        fail(client, AGENT_REFUSED,
             PROBLEM(.code = REASON_TAKEN_OVER,
                     .message = "another group of controllers has taken this node over",
                     .hint =
                         "Run \"pgregent join\" on each host, with a token from the host that took over."));
    } else if (strcmp(verb, "status") == 0) {
        take_orders(client->agent, json_object_get(request, "arguments"));
        answer_status(client);
    } else if (strcmp(verb, PASSWORDS_VERB) == 0) {
        json_t *answer = json_pack("{s:i, s:o}", "code", AGENT_DONE, "result",
                                   passwords_answer(client->agent, json_object_get(request, "arguments")));
        on_answer(client, answer);
        json_decref(answer);
    } else if (!verb_exists(verb)) {
        fail(client, AGENT_REFUSED,
             PROBLEM(.code = "agent_outdated",
                     .message = "pgregent-agent " PGREGENT_VERSION " does not know this request",
                     .hint = "Upgrade it."));
    } else {
        client->operation = operation_start(client->agent->loop, config, request, on_answer, client, &err);
        if (client->operation == NULL) {
            fail(client, AGENT_TRY_LATER, error_problem(&err));
        }
    }
    return true;
}

static bool is_peer(const struct client *client, const struct tls_identity *peer)
{
    char name[TLS_AGENT_NAME_SIZE];
    return peer->is_agent && tls_stream_is_for(&client->stream, tls_agent_name(client->agent->config.cluster,
                                                                               peer->name, name));
}

/* The oldest of those that wait for no operation give way. */
static void make_room(void)
{
    unsigned n = 0;
    for (struct client *client = clients; client != NULL; client = client->next) {
        if (client->kind != KIND_UNKNOWN && client->kind != KIND_DISMISSED && client->operation == NULL &&
            ++n > CLIENTS_MAX) {
            dismiss(client);
        }
    }
}

static void on_opened(struct tls_stream *stream)
{
    struct client *client = stream->data;
    struct tls_identity peer;
    tls_stream_peer(stream, &peer);
    bool is_of_group = strcmp(peer.group, client->agent->config.group) == 0;
    if (is_of_group && peer.role == TLS_ROLE_CONTROLLER && tls_stream_speaks(stream, AGENT_PROTOCOL)) {
        client->kind = KIND_CONTROLLER;
    } else if (is_of_group && is_peer(client, &peer) && tls_stream_speaks(stream, AGENT_PEER_PROTOCOL)) {
        client->kind = KIND_PEER;
        peers_add_listener(&client->listener, stream);
    } else if (is_of_group && is_peer(client, &peer) && tls_stream_speaks(stream, AGENT_PROTOCOL)) {
        client->kind = KIND_COURIER;
    } else {
        log_refusal(TEXT("CN=%s, O=%s is not a controller of group %s", peer.name, peer.group,
                         client->agent->config.group));
        fail(client, AGENT_REFUSED,
             PROBLEM(.code = REASON_CERTIFICATE_REFUSED,
                     .message = "the agent accepts requests only from the controllers of its group"));
        dismiss(client);
        return;
    }
    char host[RESOLVE_ADDRESS_SIZE];
    direct_admit_host(tls_stream_peer_address(stream, host));
    tls_stream_settle(stream);
    lobby_leave(&client->guest);
    make_room();
}

static void on_received(struct tls_stream *stream, const void *bytes, size_t length)
{
    struct client *client = stream->data;
    if ((client->kind != KIND_CONTROLLER && client->kind != KIND_COURIER) ||
        !json_reader_feed(&client->reader, bytes, length, on_request, client)) {
        dismiss(client);
    }
}

static void on_closed(struct tls_stream *stream, const struct error *why)
{
    struct client *client = stream->data, **link = &clients;
    if (client->kind == KIND_UNKNOWN && why->code == ERR_REJECTED) {
        log_refusal(why->message);
    }
    if (client->operation != NULL) {
        operation_abandon(client->operation);
    }
    while (*link != client) {
        link = &(*link)->next;
    }
    *link = client->next;
    peers_remove_listener(&client->listener);
    lobby_leave(&client->guest);
    json_reader_release(&client->reader);
    free(client);
}

static void on_connection(uv_stream_t *server, int status)
{
    static const struct tls_callbacks callbacks = {on_opened, on_received, on_closed};
    static const struct tls_stream_options options = {.timeout_ms = 5000, .silence_ms = 10000};
    static struct lobby lobby = {.capacity = HANDSHAKES_MAX, .dismiss = dismiss};
    if (status == 0) {
        struct client *client = allocate(sizeof *client);
        *client = (struct client){.next = clients, .agent = server->data, .stream.data = client};
        clients = client;
        tls_stream_accept(&client->stream, client->agent->tls, server, &options, &callbacks);
        lobby_enter_tcp(&lobby, &client->guest, &client->stream.tcp, client);
    }
}

int control_open(struct agent *agent, struct error *err)
{
    struct sockaddr_storage address;
    (void)listen_address_parse(agent->config.listen, &address);
    (void)uv_tcp_init(agent->loop, &port);
    port.data = agent;
    int rv = uv_tcp_bind(&port, (const struct sockaddr *)&address, 0);
    rv = rv == 0 ? uv_listen((uv_stream_t *)&port, SOMAXCONN, on_connection) : rv;
    return rv == 0
               ? ERR_OK
               : error_set(err, ERR_IO, "could not listen on %s: %s", agent->config.listen, uv_strerror(rv));
}

void control_disconnect_all(void)
{
    for (struct client *client = clients; client != NULL; client = client->next) {
        dismiss(client);
    }
}
