/* How the CA's host takes one host through a rotation of certificates. */
#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/problem_json.h"
#include "base/revoked.h"
#include "cli/setup/rotation.h"
#include "cluster/reasons.h"
#include "hooks/agent_call.h"
#include "setup/renewal.h"
#include "setup/spec_edit.h"

enum { CALL_MS = 30000, HANDSHAKE_MS = 5000, LOAD_MS = 20000, RECOVERY_MS = 60000 };

/* --- The controllers */

/* From here on this process refuses revoked certificates too. Release 0.2.0 has no list. */
static int read_revocations(struct cli *cli, struct error *err)
{
    json_t *answer, *list = keep_json(json_object()), *item;
    size_t i;
    int rv = api_read(cli, "/v1/revocations", &answer, err);
    if (rv != ERR_OK) {
        return rv == ERR_NOT_FOUND ? ERR_OK : rv;
    }
    json_array_foreach(json_object_get(answer, "revocations"), i, item)
    {
        (void)json_object_set_new(list, text_of(item, "name"), json_integer(number_of(item, "issued_until")));
    }
    if (!revoked_is_list(list)) {
        return error_set(err, ERR_REJECTED, "the list of revoked certificates is malformed");
    }
    (void)revoked_replace(list);
    return ERR_OK;
}

/* Those of cli.yaml or the command line, and those that the set-up has saved. */
static const char *list_endpoints(const struct cli *cli, const struct setup *setup)
{
    const char *list = "";
    for (unsigned i = 0; i < cli->n_endpoints; i++) {
        list = text_printf("%s%s,", list, cli->endpoints[i]);
    }
    for (char **it = text_split(setup->bundle.endpoints, ','); *it != NULL; it++) {
        list = text_lists(list, *it) ? list : text_printf("%s%s,", list, *it);
    }
    return list;
}

int rotation_connect(struct rotation *rotation, const struct setup *setup, struct error *err)
{
    static const char *const no_protocols[] = {NULL};
    static const char *const names[] = {"operator.crt", "operator.key", "controller.crt", "controller.key"};
    const char *paths[sizeof names / sizeof names[0]];
    struct bundle own = setup->bundle;
    rotation->vip = setup->bundle.vip;
    int rv = credentials_issue(&own, err);
    for (size_t i = 0; rv == ERR_OK && i < sizeof names / sizeof names[0]; i++) {
        paths[i] = file_in_memory(bundle_file(&own, names[i]));
        rv = paths[i] == NULL ? path_error(err, "keep", names[i]) : ERR_OK;
    }
    if (rv != ERR_OK) {
        return rv;
    }
    api_use(rotation->cli, list_endpoints(rotation->cli, setup), CA_DIR "/ca.crt", paths[0], paths[1]);
    rv = agent_call_load_certificates(CA_DIR "/ca.crt", paths[2], paths[3], err);
    return rv == ERR_OK
               ? tls_context_new(CA_DIR "/ca.crt", paths[2], paths[3], no_protocols, &rotation->tls, err)
               : rv;
}

static int read_cluster(const struct rotation *rotation, const char *part, json_t **ret_json,
                        struct error *err)
{
    return api_read(rotation->cli, text_printf("/v1/clusters/%s%s", rotation->cluster, part), ret_json, err);
}

static json_t *describe_host(const char *address, long agent_port)
{
    return json_pack("{s:s, s:i}", "host", address, "agent_port", (int)agent_port);
}

int rotation_list_hosts(const struct rotation *rotation, json_t **ret_hosts, struct error *err)
{
    static const char port_key[] = " agent_port: ";
    json_t *cluster, *spec, *hosts = keep_json(json_object()), *item;
    size_t i;
    int rv = read_cluster(rotation, "", &cluster, err);
    rv = rv == ERR_OK ? read_cluster(rotation, "/spec", &spec, err) : rv;
    if (rv != ERR_OK) {
        return rv;
    }
    json_array_foreach(json_object_get(cluster, "nodes"), i, item)
    {
        const char *name = text_of(item, "name");
        const char *line = spec_line(text_of(spec, "specification"), "nodes", name);
        const char *port = strstr(line, port_key);
        if (*line != '\0') { /* The status still shows a node that is being removed. */
            (void)json_object_set_new(
                hosts, name,
                describe_host(text_of(item, "host"),
                              port == NULL ? AGENT_PORT : strtol(port + strlen(port_key), NULL, 10)));
        }
    }
    json_array_foreach(json_object_get(cluster, "controllers"), i, item)
    {
        const char *name = text_of(item, "name");
        char address[HOST_SIZE];
        uint16_t port;
        if (json_object_get(hosts, name) == NULL &&
            address_parse(text_of(item, "api"), address, sizeof address, &port)) {
            (void)json_object_set_new(hosts, name, describe_host(address, AGENT_PORT));
        }
        (void)json_object_set(json_object_get(hosts, name), "api", json_object_get(item, "api"));
        (void)json_object_set(json_object_get(hosts, name), "witness", json_object_get(item, "witness"));
    }
    *ret_hosts = hosts;
    return ERR_OK;
}

/* A reload makes an agent close its connections, which would delay a failover or a switchover. */
static int await_calm(const struct rotation *rotation, struct error *err)
{
    uint64_t start_ms = clock_now_ms();
    json_t *cluster;
    do {
        int rv = read_cluster(rotation, "", &cluster, err);
        if (rv != ERR_OK || !text_lists("failover,switchover,restart", text_of(cluster, "phase"))) {
            return rv;
        }
    } while (pause_within(start_ms, RECOVERY_MS));
    return error_report(err, ERR_REFUSED,
                        PROBLEM(.code = REASON_RECOVERY_RUNNING,
                                .message = PHRASE("a %s is under way", text_of(cluster, "phase"))));
}

/* --- The host */

static void on_called(struct agent_call *call)
{
    *(json_t **)call->data = keep_json(json_incref(call->result));
}

static int call_agent(const struct rotation *rotation, const struct node_spec *node, json_t *message,
                      json_t **ret_answer, struct error *err)
{
    struct agent_call call = {.data = ret_answer};
    const struct agent_order order = {.verb = "certificates",
                                      .cluster = rotation->cluster,
                                      .node = node,
                                      .arguments = json_incref(message),
                                      .timeout_ms = CALL_MS};
    agent_call_start(&call, current_loop(), &order, on_called);
    (void)uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    if (call.error == ERR_REJECTED) {
        return error_report(err, ERR_REJECTED,
                            PROBLEM(.code = REASON_CERTIFICATE_REFUSED, .message = call.output,
                                    .hint =
                                        "If its certificates have expired, install new ones from a bundle; "
                                        "see docs/security.md."));
    }
    if (call.error != ERR_OK) {
        return error_report(err, ERR_UNREACHABLE,
                            PROBLEM(.code = REASON_AGENT_UNREACHABLE, .message = call.output));
    }
    if (call.code != AGENT_DONE) {
        return error_report(err, ERR_REFUSED,
                            *call.problem.message != '\0'
                                ? problem_borrow(&call.problem)
                                : PROBLEM(.code = "agent_outdated", .message = text_trim(call.output),
                                          .hint = "Upgrade pgregent on that host, and restart its agent."));
    }
    return ERR_OK;
}

static int call_witness(const struct rotation *rotation, const char *api, json_t *message,
                        json_t **ret_answer, struct error *err)
{
    struct cli cli = *rotation->cli;
    cli.curl = NULL;
    cli.timeout_ms = CALL_MS;
    api_use(&cli, api, rotation->cli->ca, rotation->cli->cert, rotation->cli->key);
    int rv =
        api_ask(&cli, "/v1/certificates", keep_memory(json_dumps(message, JSON_COMPACT)), ret_answer, err);
    client_close(&cli);
    if (rv != ERR_UNKNOWN) {
        return rv;
    }
    /* A host whose certificate has expired looks the same. */
    return error_report(err, ERR_UNREACHABLE,
                        PROBLEM(.code = REASON_CONTROLLER_DOWN,
                                .message = text_printf("its controller does not answer: %s", err->message)));
}

/* Sends a message of renew_host.c. @grant may be NULL. */
static int call_host(const struct rotation *rotation, const struct node_spec *node, const json_t *host,
                     json_t *grant, json_t **ret_answer, struct error *err)
{
    json_t *message = keep_json(json_pack("{s:s, s:O*}", "rotation", rotation->id, "grant", grant));
    int rv = is_set(host, "witness") ? call_witness(rotation, text_of(host, "api"), message, ret_answer, err)
                                     : call_agent(rotation, node, message, ret_answer, err);
    const json_t *problem = rv == ERR_OK ? json_object_get(*ret_answer, "problem") : NULL;
    return problem == NULL ? rv : error_report(err, ERR_REFUSED, problem_decode(problem));
}

/* A certificate that is issued after its host's revocation would be valid, so the list is read again afterwards. */
static int sign_request(const struct rotation *rotation, const char *name, const json_t *request,
                        json_t **ret_grant, struct error *err)
{
    int64_t until_s = revoked_until_s(name);
    int rv = renewal_grant(CA_DIR, name, rotation->id, request, ret_grant, err);
    rv = rv == ERR_OK ? renewal_add_address(CA_DIR, *ret_grant, rotation->vip, err) : rv;
    rv = rv == ERR_OK ? read_revocations(rotation->cli, err) : rv;
    return rv != ERR_OK || revoked_until_s(name) == until_s
               ? rv
               : error_report(err, ERR_REFUSED,
                              PROBLEM(.code = "renewal_refused",
                                      .message = "the host's certificates were revoked meanwhile"));
}

struct look {
    struct tls_stream stream;
    int64_t issued_s;
};

static void on_opened(struct tls_stream *stream)
{
    struct look *look = stream->data;
    struct tls_identity peer;
    tls_stream_peer(stream, &peer);
    look->issued_s = peer.issued_s;
    tls_stream_close(stream, NULL);
}

static void on_closed(struct tls_stream *stream, const struct error *why)
{
    (void)stream, (void)why;
}

/* A program keeps its old certificate if it refuses the rest of its configuration. One that is down has none. */
static int check_loaded(const struct rotation *rotation, const char *program, const char *address,
                        const char *protocol, int64_t issued_s, struct error *err)
{
    static const struct tls_callbacks callbacks = {.opened = on_opened, .closed = on_closed};
    static const struct tls_stream_options options = {.timeout_ms = HANDSHAKE_MS, .silence_ms = HANDSHAKE_MS};
    struct look look = {.stream.data = &look, .issued_s = issued_s};
    if (tls_stream_connect(&look.stream, current_loop(), rotation->tls, address, protocol, &options,
                           &callbacks) == ERR_OK) {
        (void)uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    }
    return look.issued_s >= issued_s
               ? ERR_OK
               : error_report(
                     err, ERR_TIMEOUT,
                     PROBLEM(.code = "certificate_not_loaded",
                             .message = PHRASE("%s still uses its old certificate", program),
                             .hint = PHRASE("\"journalctl -u %s\" on that host says why it refused to "
                                            "reload. Correct that, and reload or restart it.",
                                            program)));
}

static int check_programs(const struct rotation *rotation, const struct node_spec *node, const json_t *host,
                          const json_t *answer, struct error *err)
{
    const json_t *issued = json_object_get(answer, "issued");
    const char *api = text_of(host, "api");
    char address[AGENT_ADDRESS_SIZE];
    if (issued == NULL) {
        return error_report(err, ERR_REFUSED,
                            PROBLEM(.code = "renewal_unavailable",
                                    .message = "the host has not installed its new certificates",
                                    .hint = "See \"journalctl -u 'pgregent-certificates@*'\" on that host."));
    }
    int rv = is_set(host, "witness") ? ERR_OK
                                     : check_loaded(rotation, "pgregent-agent", agent_address(node, address),
                                                    AGENT_PROTOCOL, number_of(issued, "agent"), err);
    return rv == ERR_OK && *api != '\0'
               ? check_loaded(rotation, "pgregentd", api, "http/1.1", number_of(issued, "controller"), err)
               : rv;
}

int rotation_renew_host(const struct rotation *rotation, const char *name, const json_t *host,
                        struct error *err)
{
    struct node_spec node = {.agent_port = (uint32_t)number_of(host, "agent_port")};
    json_t *answer = NULL, *grant = NULL;
    (void)text_format(node.name, sizeof node.name, "%s", name);
    (void)text_format(node.host, sizeof node.host, "%s", text_of(host, "host"));
    int rv = await_calm(rotation, err);
    rv = rv == ERR_OK ? read_revocations(rotation->cli, err) : rv;
    rv = rv == ERR_OK ? call_host(rotation, &node, host, NULL, &answer, err) : rv;
    if (rv == ERR_OK && json_object_get(answer, "request") != NULL) {
        rv = sign_request(rotation, name, json_object_get(answer, "request"), &grant, err);
    }
    if (rv != ERR_OK) {
        return rv;
    }
    (void)FAILPOINT(text_printf("rotation.signed.%s", name));
    /* The agent's reload usually cuts off the answer, in whichever way. */
    uint64_t start_ms = clock_now_ms();
    do {
        rv = grant == NULL ? ERR_OK : call_host(rotation, &node, host, grant, &answer, err);
        rv = rv == ERR_OK ? check_programs(rotation, &node, host, answer, err) : rv;
    } while (rv != ERR_OK && rv != ERR_REFUSED && pause_within(start_ms, LOAD_MS));
    return rv;
}
