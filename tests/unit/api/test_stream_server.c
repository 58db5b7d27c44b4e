/* The event stream over TLS. The clients do not block, and take turns with the server's loop. */
#include <fcntl.h>
#include <netinet/in.h>
#include <openssl/ssl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <cmocka.h>

#include "base/clock.h"
#include "controller/service/api/internal.h"
#include "tests/unit/api/feeding.h"

#define SUBSCRIBE "GET /v1/events HTTP/1.1\r\nHost: c1\r\n"

enum { DEADLINE_MS = 10000 };

#define RUN_UNTIL(world, condition)                                                                          \
    for (uint64_t began_ms = clock_now_ms(); !(condition);) {                                                \
        assert_true(clock_now_ms() - began_ms < DEADLINE_MS);                                                \
        (void)uv_run(&(world)->loop, UV_RUN_NOWAIT);                                                         \
    }

struct client {
    SSL *tls;
    char text[2048]; /* The end of what it has read. */
};

static SSL_CTX *load_certificate(const struct world *world)
{
    char path[64];
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    (void)snprintf(path, sizeof path, "%s/viewer.crt", world->directory);
    assert_int_equal(SSL_CTX_use_certificate_file(context, path, SSL_FILETYPE_PEM), 1);
    (void)snprintf(path, sizeof path, "%s/viewer.key", world->directory);
    assert_int_equal(SSL_CTX_use_PrivateKey_file(context, path, SSL_FILETYPE_PEM), 1);
    return context;
}

static int connect_to(const struct world *world)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    address.sin_port = htons((uint16_t)strtoul(strchr(world->address, ':') + 1, NULL, 10));
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    return fd;
}

static bool has_heard(struct client *client, const char *text)
{
    enum { KEPT = sizeof client->text / 2 };
    while (strstr(client->text, text) == NULL) {
        size_t used = strlen(client->text);
        if (used > KEPT) {
            (void)memmove(client->text, client->text + used - KEPT, KEPT + 1);
            used = KEPT;
        }
        int n = SSL_read(client->tls, client->text + used, KEPT - 1);
        if (n <= 0) {
            return false;
        }
        client->text[used + (size_t)n] = '\0';
    }
    return true;
}

static void ask(struct world *world, SSL_CTX *context, struct client *client, const char *request,
                const char *expected)
{
    *client = (struct client){.tls = SSL_new(context)};
    assert_int_equal(SSL_set_fd(client->tls, connect_to(world)), 1);
    RUN_UNTIL(world, SSL_connect(client->tls) == 1)
    assert_true(SSL_write(client->tls, request, (int)strlen(request)) > 0);
    RUN_UNTIL(world, has_heard(client, expected))
}

static void hang_up(struct client *client)
{
    (void)close(SSL_get_fd(client->tls));
    SSL_free(client->tls);
}

static void test_the_header_resumes_a_stream(void **state)
{
    struct world *world = *state;
    SSL_CTX *context = load_certificate(world);
    struct client client;
    feed_notice(world, "first");
    feed_notice(world, "second");
    ask(world, context, &client, SUBSCRIBE "Last-Event-ID: 8bbf-101\r\n\r\n", "event: state");
    assert_non_null(strstr(client.text, "Content-Type: text/event-stream\r\n"));
    assert_non_null(strstr(client.text, "\r\n\r\nid: 8bbf-102\nevent: notice\n"));
    feed_notice(world, "third");
    RUN_UNTIL(world, has_heard(&client, "third"))
    hang_up(&client);
    SSL_CTX_free(context);
}

static void test_a_subscriber_that_leaves_or_talks_does_not_keep_the_loop_busy(void **state)
{
    struct world *world = *state;
    SSL_CTX *context = load_certificate(world);
    struct client leaves, talks, head;
    ask(world, context, &head, "HEAD /v1/events HTTP/1.1\r\nHost: c1\r\n\r\n", "200 OK");
    assert_int_equal(world->api->stream.n_subscriptions, 0);
    ask(world, context, &leaves, SUBSCRIBE "\r\n", "event: state");
    ask(world, context, &talks, SUBSCRIBE "\r\n" SUBSCRIBE "\r\n", "event: state");
    assert_true(SSL_write(talks.tls, "more", 4) > 0);
    hang_up(&leaves);
    for (unsigned rounds = 0; world->api->stream.ticks < 2 || world->api->stream.n_subscriptions > 0;
         rounds++) {
        assert_true(rounds < 100);
        (void)uv_run(&world->loop, UV_RUN_ONCE);
    }
    RUN_UNTIL(world, !has_heard(&talks, "anything") && !SSL_want_read(talks.tls))
    assert_int_equal(world->api->stream.n_dropped, 0);
    hang_up(&talks);
    hang_up(&head);
    SSL_CTX_free(context);
}

static void test_a_slow_subscriber_is_dropped_and_holds_up_no_other(void **state)
{
    struct world *world = *state;
    SSL_CTX *context = load_certificate(world);
    struct client slow, fast;
    ask(world, context, &slow, SUBSCRIBE "\r\n", "event: state");
    ask(world, context, &fast, SUBSCRIBE "\r\n", "event: state");
    for (unsigned i = 0; world->api->stream.n_dropped == 0; i++) {
        char text[TEXT_SIZE];
        assert_true(i < 100000);
        (void)snprintf(text, sizeof text, "%0200u", i);
        feed_notice(world, text);
        RUN_UNTIL(world, has_heard(&fast, text))
        stream_tick(world->api);
    }
    feed_notice(world, "still served");
    RUN_UNTIL(world, has_heard(&fast, "still served"))
    assert_int_equal(world->api->stream.n_subscriptions, 1);
    RUN_UNTIL(world, !has_heard(&slow, "still served") && !SSL_want_read(slow.tls))
    hang_up(&slow);
    hang_up(&fast);
    RUN_UNTIL(world, world->api->stream.n_subscriptions == 0)
    SSL_CTX_free(context);
}

static void test_subscribers_leave_room_for_operators(void **state)
{
    enum { IDLE = 240 }; /* Nearly all of the ordinary connections. */
    struct world *world = *state;
    SSL_CTX *context = load_certificate(world);
    static struct client subscribers[SUBSCRIBERS_MAX];
    struct client client;
    int idle[IDLE];
    for (unsigned i = 0; i < SUBSCRIBERS_MAX; i++) {
        ask(world, context, &subscribers[i], SUBSCRIBE "\r\n", "event: state");
    }
    ask(world, context, &client, SUBSCRIBE "\r\n", "already has 200 subscribers");
    hang_up(&client);
    for (unsigned i = 0; i < IDLE; i++) {
        idle[i] = connect_to(world);
    }
    ask(world, context, &client, "GET /v1/whoami HTTP/1.1\r\nHost: c1\r\n\r\n",
        "{\"name\":\"viewer\",\"role\":\"viewer\",\"controller\":\"c1\"}");
    hang_up(&client);
    for (unsigned i = 0; i < IDLE; i++) {
        (void)close(idle[i]);
    }
    feed_notice(world, "for all");
    for (unsigned i = 0; i < SUBSCRIBERS_MAX; i++) {
        RUN_UNTIL(world, has_heard(&subscribers[i], "for all"))
        hang_up(&subscribers[i]);
    }
    SSL_CTX_free(context);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, feeding_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_header_resumes_a_stream),
        TEST(test_a_subscriber_that_leaves_or_talks_does_not_keep_the_loop_busy),
        TEST(test_a_slow_subscriber_is_dropped_and_holds_up_no_other),
        TEST(test_subscribers_leave_room_for_operators),
    };
    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
