/* How the CA's host reaches root on another host: through its agent, or through a witness's controller. Their
 * certificates may have expired (base/validity.h). */
#include <string.h>

#include "base/problem_json.h"
#include "cli/setup/rotation.h"
#include "cluster/reasons.h"
#include "hooks/agent_call.h"

#define HTTP "http/1.1"

enum { CALL_MS = 30000, HANDSHAKE_MS = 5000, RESPONSE_SIZE = 131072 };

json_t *rotation_describe_host(const char *address, long agent_port)
{
    return json_pack("{s:s, s:i}", "host", address, "agent_port", (int)agent_port);
}

static int report_rejection(const char *message, struct error *err)
{
    return error_report(err, ERR_REJECTED,
                        PROBLEM(.code = REASON_CERTIFICATE_REFUSED, .message = message,
                                .hint =
                                    "Compare the clocks of that host and this one. If they agree, install "
                                    "certificates from a bundle; see docs/reference/security.md."));
}

/* --- An agent */

static void on_called(struct agent_call *call)
{
    *(json_t **)call->data = keep_json(json_incref(call->result));
}

static int call_agent(const struct rotation *rotation, const char *name, const json_t *host, json_t *message,
                      json_t **ret_answer, struct error *err)
{
    struct node_spec node = {.agent_port = (uint32_t)number_of(host, "agent_port")};
    (void)text_format(node.name, sizeof node.name, "%s", name);
    (void)text_format(node.host, sizeof node.host, "%s", text_of(host, "host"));
    struct agent_call call = {.data = ret_answer};
    const struct agent_order order = {.verb = "certificates",
                                      .cluster = rotation->cluster,
                                      .node = &node,
                                      .arguments = json_incref(message),
                                      .timeout_ms = CALL_MS};
    agent_call_start(&call, current_loop(), &order, on_called);
    (void)uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    if (call.error == ERR_REJECTED) {
        return report_rejection(call.output, err);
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

/* --- One connection. libcurl cannot accept an expired certificate without accepting any. */

struct visit {
    struct tls_stream stream;
    const char *name;    /* Whose certificate is expected, or NULL. */
    const char *request; /* NULL: it ends after the handshake. */
    bool is_opened, has_name;
    struct tls_identity peer;
    json_t *body;
    struct error why;
    size_t length;
    char response[RESPONSE_SIZE];
};

static void on_opened(struct tls_stream *stream)
{
    struct visit *visit = stream->data;
    visit->is_opened = true;
    tls_stream_peer(stream, &visit->peer);
    visit->has_name = visit->name != NULL && tls_stream_is_for(stream, visit->name);
    if (visit->request == NULL) {
        tls_stream_close(stream, NULL);
    } else if (visit->peer.role != TLS_ROLE_CONTROLLER || !visit->has_name) {
        tls_stream_close(stream,
                         &(struct error){.code = ERR_REJECTED, .message = "it has another's certificate"});
    } else {
        tls_stream_write(stream, visit->request, strlen(visit->request));
    }
}

/* The response is complete once its body is JSON. */
static void on_received(struct tls_stream *stream, const void *bytes, size_t length)
{
    struct visit *visit = stream->data;
    if (length >= sizeof visit->response - visit->length) {
        tls_stream_close(stream, &(struct error){.code = ERR_INVALID, .message = "its answer is too long"});
        return;
    }
    (void)memcpy(visit->response + visit->length, bytes, length);
    visit->length += length;
    const char *body = strstr(visit->response, "\r\n\r\n");
    visit->body = body == NULL ? NULL : keep_json(json_loads(body, 0, NULL));
    if (visit->body != NULL) {
        tls_stream_close(stream, NULL);
    }
}

static void on_closed(struct tls_stream *stream, const struct error *why)
{
    ((struct visit *)stream->data)->why = *why;
}

static void pay_visit(struct tls_context *tls, const char *address, const char *protocol, struct visit *visit)
{
    static const struct tls_callbacks callbacks = {on_opened, on_received, on_closed};
    const struct tls_stream_options options = {.timeout_ms = visit->request == NULL ? HANDSHAKE_MS : CALL_MS,
                                               .silence_ms = HANDSHAKE_MS};
    visit->stream.data = visit;
    if (tls_stream_connect(&visit->stream, current_loop(), tls, address, protocol, &options, &callbacks) ==
        ERR_OK) {
        (void)uv_run(uv_default_loop(), UV_RUN_DEFAULT);
    }
}

bool rotation_look(const struct rotation *rotation, const json_t *host, bool at_controller,
                   struct tls_identity *ret_identity)
{
    struct visit visit = {0};
    pay_visit(rotation->tls,
              at_controller ? text_of(host, "api")
                            : host_and_port(text_of(host, "host"), (int)number_of(host, "agent_port")),
              at_controller ? HTTP : AGENT_PROTOCOL, &visit);
    *ret_identity = visit.peer;
    return visit.is_opened;
}

static int load_operator(const struct cli *cli, struct tls_context **ret_tls, struct error *err)
{
    static const char *const no_protocols[] = {NULL};
    return tls_context_new(cli->ca, cli->cert, cli->key, no_protocols, ret_tls, err);
}

int64_t agent_issued_s(const struct cli *cli, const char *cluster, const char *node, const char *address)
{
    char name[TLS_AGENT_NAME_SIZE];
    struct visit visit = {.name = tls_agent_name(cluster, node, name)};
    struct tls_context *tls;
    if (load_operator(cli, &tls, NULL) == ERR_OK) {
        pay_visit(tls, host_and_port(address, AGENT_PORT), AGENT_PROTOCOL, &visit);
        tls_context_free(tls);
    }
    return visit.peer.is_agent && visit.has_name ? visit.peer.issued_s : 0;
}

static int call_witness(const struct rotation *rotation, const char *name, const char *api, json_t *message,
                        json_t **ret_answer, struct error *err)
{
    struct tls_context *tls;
    int rv = load_operator(rotation->cli, &tls, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const char *body = keep_memory(json_dumps(message, JSON_COMPACT));
    struct visit visit = {.name = name,
                          .request =
                              text_printf("POST /v1/certificates HTTP/1.1\r\nHost: %s\r\n"
                                          "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
                                          api, strlen(body), body)};
    struct visit handshake = {0}; /* A host that is down must not cost the time of a whole call. */
    pay_visit(tls, api, HTTP, &handshake);
    if (handshake.is_opened) {
        pay_visit(tls, api, HTTP, &visit);
    }
    tls_context_free(tls);
    const struct error *why = handshake.is_opened ? &visit.why : &handshake.why;
    *ret_answer = visit.body;
    if (visit.body != NULL) {
        return starts_with(visit.response, "HTTP/1.1 200 ")
                   ? ERR_OK
                   : error_report(err, ERR_REFUSED, problem_decode(visit.body));
    }
    const char *text = text_printf("its controller does not answer: %s", why->message);
    return why->code == ERR_REJECTED
               ? report_rejection(text, err)
               : error_report(err, ERR_UNREACHABLE, PROBLEM(.code = REASON_CONTROLLER_DOWN, .message = text));
}

int rotation_call(const struct rotation *rotation, const char *name, const json_t *host, json_t *message,
                  json_t **ret_answer, struct error *err)
{
    *ret_answer = NULL;
    int rv = is_set(host, "witness")
                 ? call_witness(rotation, name, text_of(host, "api"), message, ret_answer, err)
                 : call_agent(rotation, name, host, message, ret_answer, err);
    const json_t *problem = rv == ERR_OK ? json_object_get(*ret_answer, "problem") : NULL;
    return problem == NULL ? rv : error_report(err, ERR_REFUSED, problem_decode(problem));
}
