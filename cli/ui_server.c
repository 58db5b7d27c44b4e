/* Each connection carries one request, and the end of its answer is the end of the connection. */
#include "cli/ui_server.h"

#include <libwebsockets.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/memory.h"
#include "cli/ui_proxy.h"
#include "web/web.h"

enum {
    BODY_MAX = 4096,
    TARGET_SIZE = 1536,
    HEADER_SIZE = 256,
    HEADERS_MAX = 32 * 1024, /* Browsers send the cookies of every program on localhost. */
    CONNECTIONS_MAX = 128,
    TIMEOUT_S = 10,
};

struct ui_server {
    struct lws_context *context;
    struct proxy *proxy;
    struct ui_access access;
    struct visit *waiting; /* Those that have a call. */
};

/* Kept by libwebsockets with each connection. */
struct visit {
    struct visit *next;
    struct lws *wsi;
    char target[TARGET_SIZE];
    char body[BODY_MAX + 1];
    size_t length, expected; /* Of the body. */
    bool is_post, is_stream, is_begun, has_sent_head, has_left;
    struct ui_refusal refusal;
    struct proxy_call *call; /* NULL: a file or a refusal. */
};

/* --- The request */

/* NULL: absent. One that does not fit reads as empty, which no check accepts. */
static const char *read_header(struct lws *wsi, enum lws_token_indexes header, char *ret_text)
{
    if (lws_hdr_total_length(wsi, header) == 0) {
        return NULL;
    }
    return lws_hdr_copy(wsi, ret_text, HEADER_SIZE, header) > 0 ? ret_text : "";
}

/* The library has decoded each argument. */
static bool add_arguments(struct lws *wsi, char *target, size_t size)
{
    char argument[TARGET_SIZE];
    if (lws_hdr_total_length(wsi, WSI_TOKEN_HTTP_URI_ARGS) >= (int)sizeof argument) {
        return false;
    }
    for (int i = 0; lws_hdr_copy_fragment(wsi, argument, sizeof argument, WSI_TOKEN_HTTP_URI_ARGS, i) >= 0;
         i++) {
        size_t length = strspn(argument, "abcdefghijklmnopqrstuvwxyz_");
        if (length == 0 || argument[length] != '=') {
            return false;
        }
        argument[length] = '\0';
        target_add(target, size, argument, argument + length + 1);
    }
    return strlen(target) + 1 < size;
}

static struct ui_refusal read_request(const struct ui_server *server, struct lws *wsi, struct visit *visit)
{
    char host[HEADER_SIZE], origin[HEADER_SIZE], authorization[HEADER_SIZE], text[HEADER_SIZE], *path;
    int path_length = 0, method = lws_http_get_uri_and_method(wsi, &path, &path_length);
    const char *length = read_header(wsi, WSI_TOKEN_HTTP_CONTENT_LENGTH, text);
    /* The library takes %0A for the end of the line, and drops the rest together with the version. */
    if (method < 0 || path_length >= HEADER_SIZE || lws_hdr_total_length(wsi, WSI_TOKEN_HTTP) == 0) {
        return (struct ui_refusal){400, "the request line is malformed"};
    }
    (void)snprintf(visit->target, sizeof visit->target, "%.*s", path_length, path);
    visit->is_post = method == LWSHUMETH_POST;
    visit->is_stream = strcmp(visit->target, "/v1/events") == 0;
    if (length != NULL && strtoull(length, NULL, 10) > BODY_MAX) {
        return (struct ui_refusal){413, "the request body is too large"};
    }
    visit->expected = length == NULL || !visit->is_post ? 0 : strtoul(length, NULL, 10);
    const struct ui_request request = {.method = visit->is_post            ? "POST"
                                                 : method == LWSHUMETH_GET ? "GET"
                                                                           : "",
                                       .path = visit->target,
                                       .host = read_header(wsi, WSI_TOKEN_HOST, host),
                                       .origin = read_header(wsi, WSI_TOKEN_ORIGIN, origin),
                                       .authorization =
                                           read_header(wsi, WSI_TOKEN_HTTP_AUTHORIZATION, authorization)};
    struct ui_refusal refusal = ui_guard(&request, &server->access);
    if (refusal.status != 0) {
        return refusal;
    }
    if (!ui_is_api_path(visit->target)) {
        return web_find(visit->target) != NULL ? refusal : (struct ui_refusal){404, "there is no such file"};
    }
    if (visit->is_post &&
        (length == NULL || lws_hdr_total_length(wsi, WSI_TOKEN_HTTP_TRANSFER_ENCODING) > 0)) {
        return (struct ui_refusal){411, "a POST needs a Content-Length"};
    }
    return add_arguments(wsi, visit->target, sizeof visit->target)
               ? refusal
               : (struct ui_refusal){400, "the query string is malformed or too long"};
}

static void begin(struct ui_server *server, struct lws *wsi, struct visit *visit)
{
    if (visit->is_begun) {
        return;
    }
    visit->is_begun = true;
    /* Cut short, the body could turn a dry run into a switchover. */
    if (visit->refusal.status == 0 && strlen(visit->body) != visit->expected) {
        visit->refusal = (struct ui_refusal){400, "the request body is not text"};
    }
    if (visit->refusal.status == 0 && ui_is_api_path(visit->target)) {
        visit->call =
            proxy_start(server->proxy, visit->target, visit->is_post ? visit->body : NULL, visit->is_stream);
        if (visit->call == NULL) {
            visit->refusal = (struct ui_refusal){503, "too many requests are under way"};
        } else {
            visit->wsi = wsi;
            visit->next = server->waiting;
            server->waiting = visit;
        }
    }
    lws_set_timeout(wsi, NO_PENDING_TIMEOUT, 0); /* The proxy has its own time limits. */
    (void)lws_callback_on_writable(wsi);
}

/* --- The answer */

/* The library buffers what the socket does not take, and sends it before it closes the connection. */
static bool send_bytes(struct lws *wsi, const void *bytes, size_t length)
{
    if (length == 0) {
        return true;
    }
    unsigned char *buffer = allocate(LWS_PRE + length);
    (void)memcpy(buffer + LWS_PRE, bytes, length);
    bool is_sent = lws_write(wsi, buffer + LWS_PRE, length, LWS_WRITE_HTTP) >= 0;
    free(buffer);
    return is_sent;
}

/* @length SIZE_MAX: not known. */
static bool send_head(struct lws *wsi, int status, const char *type, size_t length)
{
    char head[sizeof WEB_HEADERS + 256], length_line[48] = "";
    if (length != SIZE_MAX) {
        (void)snprintf(length_line, sizeof length_line, "Content-Length: %zu\r\n", length);
    }
    (void)snprintf(head, sizeof head, "HTTP/1.1 %d %s\r\nContent-Type: %s\r\n%sConnection: close\r\n%s\r\n",
                   status, status == 200 ? "OK" : "Refused", type, length_line, WEB_HEADERS);
    return send_bytes(wsi, head, strlen(head));
}

static void send_whole(struct lws *wsi, int status, const char *type, const void *bytes, size_t length)
{
    if (send_head(wsi, status, type, length)) {
        (void)send_bytes(wsi, bytes, length);
    }
}

/* Returns whether more is to come. */
static bool send_news(struct lws *wsi, struct visit *visit)
{
    struct proxy_news news;
    proxy_take(visit->call, &news);
    bool is_open = true, streams = visit->is_stream && news.status == 200;
    if (news.status != 0 && !visit->has_sent_head) {
        visit->has_sent_head = true;
        if (streams) {
            (void)lws_http_mark_sse(wsi); /* Or the library closes the connection after some minutes. */
        }
        is_open = send_head(wsi, news.status, streams ? "text/event-stream" : "application/json",
                            streams ? SIZE_MAX : news.length);
    }
    is_open = is_open && send_bytes(wsi, news.bytes, news.length);
    free(news.bytes);
    return is_open && !news.is_last;
}

static bool send_answer(struct lws *wsi, struct visit *visit)
{
    if (visit->call != NULL) {
        return !visit->has_left && send_news(wsi, visit);
    }
    if (visit->refusal.status != 0) {
        char *text = proxy_format_error(
            "REFUSED", PROBLEM(.code = "page_access_refused", .message = visit->refusal.message,
                               .hint = "Open the address that \"pgregent ui\" printed."));
        send_whole(wsi, visit->refusal.status, "application/json", text, strlen(text));
        free(text);
    } else {
        const struct embedded_file *file = web_find(visit->target);
        send_whole(wsi, 200, file->type, file->bytes, file->length);
    }
    return false;
}

/* --- The library's events. Returning -1 closes the connection. */

static int on_visit_event(struct ui_server *server, struct lws *wsi, struct visit *visit,
                          enum lws_callback_reasons reason, const void *in, size_t length)
{
    switch ((int)reason) {
    case LWS_CALLBACK_HTTP:
        if (visit->is_begun) {
            return -1;
        }
        visit->refusal = read_request(server, wsi, visit);
        if (visit->expected == 0) {
            begin(server, wsi, visit);
        }
        return 0;
    case LWS_CALLBACK_HTTP_BODY:
        if (length > 0 && length <= visit->expected - visit->length) {
            (void)memcpy(visit->body + visit->length, in, length);
            visit->length += length;
        }
        return 0;
    case LWS_CALLBACK_HTTP_BODY_COMPLETION: begin(server, wsi, visit); return 0;
    case LWS_CALLBACK_HTTP_WRITEABLE: return !visit->is_begun || send_answer(wsi, visit) ? 0 : -1;
    case LWS_CALLBACK_HTTP_DROP_PROTOCOL:
    case LWS_CALLBACK_CLOSED_HTTP:
        if (visit->call != NULL) {
            struct visit **link = &server->waiting;
            while (*link != visit) {
                link = &(*link)->next;
            }
            *link = visit->next;
            proxy_drop(visit->call);
        }
        *visit = (struct visit){0};
        return 0;
    default: return 0;
    }
}

static int on_event(struct lws *wsi, enum lws_callback_reasons reason, void *user, void *in, size_t length)
{
    struct lws_context *context = lws_get_context(wsi);
    switch ((int)reason) {
    case LWS_CALLBACK_HTTP_CONFIRM_UPGRADE: return -1;
    case LWS_CALLBACK_EVENT_WAIT_CANCELLED:
        (void)lws_callback_on_writable_all_protocol(context, lws_get_protocol(wsi));
        return 0;
    default:
        return user == NULL ? 0 : on_visit_event(lws_context_user(context), wsi, user, reason, in, length);
    }
}

struct ui_server *ui_server_new(const struct cli *cli, const char *address, int port, struct ui_access access)
{
    static const struct lws_protocols protocols[] = {
        {.name = "http", .callback = on_event, .per_session_data_size = sizeof(struct visit)},
        {.name = NULL}};
    struct ui_server *server = allocate(sizeof *server);
    *server = (struct ui_server){.access = access, .proxy = proxy_new(cli, ui_server_wake, server)};
    const struct lws_context_creation_info info = {
        .iface = address,
        .port = port,
        .protocols = protocols,
        .options = LWS_SERVER_OPTION_DISABLE_IPV6 | LWS_SERVER_OPTION_FAIL_UPON_UNABLE_TO_BIND,
        .user = server,
        .fd_limit_per_thread = CONNECTIONS_MAX,
        .max_http_header_data = HEADERS_MAX,
        .timeout_secs = TIMEOUT_S,
        .vhost_name = "ui",
        .gid = -1,
        .uid = -1,
    };
    lws_set_log_level(0, NULL);
    server->context = lws_create_context(&info);
    if (server->context == NULL || ui_server_port(server) <= 0) {
        ui_server_free(server);
        return NULL;
    }
    return server;
}

int ui_server_port(const struct ui_server *server)
{
    struct lws_vhost *vhost = lws_get_vhost_by_name(server->context, "ui");
    return vhost == NULL ? 0 : lws_get_vhost_listen_port(vhost);
}

bool ui_server_serve(struct ui_server *server)
{
    /* libwebsockets 4.1 reads nothing while it owes an answer. It would miss that a browser has left, and spin. */
    for (struct visit *visit = server->waiting; visit != NULL; visit = visit->next) {
        char byte;
        int fd = lws_get_socket_fd(visit->wsi);
        if (!visit->has_left && recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) >= 0) {
            visit->has_left = true;
            (void)shutdown(fd, SHUT_RDWR);
            (void)lws_callback_on_writable(visit->wsi);
        }
    }
    return lws_service(server->context, 0) >= 0;
}

void ui_server_wake(void *data)
{
    lws_cancel_service(((struct ui_server *)data)->context);
}

/* The proxy's threads use the context until they end, and closing connections use their calls. */
void ui_server_free(struct ui_server *server)
{
    proxy_stop(server->proxy);
    if (server->context != NULL) {
        lws_context_destroy(server->context);
    }
    proxy_free(server->proxy);
    free(server);
}
