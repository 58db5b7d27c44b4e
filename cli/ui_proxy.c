#include "cli/ui_proxy.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/problem_json.h"
#include "base/memory.h"

enum {
    CALLS_MAX = 32, /* A browser opens six connections to one host. */
    LOOK_TIMEOUT_MS =
        3000, /* Then the next controller is asked: the page should not go stale for a dead one. */
    BACKLOG_MAX = 1 << 20, /* Of a stream whose reader is slow. */
};

/* A slot. Its client keeps the connections for the next call. */
struct proxy_call {
    struct proxy *proxy;
    struct cli client;
    pthread_t thread;
    bool has_thread, is_wanted, is_stream;
    char *target, *body;
    atomic_bool is_cancelled;
    struct proxy_news news; /* Under the lock. */
};

struct proxy {
    const struct cli *cli;
    void (*wake)(void *data);
    void *data;
    pthread_mutex_t lock;
    atomic_uint endpoint; /* The controller that answered last. */
    struct proxy_call calls[CALLS_MAX];
};

static char *copy(const char *text)
{
    return text == NULL ? NULL : memcpy(allocate(strlen(text) + 1), text, strlen(text) + 1);
}

char *proxy_format_error(const char *code, struct problem problem)
{
    json_t *json = problem_encode(problem);
    (void)json_object_update_new(json, json_pack("{s:s, s:n}", "code", code, "node"));
    char *text = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text != NULL ? text : copy("{}");
}

/* --- In the thread of a call */

/* Returns how many bytes wait to be taken. */
static size_t deliver(struct proxy_call *call, int status, const char *bytes, size_t length, bool is_last)
{
    struct proxy *proxy = call->proxy;
    struct proxy_news *news = &call->news;
    (void)pthread_mutex_lock(&proxy->lock);
    char *larger = realloc(news->bytes, news->length + length + 1);
    if (larger == NULL) {
        abort();
    }
    (void)memcpy(larger + news->length, bytes, length);
    size_t backlog = news->length + length;
    *news = (struct proxy_news){.status = status, .bytes = larger, .length = backlog, .is_last = is_last};
    (void)pthread_mutex_unlock(&proxy->lock);
    proxy->wake(proxy->data);
    return backlog;
}

static bool on_events(void *data, const char *bytes, size_t length)
{
    return deliver(data, 200, bytes, length, false) <= BACKLOG_MAX;
}

static void deliver_reply(struct proxy_call *call, const struct reply *reply)
{
    char *text = reply->json == NULL ? NULL : json_dumps(reply->json, JSON_COMPACT);
    int status = text != NULL ? reply->status : reply->may_be_done ? 504 : 502;
    if (text == NULL) {
        text = proxy_format_error(reply->may_be_done ? "UNKNOWN" : "UNREACHABLE", reply_problem(reply));
    }
    (void)deliver(call, status, text, strlen(text), true);
    free(text);
}

static void *run_call(void *data)
{
    struct proxy_call *call = data;
    struct reply reply;
    if (call->is_stream) {
        client_stream(&call->client, call->target, on_events, call, &reply);
    } else {
        client_call(&call->client, call->target, call->body, &reply);
    }
    if (call->is_stream && reply.exit_code == EXIT_DONE) {
        (void)deliver(call, 200, "", 0, true);
    } else {
        if (reply.status != 0) {
            call->proxy->endpoint = call->client.endpoint;
        }
        deliver_reply(call, &reply);
    }
    reply_release(&reply);
    return NULL;
}

/* --- In the main thread */

struct proxy *proxy_new(const struct cli *cli, void (*wake)(void *data), void *data)
{
    struct proxy *proxy = allocate(sizeof *proxy);
    (void)memset(proxy, 0, sizeof *proxy);
    proxy->cli = cli;
    proxy->wake = wake;
    proxy->data = data;
    proxy->endpoint = cli->endpoint;
    (void)pthread_mutex_init(&proxy->lock, NULL);
    for (struct proxy_call *call = proxy->calls; call < proxy->calls + CALLS_MAX; call++) {
        call->proxy = proxy;
        call->client = *cli;
        call->client.curl = NULL;
        call->client.is_cancelled = &call->is_cancelled;
    }
    client_prepare_threads();
    return proxy;
}

static void clear(struct proxy_call *call)
{
    if (call->has_thread) {
        (void)pthread_join(call->thread, NULL);
    }
    free(call->target);
    free(call->body);
    free(call->news.bytes);
    call->has_thread = false;
    call->target = call->body = NULL;
    call->news = (struct proxy_news){0};
}

void proxy_stop(struct proxy *proxy)
{
    for (unsigned i = 0; i < CALLS_MAX; i++) {
        proxy_drop(&proxy->calls[i]);
    }
    for (unsigned i = 0; i < CALLS_MAX; i++) {
        clear(&proxy->calls[i]);
        client_close(&proxy->calls[i].client);
    }
}

void proxy_free(struct proxy *proxy)
{
    (void)pthread_mutex_destroy(&proxy->lock);
    free(proxy);
}

static struct proxy_call *find_free_slot(struct proxy *proxy)
{
    struct proxy_call *found = NULL;
    (void)pthread_mutex_lock(&proxy->lock);
    for (struct proxy_call *call = proxy->calls; found == NULL && call < proxy->calls + CALLS_MAX; call++) {
        found = !call->is_wanted && (!call->has_thread || call->news.is_last) ? call : NULL;
    }
    (void)pthread_mutex_unlock(&proxy->lock);
    return found;
}

struct proxy_call *proxy_start(struct proxy *proxy, const char *target, const char *body, bool is_stream)
{
    struct proxy_call *call = find_free_slot(proxy);
    if (call == NULL) {
        return NULL;
    }
    clear(call);
    if (body != NULL) {
        client_close(&call->client); /* On a kept connection to a dead host, the outcome would be unknown. */
    }
    call->target = copy(target);
    call->body = copy(body);
    call->is_stream = is_stream;
    call->is_cancelled = false;
    call->client.endpoint = proxy->endpoint;
    call->client.timeout_ms =
        proxy->cli->timeout_ms == 0 && body == NULL ? LOOK_TIMEOUT_MS : proxy->cli->timeout_ms;
    call->is_wanted = call->has_thread = pthread_create(&call->thread, NULL, run_call, call) == 0;
    return call->has_thread ? call : NULL;
}

void proxy_take(struct proxy_call *call, struct proxy_news *ret_news)
{
    (void)pthread_mutex_lock(&call->proxy->lock);
    *ret_news = call->news;
    call->news.bytes = NULL;
    call->news.length = 0;
    (void)pthread_mutex_unlock(&call->proxy->lock);
}

void proxy_drop(struct proxy_call *call)
{
    call->is_wanted = false;
    call->is_cancelled = true;
}
