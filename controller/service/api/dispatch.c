/* A call on its way: find its route, see whether the caller may, let the leader answer or do so here. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/reasons.h"
#include "controller/service/api/internal.h"

static const char routes_hint[] = "/v1/openapi.json describes the routes and their arguments.";

/* Compares segment by segment; what stands for {…} goes to @ret_values, of which there are two. What is longer
 * than a name must not be cut to one. */
static bool path_matches(const char *pattern, const char *path, char (*ret_values)[HOOK_NAME_SIZE])
{
    unsigned n = 0;
    while (*pattern != '\0' && *path != '\0') {
        size_t length = strcspn(path + 1, "/") + 1, pattern_length = strcspn(pattern + 1, "/") + 1;
        if (pattern[1] == '{') {
            size_t size = strncmp(pattern, "/{hook}", strlen("/{hook}")) == 0 ? HOOK_NAME_SIZE : NAME_SIZE;
            if (length == 1 || length > size) {
                return false;
            }
            (void)snprintf(ret_values[n++], size, "%.*s", (int)length - 1, path + 1);
        } else if (length != pattern_length || strncmp(pattern, path, length) != 0) {
            return false;
        }
        path += length;
        pattern += pattern_length;
    }
    return *pattern == *path;
}

/* HEAD and OPTIONS are what some balancers ask with; the listener leaves the body out. */
static bool method_matches(const struct route *route, const char *method)
{
    return strcmp(route->method, method) == 0 ||
           (strcmp(route->method, "GET") == 0 &&
            (strcmp(method, "HEAD") == 0 || strcmp(method, "OPTIONS") == 0));
}

const char *api_allowed_methods(const char *path)
{
    for (const struct route *route = routes; route->method != NULL; route++) {
        char values[2][HOOK_NAME_SIZE];
        if (path_matches(route->path, path, values)) {
            return strcmp(route->method, "GET") == 0 ? "GET, HEAD, OPTIONS" : route->method;
        }
    }
    return "";
}

static int find_route(struct exchange *exchange)
{
    int status = 404;
    for (const struct route *route = routes; route->method != NULL; route++) {
        char values[2][HOOK_NAME_SIZE] = {"", ""};
        if (!path_matches(route->path, exchange->call.path, values)) {
            continue;
        }
        if (method_matches(route, exchange->call.method)) {
            bool in_cluster = strstr(route->path, "{cluster}") != NULL;
            (void)snprintf(exchange->cluster, NAME_SIZE, "%.*s", NAME_SIZE - 1, in_cluster ? values[0] : "");
            (void)snprintf(exchange->item, sizeof exchange->item, "%s", values[in_cluster ? 1 : 0]);
            exchange->route = route;
            return 200;
        }
        status = 405;
    }
    return status;
}

/* The first line that is not UTF-8, or has a zero byte: it could not be passed on to the leader. 0: none. */
static unsigned find_odd_line(const char *text, size_t length)
{
    const char *end = text + length;
    for (unsigned line = 1; text < end; line++) {
        const char *newline = memchr(text, '\n', (size_t)(end - text));
        size_t n = (size_t)((newline == NULL ? end : newline) - text);
        json_t *json = memchr(text, '\0', n) == NULL ? json_stringn(text, n) : NULL;
        if (json == NULL) {
            return line;
        }
        json_decref(json);
        text += n + 1;
    }
    return 0;
}

static bool is_text(struct exchange *exchange)
{
    const struct api_call *call = &exchange->call;
    char file[PATH_SIZE_MAX];
    unsigned line = call->length == 0 ? 0 : find_odd_line(call->body, call->length);
    if (find_odd_line(call->path, strlen(call->path)) != 0 ||
        find_odd_line(call->query, strlen(call->query)) != 0) {
        answer_error(exchange, ERR_INVALID, NULL, NULL, "the path and its arguments must be UTF-8");
        return false;
    }
    if (line != 0) {
        (void)argument(exchange, "file", file, sizeof file);
        answer_error(exchange, ERR_INVALID, NULL, "Save the file as UTF-8.", "%s:%u: is not UTF-8",
                     *file == '\0' ? "body" : file, line);
        return false;
    }
    return true;
}

static bool is_permitted(struct exchange *exchange)
{
    enum access access = exchange->route->access;
    if (access != ACCESS_ANYONE && *exchange->call.role == '\0') {
        answer_problem(
            exchange, ERR_REJECTED, NULL,
            PROBLEM(.code = "not_permitted", .message = "this requires a client certificate of the group",
                    .hint = "Pass --cert and --key. \"pgregent tls init\" creates client certificates."));
        return false;
    }
    if (access == ACCESS_OPERATOR && strcmp(exchange->call.role, "operator") != 0) {
        answer_problem(exchange, ERR_REJECTED, NULL,
                       PROBLEM(.code = "not_permitted",
                               .message = PHRASE("this requires the role operator; %s has the role %s",
                                                 exchange->call.caller, exchange->call.role),
                               .hint = "Use a certificate with OU=operator, such as operator.crt."));
        return false;
    }
    return true;
}

static void handle(struct exchange *exchange)
{
    if (*exchange->cluster == '\0' || exchange_has_cluster(exchange)) {
        exchange->route->handle(exchange);
    }
}

static void answer_no_leader(struct exchange *exchange)
{
    answer_problem(exchange, ERR_NOT_LEADER, NULL,
                   PROBLEM(.code = REASON_NO_LEADER,
                           .message = "there is no leader among the controllers; nothing was changed",
                           .hint = no_leader_hint));
}

static void on_forwarded(void *ctx, int status, const char *body)
{
    struct exchange *exchange = ctx;
    if (body != NULL && *body != '\0') {
        answer_text(exchange, status, body);
    } else if (exchange->route->place == PLACE_PREFERS && exchange->api->server != NULL) {
        handle(exchange);
    } else if (status == API_NOT_FORWARDED) {
        answer_no_leader(exchange);
    } else {
        answer_problem(exchange, ERR_UNKNOWN, NULL,
                       PROBLEM(.code = "leader_silent",
                               .message = "the leader did not answer; it may have done what you asked for",
                               .hint = "Run \"pgregent status\" before you try again."));
    }
}

static void dispatch(struct exchange *exchange)
{
    const struct api_source *source = &exchange->api->source;
    enum place place = exchange->route->place;
    struct raftlog_status status;
    source->raft(source->data, &status);
    if (place != PLACE_HERE && !status.is_leader) {
        if (!exchange->call.is_forwarded &&
            source->forward(source->data, &exchange->call, on_forwarded, exchange)) {
            return;
        }
        if (place == PLACE_LEADER) {
            answer_no_leader(exchange);
            return;
        }
    }
    handle(exchange);
}

void api_handle(struct api *api, const struct api_call *call, api_answer_cb done, void *ctx)
{
    struct exchange *exchange = malloc(sizeof *exchange);
    if (exchange == NULL) {
        done(ctx, 500, "{\"code\":\"NOMEM\"}");
        return;
    }
    *exchange = (struct exchange){.api = api, .call = *call, .done = done, .ctx = ctx};
    api->n_open++;
    int status = find_route(exchange);
    struct error err = {0};
    if (status == 404) {
        answer_error(exchange, ERR_NOT_FOUND, NULL, routes_hint, "there is nothing at %s", call->path);
    } else if (status != 200) {
        answer_error(exchange, ERR_INVALID, NULL, routes_hint, "%s does not take this method; use %s",
                     call->path, api_allowed_methods(call->path));
    } else if (is_text(exchange) && is_permitted(exchange)) {
        if (arguments_read(exchange, &err) == ERR_OK) {
            dispatch(exchange);
        } else {
            answer_problem(exchange, err.code, NULL,
                           PROBLEM(.code = err.reason_code, .message = err.message, .hint = routes_hint));
        }
    }
}
