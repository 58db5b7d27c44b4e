/* One HTTPS call at a time, on a connection that is kept for the next. */
#include <curl/curl.h>
#include <openssl/x509_vfy.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/container.h"
#include "base/file.h"
#include "base/problem_json.h"
#include "base/units.h"
#include "cli/cli.h"
#include "cluster/reasons.h"

enum {
    CONNECT_TIMEOUT_MS = 2000, /* Then the next controller is asked. */
    DOWN_CONNECT_TIMEOUT_MS = 500, /* For one that another controller cannot reach. */
    LOOK_TIMEOUT_MS = 10000,
    CHANGE_TIMEOUT_MS = 100000, /* The leader may need a minute. */
    ASK_EVERY_MS = 3000,
    SILENCE_MAX_MS = 15000, /* Of a stream, which has a heartbeat every 5 s. */
    FILE_LABEL_MAX = 191,
    ANSWER_MAX = 16 << 20,
};

/* One answer. */
struct buffer {
    const struct cli *cli;
    stream_cb pass_on; /* NULL: the body is collected. That of a refusal always is. */
    void *data;
    bool has_streamed;
    uint64_t heard_ms, asked_ms;
    char *bytes;
    size_t length;
};

static size_t on_bytes(char *bytes, size_t size, size_t n, void *data)
{
    struct buffer *buffer = data;
    long status = 0;
    (void)curl_easy_getinfo(buffer->cli->curl, CURLINFO_RESPONSE_CODE, &status);
    if (buffer->pass_on != NULL && status == 200) {
        buffer->has_streamed = true;
        bool is_wanted = buffer->pass_on(buffer->data, bytes, size * n);
        buffer->heard_ms = clock_now_ms();
        return is_wanted ? size * n : 0;
    }
    char *larger =
        buffer->length + size * n > ANSWER_MAX ? NULL : realloc(buffer->bytes, buffer->length + size * n + 1);
    if (larger == NULL) {
        return 0;
    }
    buffer->bytes = larger;
    (void)memcpy(larger + buffer->length, bytes, size * n);
    buffer->length += size * n;
    larger[buffer->length] = '\0';
    return size * n;
}

static bool is_cancelled(const struct cli *cli)
{
    return cli->is_cancelled != NULL && *cli->is_cancelled;
}

/* libcurl calls this at least once a second. Anything but 0 ends the transfer. */
static int on_progress(void *data, curl_off_t to_get, curl_off_t got, curl_off_t to_send, curl_off_t sent)
{
    struct buffer *buffer = data;
    const struct cli *cli = buffer->cli;
    (void)to_get, (void)got, (void)to_send, (void)sent;
    if (cli->is_worked_on != NULL && clock_now_ms() - buffer->asked_ms >= ASK_EVERY_MS) {
        buffer->heard_ms = cli->is_worked_on(cli->worked_on_data) ? clock_now_ms() : buffer->heard_ms;
        buffer->asked_ms = clock_now_ms();
    }
    const uint64_t silent_ms = clock_now_ms() - buffer->heard_ms;
    return is_cancelled(cli) || (buffer->pass_on != NULL && silent_ms > SILENCE_MAX_MS) ||
           (cli->is_worked_on != NULL && silent_ms > CHANGE_TIMEOUT_MS);
}

static CURL *open_curl(struct cli *cli)
{
    CURL *curl = cli->curl == NULL ? curl_easy_init() : cli->curl;
    cli->curl = curl;
    if (curl != NULL) {
        curl_easy_reset(curl); /* Connections stay. */
        (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
        (void)curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
        (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_bytes);
        (void)curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
        (void)curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
        (void)curl_easy_setopt(curl, CURLOPT_CAINFO, *cli->ca == '\0' ? NULL : cli->ca);
        (void)curl_easy_setopt(curl, CURLOPT_SSLCERT, *cli->cert == '\0' ? NULL : cli->cert);
        (void)curl_easy_setopt(curl, CURLOPT_SSLKEY, *cli->key == '\0' ? NULL : cli->key);
    }
    return curl;
}

/* The API's codes come with an HTTP status for each kind (docs/reference/api.md). */
static int exit_code_of(long status)
{
    switch (status) {
    case 200: return EXIT_DONE;
    case 400:
    case 403:
    case 404:
    case 409:
    case 413:
    case 414: return EXIT_REFUSED;
    case 503:
    case 504: return EXIT_UNKNOWN;
    default: return EXIT_FAILED;
    }
}

static void set_problem(struct reply *reply, struct problem problem)
{
    struct kept_problem kept;
    problem_keep(&kept, problem);
    (void)snprintf(reply->message, sizeof reply->message, "%s", problem.message); /* It has more room. */
    (void)snprintf(reply->reason_code, sizeof reply->reason_code, "%s", kept.code);
    (void)snprintf(reply->subject, sizeof reply->subject, "%s", kept.subject);
    (void)snprintf(reply->detail, sizeof reply->detail, "%s", kept.detail);
    (void)snprintf(reply->hint, sizeof reply->hint, "%s", kept.hint);
}

struct problem reply_problem(const struct reply *reply)
{
    return PROBLEM(reply->reason_code, reply->subject, reply->message, reply->detail, reply->hint);
}

static const char *choose_hint(const struct cli *cli, long status, const json_t *refusal)
{
    const struct problem problem = problem_decode(refusal);
    /* The command line sends only arguments that its own release knows. */
    if (strcmp(problem.code, REASON_UNKNOWN_ARGUMENT) == 0) {
        return "A controller runs an older release that lacks this option. Upgrade the controllers first.";
    }
    if (*problem.hint != '\0') {
        return problem.hint;
    }
    if (status == 400 && lacks_reason_code(refusal) && cli->options[OPTION_FILE] == NULL) {
        return "A controller runs an older release. If that lacks an option, upgrade the controllers first.";
    }
    return status == 409 ? "Nothing was changed. Run \"pgregent status\" to see the current state." : "";
}

bool lacks_reason_code(const json_t *refusal)
{
    return json_object_get(refusal, "code") != NULL && json_object_get(refusal, "reason_code") == NULL;
}

static void take_answer(const struct cli *cli, long status, const struct buffer *buffer,
                        struct reply *ret_reply)
{
    const char *endpoint = cli->endpoints[cli->endpoint];
    ret_reply->exit_code = exit_code_of(status);
    ret_reply->status = (int)status;
    ret_reply->json = buffer->bytes == NULL ? NULL : json_loadb(buffer->bytes, buffer->length, 0, NULL);
    if (status == 200 && ret_reply->json == NULL) {
        ret_reply->exit_code = EXIT_UNKNOWN;
        set_problem(
            ret_reply,
            PROBLEM(.code = "answer_unreadable", .subject = endpoint,
                    .message = PHRASE("%s: its answer is not JSON", endpoint),
                    .hint =
                        "Check that this is the API address of a controller, then run \"pgregent status\"."));
    }
    if (status == 200) {
        return;
    }
    struct problem problem = problem_decode(ret_reply->json);
    const char *node = text_of(ret_reply->json, "node");
    /* A finding keeps the prefix that it has in `check`. */
    node = cli->options[OPTION_FILE] == NULL && strstr(problem.message, node) != NULL ? "" : node;
    problem =
        *problem.message == '\0'
            ? PROBLEM(.code = "answer_unreadable", .subject = endpoint,
                      .message = PHRASE("%s: HTTP status %ld", endpoint, status))
            : PROBLEM(problem.code, problem.subject,
                      TEXT("%s%s%s", node, *node == '\0' ? "" : ": ", problem.message), problem.detail, NULL);
    problem.hint = choose_hint(cli, status, ret_reply->json);
    set_problem(ret_reply, problem);
}

/* All but the subject and the message. */
static struct problem classify_failure(CURL *curl, CURLcode code, bool may_be_done)
{
    long verdict = X509_V_OK;
    (void)curl_easy_getinfo(curl, CURLINFO_SSL_VERIFYRESULT, &verdict);
    if (may_be_done) {
        return PROBLEM(.code = "answer_lost",
                       .hint =
                           "The change may have been made. Run \"pgregent status\" before you try again.");
    }
    if (verdict == X509_V_ERR_CERT_HAS_EXPIRED) {
        return PROBLEM(.code = "tls_failed",
                       .hint = "If this host's clock is right, run \"pgregent rotate certificates\" on the "
                               "host that has the CA.");
    }
    if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CERTPROBLEM ||
        code == CURLE_SSL_CACERT_BADFILE || code == CURLE_SSL_CONNECT_ERROR || code == CURLE_RECV_ERROR) {
        return PROBLEM(.code = "tls_failed",
                       .hint =
                           "Check --ca, --cert and --key, or the same settings in ~/.config/pgregent.yaml.");
    }
    return PROBLEM(
            .code = "no_controller_answers",
            .hint =
                "No controller answered. Check that pgregentd is running, and that --endpoints lists its API address.");
}

static const json_t *view_in(const json_t *answer)
{
    return json_is_array(answer) ? json_array_get(answer, 0) : answer;
}

static bool is_said_to_be_down(const json_t *answer, const char *endpoint)
{
    const json_t *controller = find_by(json_object_get(view_in(answer), "controllers"), "api", endpoint);
    return json_is_false(json_object_get(controller, "up"));
}

/* true: nothing was asked, or nothing was done: the next controller may know more. @known: an earlier one's answer. */
static bool call_endpoint(struct cli *cli, const char *target, const char *body, stream_cb pass_on,
                          void *data, const json_t *known, struct reply *ret_reply)
{
    CURL *curl = open_curl(cli);
    struct buffer buffer = {.cli = cli, .pass_on = pass_on, .data = data, .heard_ms = clock_now_ms()};
    buffer.asked_ms = buffer.heard_ms;
    char url[2048], reason[CURL_ERROR_SIZE] = "";
    const char *endpoint = cli->endpoints[cli->endpoint];
    long status = 0;
    curl_off_t connected_us = 0;
    (void)snprintf(url, sizeof url, "https://%s%s", endpoint, target);
    (void)curl_easy_setopt(curl, CURLOPT_URL, url);
    (void)curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS,
                           is_said_to_be_down(known, endpoint) ? (long)DOWN_CONNECT_TIMEOUT_MS
                                                               : (long)CONNECT_TIMEOUT_MS);
    (void)curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS,
                           pass_on != NULL || cli->is_worked_on != NULL ? 0L
                           : cli->timeout_ms != 0                       ? (long)cli->timeout_ms
                           : body == NULL                               ? (long)LOOK_TIMEOUT_MS
                                                                        : (long)CHANGE_TIMEOUT_MS);
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, reason);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, &buffer);
    (void)curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &buffer);
    if (body != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body);
    }
    CURLcode code = curl_easy_perform(curl);
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    (void)curl_easy_getinfo(curl, CURLINFO_PRETRANSFER_TIME_T, &connected_us);
    if (buffer.has_streamed) {
        *ret_reply = (struct reply){.exit_code = EXIT_DONE, .status = 200};
        cli->endpoint = (cli->endpoint + 1) % cli->n_endpoints;
        return false;
    }
    if (code == CURLE_OK) {
        take_answer(cli, status, &buffer, ret_reply);
    } else {
        ret_reply->exit_code = EXIT_UNKNOWN;
        ret_reply->may_be_done = body != NULL && connected_us > 0;
        struct problem problem = classify_failure(curl, code, ret_reply->may_be_done);
        problem.subject = endpoint;
        problem.message = PHRASE("%s: %s", endpoint,
                                 code == CURLE_ABORTED_BY_CALLBACK ? "no answer"
                                 : *reason == '\0'                 ? curl_easy_strerror(code)
                                                                   : reason);
        set_problem(ret_reply, problem);
    }
    free(buffer.bytes);
    return !is_cancelled(cli) && (code == CURLE_OK ? status == 503 : !ret_reply->may_be_done);
}

/* It is cut off, or was removed from the group and has not heard of it: what it shows may be old. */
static bool knows_no_leader(const struct reply *reply)
{
    const json_t *view = view_in(reply->json);
    return reply->exit_code == EXIT_DONE && json_object_get(view, "leader") != NULL &&
           *text_of(view, "leader") == '\0';
}

/* Only the leader knows how far the others are behind. Another controller answers by itself if the leader is slow. */
static bool is_view_of_follower(const struct reply *reply)
{
    const json_t *view = view_in(reply->json);
    bool is = reply->exit_code == EXIT_DONE && json_array_size(json_object_get(view, "controllers")) > 1;
    JSON_EACH (item, json_object_get(view, "controllers")) {
        is &= json_is_null(json_object_get(item, "behind"));
    }
    return is;
}

/* A controller that is cut off from the leader may reach one that is not. That one is asked next. */
static void learn_endpoints(struct cli *cli, const json_t *answer)
{
    const json_t *view = view_in(answer);
    JSON_EACH (item, json_object_get(view, "controllers")) {
        bool is_new = cli->learns_endpoints && is_set(item, "up") && cli->n_endpoints < ENDPOINTS_MAX;
        for (unsigned n = 0; n < cli->n_endpoints; n++) {
            is_new &= strcmp(cli->endpoints[n], text_of(item, "api")) != 0;
        }
        if (is_new) {
            const unsigned next = cli->endpoint + 1;
            (void)memmove(cli->endpoints + next + 1, cli->endpoints + next,
                          (cli->n_endpoints++ - next) * sizeof cli->endpoints[0]);
            (void)snprintf(cli->endpoints[next], sizeof cli->endpoints[0], "%s", text_of(item, "api"));
        }
    }
}

static void call_in_turn(struct cli *cli, const char *target, const char *body, stream_cb pass_on, void *data,
                         struct reply *ret_reply)
{
    struct reply old = {0};       /* Better than none. */
    unsigned old_endpoint = 0;
    struct reply handshake = {0}; /* One that has failed says more than a closed port. */
    *ret_reply = (struct reply){.exit_code = EXIT_USAGE};
    if (cli->n_endpoints == 0) {
        set_problem(
            ret_reply,
            PROBLEM(.code = "no_endpoints", .message = "no controller address is configured",
                    .hint =
                        container_is_here()
                            ? "This container has not joined yet. \"pgregent-agent --check-health\" says why."
                            : "Pass --endpoints, set PGREGENT_ENDPOINTS, or add endpoints to ~/.config/pgregent.yaml."));
        return;
    }
    for (unsigned i = 0; i < cli->n_endpoints; i++) {
        reply_release(ret_reply);
        *ret_reply = (struct reply){0};
        if (!call_endpoint(cli, target, body, pass_on, data, old.json, ret_reply)) {
            /* Among the views of followers the first counts. A later one may be from the host whose network fails. */
            const bool has_view = old.json != NULL && old.exit_code == EXIT_DONE;
            if (body != NULL ||
                !(knows_no_leader(ret_reply) || (has_view && is_view_of_follower(ret_reply)))) {
                reply_release(&old);
                return;
            }
            learn_endpoints(cli, ret_reply->json);
            if (!has_view) {
                reply_release(&old);
                old = *ret_reply;
                old_endpoint = cli->endpoint;
                *ret_reply = (struct reply){0};
            }
        } else if (ret_reply->json != NULL &&
                   old.json == NULL) { /* "No leader" says more than a closed port. */
            old = *ret_reply;
            old_endpoint = cli->endpoint;
            *ret_reply = (struct reply){0};
        } else if (ret_reply->json == NULL && strcmp(ret_reply->reason_code, "tls_failed") == 0) {
            handshake = *ret_reply;
        }
        cli->endpoint = (cli->endpoint + 1) % cli->n_endpoints;
    }
    if (handshake.exit_code != EXIT_DONE && strcmp(ret_reply->reason_code, "no_controller_answers") == 0) {
        *ret_reply = handshake;
    }
    if (old.json != NULL) {
        reply_release(ret_reply);
        *ret_reply = old;
        cli->endpoint = old_endpoint;
    }
}

void client_call(struct cli *cli, const char *target, const char *body, struct reply *ret_reply)
{
    if (cli->is_declined && body != NULL && strstr(target, "dry_run=true") == NULL) {
        *ret_reply = (struct reply){.exit_code = EXIT_REFUSED};
        set_problem(ret_reply, DECLINED);
        return;
    }
    call_in_turn(cli, target, body, NULL, NULL, ret_reply);
}

void client_stream(struct cli *cli, const char *target, stream_cb cb, void *data, struct reply *ret_reply)
{
    call_in_turn(cli, target, NULL, cb, data, ret_reply);
}

void client_prepare_threads(void)
{
    (void)curl_global_init(CURL_GLOBAL_DEFAULT);
    json_object_seed(0);
}

void reply_release(struct reply *reply)
{
    json_decref(reply->json);
    reply->json = NULL;
}

void client_close(struct cli *cli)
{
    curl_easy_cleanup(cli->curl);
    cli->curl = NULL;
}

void target_add(char *target, size_t size, const char *name, const char *value)
{
    char *escaped = value == NULL ? NULL : curl_easy_escape(NULL, value, 0);
    if (escaped != NULL) {
        text_append(target, size, "%s%s=%s", strchr(target, '?') == NULL ? "?" : "&", name, escaped);
    }
    curl_free(escaped);
}

void target_add_duration(char *target, size_t size, const char *name, const char *value)
{
    char text[UNITS_TEXT_SIZE];
    uint64_t duration_ms;
    if (value != NULL && duration_parse(value, &duration_ms)) {
        (void)snprintf(text, sizeof text, "%llums", (unsigned long long)duration_ms);
        value = text;
    }
    target_add(target, size, name, value);
}

int ask(struct cli *cli, json_t **ret_json, const char *body, const char *target, ...)
{
    char text[1024];
    struct reply reply;
    va_list args;
    va_start(args, target);
    (void)vsnprintf(text, sizeof text, target, args);
    va_end(args);
    client_call(cli, text, body, &reply);
    if (reply.exit_code == EXIT_DONE) {
        *ret_json = reply.json;
        return EXIT_DONE;
    }
    int exit_code = tell_error(cli, &reply);
    reply_release(&reply);
    return exit_code;
}

int ask_afresh(struct cli *cli, const char *cluster, json_t **ret_json)
{
    const char *path = cluster == NULL ? "/v1/clusters" : TEXT("/v1/clusters/%s", cluster);
    struct reply reply;
    client_call(cli, TEXT("%s?fresh=true", path), NULL, &reply);
    if (reply.status == 400) { /* An earlier release knows no such argument. */
        reply_release(&reply);
        return ask(cli, ret_json, NULL, "%s", path);
    }
    if (reply.exit_code == EXIT_DONE) {
        *ret_json = reply.json;
        return EXIT_DONE;
    }
    const int exit_code = tell_error(cli, &reply);
    reply_release(&reply);
    return exit_code;
}

int read_specification(const struct cli *cli, char **ret_text)
{
    size_t length;
    struct error err = {0};
    return file_read(cli->options[OPTION_FILE], ret_text, &length, &err) == ERR_OK
               ? EXIT_DONE
               : complain(EXIT_USAGE, "%s", err.message);
}

int ask_about_specification(struct cli *cli, json_t **ret_json, const char *text, const char *target)
{
    char with_name[1024];
    (void)snprintf(with_name, sizeof with_name, "%s", target);
    /* The name only labels error messages, so the end of a long path will do. */
    const char *name = cli->options[OPTION_FILE];
    while (strlen(name) > FILE_LABEL_MAX || (*name & 0xc0) == 0x80) {
        name++;
    }
    target_add(with_name, sizeof with_name, "file", name);
    return ask(cli, ret_json, text, "%s", with_name);
}

int tell_error(const struct cli *cli, const struct reply *reply)
{
    if (cli->output == OUTPUT_JSON && json_object_get(reply->json, "code") != NULL) {
        print_json(reply->json);
        return reply->exit_code;
    }
    return complain_of((enum exit_code)reply->exit_code, reply_problem(reply));
}
