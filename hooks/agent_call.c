#include "hooks/agent_call.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/problem_json.h"

enum {
    CONNECT_MS = 5000,
    SILENCE_MS = 10000, /* A host that is gone ends a call after this time, however long the verb may take. */
};

static struct tls_context *context;

struct agent_link {
    struct tls_stream stream;
    struct json_reader reader;
    char group[sizeof((struct tls_identity *)0)->group];
    char name[TLS_AGENT_NAME_SIZE]; /* That the agent's certificate must have. */
    char label[NAME_SIZE + AGENT_ADDRESS_SIZE + 32];
    json_t *request;  /* Waits for the handshake. */
    agent_link_cb cb; /* NULL once the owner has closed the link. */
    void *data;
};

int agent_call_load_certificates(const char *ca, const char *certificate, const char *key, struct error *err)
{
    static const char *const no_protocols[] = {NULL};
    struct tls_context *loaded;
    int rv = tls_context_new(ca, certificate, key, no_protocols, &loaded, err);
    if (rv == ERR_OK) {
        tls_context_free(context);
        context = loaded;
    }
    return rv;
}

char *agent_address(const struct node_spec *node, char ret_address[AGENT_ADDRESS_SIZE])
{
    bool is_ipv6 = strchr(node->host, ':') != NULL;
    (void)snprintf(ret_address, AGENT_ADDRESS_SIZE, "%s%s%s:%" PRIu16, is_ipv6 ? "[" : "", node->host,
                   is_ipv6 ? "]" : "", (uint16_t)(node->agent_port != 0 ? node->agent_port : AGENT_PORT));
    return ret_address;
}

/* --- Links */

static json_t *compose_request(const struct agent_order *order)
{
    char identifier[24]; /* As text: JSON integers are signed. */
    (void)snprintf(identifier, sizeof identifier, "%" PRIu64, order->system_identifier);
    return json_pack("{s:s, s:s, s:s, s:I, s:s*, s:s*, s:I, s:o*}", "verb", order->verb, "cluster",
                     order->cluster, "node", order->node->name, "epoch", (json_int_t)order->epoch, "stamp",
                     order->stamp, "system_identifier", order->system_identifier != 0 ? identifier : NULL,
                     "timeout_ms", (json_int_t)order->timeout_ms, "arguments", order->arguments);
}

static void on_opened(struct tls_stream *stream)
{
    struct agent_link *link = stream->data;
    struct tls_identity peer;
    tls_stream_peer(stream, &peer);
    if (!peer.is_agent || strcmp(peer.group, link->group) != 0 || !tls_stream_is_for(stream, link->name)) {
        struct error why = {0};
        (void)error_set(
            &why, ERR_REJECTED,
            "its certificate (CN=%s, O=%s) is not this node's. Check the node's host and agent_port",
            peer.name, peer.group);
        tls_stream_close(stream, &why);
        return;
    }
    tls_stream_settle(stream);
    json_stream_write(stream, link->request);
}

static bool on_message(void *data, json_t *message)
{
    struct agent_link *link = data;
    if (link->cb != NULL) {
        link->cb(link->data, message, NULL);
    }
    return link->cb != NULL;
}

static void on_received(struct tls_stream *stream, const void *bytes, size_t length)
{
    struct agent_link *link = stream->data;
    if (!json_reader_feed(&link->reader, bytes, length, on_message, link)) {
        tls_stream_close(stream, &(struct error){.code = ERR_REJECTED, .message = "its answer is malformed"});
    }
}

static void on_closed(struct tls_stream *stream, const struct error *why)
{
    struct agent_link *link = stream->data;
    if (link->cb != NULL) {
        struct error err = *why;
        (void)error_wrap(&err, "%s", link->label);
        link->cb(link->data, NULL, &err);
    }
    json_reader_release(&link->reader);
    json_decref(link->request);
    free(link);
}

struct agent_link *agent_link_open(uv_loop_t *loop, const struct agent_order *order, agent_link_cb cb,
                                   void *data, struct error *err)
{
    static const struct tls_callbacks callbacks = {on_opened, on_received, on_closed};
    static const struct tls_stream_options options = {.timeout_ms = CONNECT_MS, .silence_ms = SILENCE_MS};
    char address[AGENT_ADDRESS_SIZE];
    struct agent_link *link = allocate(sizeof *link);
    *link =
        (struct agent_link){.stream.data = link, .request = compose_request(order), .cb = cb, .data = data};
    (void)tls_agent_name(order->cluster, order->node->name, link->name);
    (void)snprintf(link->label, sizeof link->label, "%s: the agent at %s", order->node->name,
                   agent_address(order->node, address));
    if (context != NULL && link->request != NULL &&
        tls_stream_connect(&link->stream, loop, context, address, AGENT_PROTOCOL, &options, &callbacks) ==
            ERR_OK) {
        (void)memcpy(link->group, tls_context_identity(context)->group, sizeof link->group);
        return link;
    }
    (void)error_set(err, ERR_UNREACHABLE, "%s: %s", link->label,
                    context == NULL ? "no certificate is loaded" : "the address or request is invalid");
    json_decref(link->request);
    free(link);
    return NULL;
}

void agent_link_send(struct agent_link *link, const struct agent_order *order)
{
    json_t *request = compose_request(order);
    json_stream_write(&link->stream, request);
    json_decref(request);
}

void agent_link_close(struct agent_link *link)
{
    link->cb = NULL;
    tls_stream_close(&link->stream, NULL);
}

/* --- Calls */

static void on_deadline_closed(uv_handle_t *handle)
{
    struct agent_call *call = handle->data;
    json_t *result = call->result;
    call->cb(call); /* May free the call. */
    json_decref(result);
}

/* Keeps the end of @text, which goes into logs and terminals. */
static void set_output(struct agent_call *call, const char *text)
{
    size_t length = strlen(text), used = 0;
    for (text += length < sizeof call->output ? 0 : length - sizeof call->output + 1; *text != '\0'; text++) {
        call->output[used++] = (*text >= ' ' && *text < 0x7f) || *text == '\n' ? *text : '?';
    }
    call->output[used] = '\0';
}

static void make_line(char *text)
{
    for (; *text != '\0'; text++) {
        *text = *text >= ' ' && *text < 0x7f ? *text : '?';
    }
}

static void set_problem(struct agent_call *call, const json_t *json)
{
    struct kept_problem *problem = &call->problem;
    problem_keep(problem, problem_decode(json));
    make_line(problem->code);
    make_line(problem->subject);
    make_line(problem->message);
    make_line(problem->detail);
    make_line(problem->hint);
}

static void finish(struct agent_call *call, int error, const char *output)
{
    call->is_ending = true;
    call->error = error;
    set_output(call, output);
    if (call->link != NULL) {
        agent_link_close(call->link);
        call->link = NULL;
    }
    uv_close((uv_handle_t *)&call->deadline, on_deadline_closed);
}

static void abandon(struct agent_call *call, int error, const char *why)
{
    struct error err = {0};
    (void)error_set(&err, error, "%s: %s", call->link->label, why);
    finish(call, error, err.message);
}

static void on_answer(void *data, json_t *answer, const struct error *err)
{
    struct agent_call *call = data;
    if (answer == NULL) {
        call->link = NULL;
        finish(call, err->code == ERR_REJECTED || err->code == ERR_TIMEOUT ? err->code : ERR_UNREACHABLE,
               err->message);
        return;
    }
    if (json_object_get(answer, "progress") != NULL) {
        (void)uv_timer_again(&call->deadline);
        return;
    }
    const json_t *code = json_object_get(answer, "code");
    if (!json_is_integer(code) || json_integer_value(code) < AGENT_DONE ||
        (json_integer_value(code) > AGENT_REFUSED && json_integer_value(code) != AGENT_HELD &&
         json_integer_value(code) != AGENT_HELD_FOR_ROOM)) {
        abandon(call, ERR_REJECTED, "its answer is malformed");
        return;
    }
    call->code = (enum agent_code)json_integer_value(code);
    call->result = json_incref(json_object_get(answer, "result"));
    set_problem(call, json_object_get(answer, "problem"));
    finish(call, ERR_OK, json_text_at(answer, "output"));
}

static void on_deadline(uv_timer_t *timer)
{
    abandon(timer->data, ERR_TIMEOUT, "no answer within the timeout");
}

void agent_call_start(struct agent_call *call, uv_loop_t *loop, const struct agent_order *order,
                      agent_call_cb cb)
{
    struct error err = {0};
    *call = (struct agent_call){.data = call->data, .code = AGENT_TRY_LATER, .cb = cb};
    (void)uv_timer_init(loop, &call->deadline);
    call->deadline.data = call;
    (void)uv_timer_start(&call->deadline, on_deadline, order->timeout_ms, order->timeout_ms);
    call->link = agent_link_open(loop, order, on_answer, call, &err);
    if (call->link == NULL) {
        finish(call, err.code, err.message);
    }
}

void agent_call_cancel(struct agent_call *call)
{
    if (!call->is_ending) {
        abandon(call, ERR_CANCELED, "the request was canceled");
    }
}
