/* Two ends of a connection on one loop. */
#include "base/tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "base/certificates.h"
#include "base/revoked.h"
#include "tests/unit/network.h"

static char directory[] = "/tmp/pgregent-tls-XXXXXX";
static const char *const protocols[] = {"test", NULL};
static const struct tls_stream_options limits = {.timeout_ms = 5000, .silence_ms = 10000};
static struct tls_context *context;
static uv_loop_t loop;
static uv_tcp_t listener;
static int port;

struct end {
    struct tls_stream stream;
    unsigned opened, closed;
    char heard[16];
    struct error why;
};

static struct end accepted, dialled;

static void on_opened(struct tls_stream *stream)
{
    ((struct end *)stream->data)->opened++;
    tls_stream_settle(stream);
}

static void on_received(struct tls_stream *stream, const void *bytes, size_t length)
{
    struct end *end = stream->data;
    (void)snprintf(end->heard, sizeof end->heard, "%.*s", (int)length, (const char *)bytes);
}

static void on_closed(struct tls_stream *stream, const struct error *why)
{
    struct end *end = stream->data;
    end->closed++;
    end->why = *why;
}

static const struct tls_callbacks callbacks = {on_opened, on_received, on_closed};

static void on_connection(uv_stream_t *stream, int status)
{
    assert_int_equal(status, 0);
    accepted = (struct end){.stream.data = &accepted};
    tls_stream_accept(&accepted.stream, context, stream, &limits, &callbacks);
}

static void dial(const char *host)
{
    char address[64];
    dialled = (struct end){.stream.data = &dialled};
    (void)snprintf(address, sizeof address, "%s:%d", host, port);
    assert_int_equal(
        tls_stream_connect(&dialled.stream, &loop, context, address, "test", &limits, &callbacks), ERR_OK);
}

static void close_both(void)
{
    tls_stream_close(&dialled.stream, NULL);
    while (dialled.closed == 0 || accepted.closed == 0) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
}

/* libpq, for one, leaves its last error in OpenSSL's queue, which a thread has only one of. */
static void test_errors_of_others_end_no_stream(void **state)
{
    (void)state;
    dial("127.0.0.1");
    while (dialled.opened == 0 || accepted.opened == 0) {
        ERR_raise(ERR_LIB_SSL, SSL_R_CERTIFICATE_VERIFY_FAILED);
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    tls_stream_write(&dialled.stream, "hello", 5);
    while (accepted.heard[0] == '\0' && accepted.closed == 0) {
        ERR_raise(ERR_LIB_SSL, SSL_R_CERTIFICATE_VERIFY_FAILED);
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    assert_string_equal(accepted.heard, "hello");
    assert_int_equal(accepted.closed, 0);
    close_both();
}

static void run_until_opened(void)
{
    while (dialled.closed == 0 && (dialled.opened == 0 || accepted.opened == 0)) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    assert_int_equal(dialled.closed, 0);
}

static void test_every_address_of_a_name_is_tried(void **state)
{
    static const char *const addresses[] = {"::1", "127.0.0.3", "127.0.0.1"}; /* Refused, silent, good. */
    int black_hole[2];
    (void)state;
    network_open_black_hole(addresses[1], port, black_hole);
    dial("db.test");
    network_await_question(&loop);
    network_answer(0, addresses, 3);
    run_until_opened();
    close_both();
    network_close_black_hole(black_hole);
}

/* After the test before it. */
static void test_last_good_address_serves_while_the_name_server_is_silent(void **state)
{
    (void)state;
    dial("db.test");
    run_until_opened();
    close_both();
    network_answer(UV_EAI_AGAIN, NULL, 0); /* Too late; nobody waits for it. */
}

static void revoke_until(const char *name, int64_t until_s)
{
    json_t *list = json_pack("{s:I}", name, (json_int_t)until_s);
    assert_true(revoked_is_list(list) && revoked_replace(list));
    json_decref(list);
}

static void test_revoked_certificate_ends_open_streams_and_opens_no_new_one(void **state)
{
    (void)state;
    int64_t issued_s = tls_context_identity(context)->issued_s;
    assert_in_range(time(NULL) - issued_s, 0, TLS_BACKDATING_S - 1);
    revoke_until("c2", issued_s);
    dial("127.0.0.1");
    run_until_opened();
    revoke_until("c1", issued_s - 1); /* An earlier host of that name. */
    tls_stream_write(&dialled.stream, "first", 5);
    while (accepted.heard[0] == '\0' && accepted.closed == 0) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    tls_stream_write(&dialled.stream, "second", 6);
    revoke_until("c1", issued_s);
    while (accepted.closed == 0) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    assert_string_equal(accepted.heard, "first");
    assert_int_equal(accepted.why.code, ERR_REJECTED);
    close_both();

    dial("127.0.0.1");
    while (dialled.closed == 0 || accepted.closed == 0) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    assert_int_equal(dialled.opened + accepted.opened, 0);
    assert_true(revoked_replace(NULL));
}

static void test_certificate_dates_from_after_a_revocation_by_a_faster_clock(void **state)
{
    char pki[64], ca[96], certificate[96], key[96];
    struct tls_context *renewed;
    int64_t until_s = time(NULL) + 3600;
    (void)state;
    (void)snprintf(pki, sizeof pki, "%s/pki", directory);
    (void)snprintf(ca, sizeof ca, "%s/ca.crt", pki);
    (void)snprintf(certificate, sizeof certificate, "%s/c3.crt", pki);
    (void)snprintf(key, sizeof key, "%s/c3.key", pki);
    certificates_date_after(until_s);
    assert_int_equal(certificates_issue(pki, "c3", NULL, TLS_ROLE_OPERATOR, NULL), ERR_OK);
    assert_int_equal(tls_context_new(ca, certificate, key, protocols, &renewed, NULL), ERR_OK);
    assert_int_equal(tls_context_identity(renewed)->issued_s, until_s + 1);
    tls_context_free(renewed);
}

static int set_up(void **state)
{
    char pki[64], ca[96], certificate[96], key[96];
    struct error err;
    struct sockaddr_in address;
    int length = sizeof address;
    (void)state;
    if (mkdtemp(directory) == NULL) {
        return -1;
    }
    (void)snprintf(pki, sizeof pki, "%s/pki", directory);
    (void)snprintf(ca, sizeof ca, "%s/ca.crt", pki);
    (void)snprintf(certificate, sizeof certificate, "%s/c1.crt", pki);
    (void)snprintf(key, sizeof key, "%s/c1.key", pki);
    return certificates_init(pki, "c1=127.0.0.1", &err) != ERR_OK ||
           tls_context_new(ca, certificate, key, protocols, &context, &err) != ERR_OK ||
           uv_loop_init(&loop) != 0 || uv_tcp_init(&loop, &listener) != 0 ||
           uv_ip4_addr("127.0.0.1", 0, &address) != 0 ||
           uv_tcp_bind(&listener, (const struct sockaddr *)&address, 0) != 0 ||
           uv_listen((uv_stream_t *)&listener, 8, on_connection) != 0 ||
           uv_tcp_getsockname(&listener, (struct sockaddr *)&address, &length) != 0 ||
           (port = ntohs(address.sin_port)) == 0;
}

static int tear_down(void **state)
{
    char command[64];
    (void)state;
    uv_close((uv_handle_t *)&listener, NULL);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    tls_context_free(context);
    (void)snprintf(command, sizeof command, "rm -r '%s'", directory);
    return uv_loop_close(&loop) != 0 || system(command) != 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_errors_of_others_end_no_stream),
        cmocka_unit_test(test_every_address_of_a_name_is_tried),
        cmocka_unit_test(test_last_good_address_serves_while_the_name_server_is_silent),
        cmocka_unit_test(test_revoked_certificate_ends_open_streams_and_opens_no_new_one),
        cmocka_unit_test(test_certificate_dates_from_after_a_revocation_by_a_faster_clock),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
