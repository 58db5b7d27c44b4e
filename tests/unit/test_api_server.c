/* The listener against real clients: polite ones by libcurl, others by hand. Each runs in a thread of its own
 * while the loop serves them all. */
#include <curl/curl.h>
#include <errno.h>
#include <netinet/in.h>
#include <openssl/ssl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <cmocka.h>

#include "api_world.h"

struct client {
    uv_work_t work;
    const struct world *world;
    const char *certificate; /* "operator"; NULL: none */
    const char *method, *path, *body;
    const char *header;
    long status; /* 0: there was no answer. */
    char answer[8192];
    char stale[32], allow[32];
    bool is_done;
};

static size_t take_body(char *bytes, size_t size, size_t n, void *data)
{
    struct client *client = data;
    size_t used = strlen(client->answer);
    (void)snprintf(client->answer + used, sizeof client->answer - used, "%.*s", (int)(size * n), bytes);
    return size * n;
}

static size_t take_header(char *bytes, size_t size, size_t n, void *data)
{
    struct client *client = data;
    (void)sscanf(bytes, "Pgregent-Stale: %31[^\r\n]", client->stale);
    (void)sscanf(bytes, "Allow: %31[^\r\n]", client->allow);
    return size * n;
}

static void ask(uv_work_t *work)
{
    struct client *client = work->data;
    const char *directory = client->world->directory;
    char url[8192], ca[64], certificate[64], key[64];
    CURL *curl = curl_easy_init();
    (void)snprintf(url, sizeof url, "https://%s%s", client->world->address, client->path);
    (void)snprintf(ca, sizeof ca, "%s/ca.crt", directory);
    (void)curl_easy_setopt(curl, CURLOPT_URL, url);
    (void)curl_easy_setopt(curl, CURLOPT_CAINFO, ca);
    (void)curl_easy_setopt(curl, CURLOPT_TIMEOUT, 30L);
    (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_body);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, client);
    (void)curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, take_header);
    (void)curl_easy_setopt(curl, CURLOPT_HEADERDATA, client);
    if (client->certificate != NULL) {
        (void)snprintf(certificate, sizeof certificate, "%s/%s.crt", directory, client->certificate);
        (void)snprintf(key, sizeof key, "%s/%s.key", directory, client->certificate);
        (void)curl_easy_setopt(curl, CURLOPT_SSLCERT, certificate);
        (void)curl_easy_setopt(curl, CURLOPT_SSLKEY, key);
    }
    if (client->body != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_POSTFIELDS, client->body);
    }
    if (strcmp(client->method, "HEAD") == 0) {
        (void)curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
    } else {
        (void)curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, client->method);
    }
    struct curl_slist *headers = client->header == NULL ? NULL : curl_slist_append(NULL, client->header);
    (void)curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    (void)curl_easy_setopt(curl, CURLOPT_EXPECT_100_TIMEOUT_MS, 60000L); /* Longer than the server waits. */
    for (int i = 0; i < 2; i++) { /* The second time on the same connection. */
        client->answer[0] = '\0';
        if (curl_easy_perform(curl) == CURLE_OK) {
            (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &client->status);
        }
    }
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    OPENSSL_thread_stop();
}

static void on_asked(uv_work_t *work, int status)
{
    struct client *client = work->data;
    assert_int_equal(status, 0);
    client->is_done = true;
}

static struct client fetch_with(struct world *world, const char *certificate, const char *method,
                                const char *path, const char *header, const char *body)
{
    struct client client = {.world = world,
                            .certificate = certificate,
                            .method = method,
                            .path = path,
                            .header = header,
                            .body = body};
    client.work.data = &client;
    assert_int_equal(uv_queue_work(&world->loop, &client.work, ask, on_asked), 0);
    world_wait(world, &client.is_done);
    return client;
}

static struct client fetch(struct world *world, const char *certificate, const char *method, const char *path,
                           const char *body)
{
    return fetch_with(world, certificate, method, path, NULL, body);
}

static void test_the_certificate_says_who_it_is(void **state)
{
    struct world *world = *state;
    struct client client =
        fetch(world, "operator", "POST", "/v1/clusters/main/pause?reason=disks%20%26%20fans&for=5min", "");
    assert_int_equal(client.status, 200);
    assert_string_equal(world->request.operator_name, "operator");
    assert_string_equal(world->request.text, "disks & fans");
    assert_int_equal(world->request.duration_ms, 300000);
    assert_int_equal(fetch(world, "viewer", "POST", "/v1/clusters/main/resume", "").status, 403);
    assert_int_equal(fetch(world, "viewer", "GET", "/v1/clusters/main", NULL).status, 200);
    assert_int_equal(fetch(world, NULL, "GET", "/v1/clusters/main", NULL).status, 403);
    assert_int_equal(fetch(world, NULL, "GET", "/livez", NULL).status, 200);
    assert_int_equal(fetch(world, "others/operator", "GET", "/livez", NULL).status, 0);
}

static void test_balancers_may_ask_without_a_body(void **state)
{
    struct world *world = *state;
    struct client client = fetch(world, NULL, "HEAD", "/v1/clusters/main/nodes/pg1/primary", NULL);
    assert_int_equal(client.status, 200);
    assert_string_equal(client.answer, "");
    assert_int_equal(fetch(world, NULL, "HEAD", "/v1/clusters/main/nodes/pg2/primary", NULL).status, 503);
    assert_int_equal(fetch(world, NULL, "OPTIONS", "/v1/clusters/main/nodes/pg1/primary", NULL).status, 200);
    assert_string_equal(client.stale, "");
    world->raft.is_leader = false;
    world->raft.leader_id = 0;
    uv_sleep(2);
    client = fetch(world, NULL, "GET", "/v1/clusters/main/nodes/pg1/primary", NULL);
    assert_int_equal(client.status, 200);
    assert_string_equal(client.stale, "0");
}

static void test_a_specification_travels_whole(void **state)
{
    struct world *world = *state;
    static char body[200 * 1024];
    int used =
        snprintf(body, sizeof body, "cluster: main\nnodes: [{name: pg1, host: a}, {name: pg2, host: b}]\n");
    (void)memset(body + used, '#', sizeof body - (size_t)used - 1);
    assert_int_equal(fetch(world, "operator", "POST", "/v1/apply", body).status, 200);
    assert_int_equal(world->request.spec.n_nodes, 2);
}

/* As `curl -X POST` asks, without a word about a body. */
static void test_a_post_needs_no_body(void **state)
{
    struct world *world = *state;
    assert_int_equal(fetch(world, "operator", "POST", "/v1/clusters/main/resume", NULL).status, 200);
    assert_int_equal(world->request.kind, REQUEST_RESUME);
}

static void test_a_page_of_another_site_changes_nothing(void **state)
{
    struct world *world = *state;
    static const char path[] = "/v1/clusters/main/resume";
    char own[64];
    assert_int_equal(fetch_with(world, "operator", "POST", path, "Origin: https://example.org", "").status, 403);
    assert_int_equal(fetch_with(world, "operator", "POST", path, "Origin: null", "a=b").status, 403);
    assert_int_equal(world->request.kind, REQUEST_NONE);
    (void)snprintf(own, sizeof own, "Origin: https://%s", world->address);
    assert_int_equal(fetch_with(world, "operator", "POST", path, own, "").status, 200);
}

#define SWITCHOVER "/v1/clusters/main/switchover"

static void test_unsupported_requests_get_a_status(void **state)
{
    struct world *world = *state;
    static char large[2 << 20], long_query[6000], long_reason[700];
    (void)memset(large, '#', sizeof large - 1);
    (void)snprintf(long_query, sizeof long_query, "/v1/clusters/main/pause?reason=%05000d", 0);
    (void)snprintf(long_reason, sizeof long_reason, "/v1/clusters/main/pause?reason=%0600d", 0);
    const struct {
        const char *method, *path, *header, *body;
        long status;
        const char *message;
    } cases[] = {
        {"PUT", SWITCHOVER, NULL, "{}", 405, "method"},
        {"PATCH", SWITCHOVER, NULL, NULL, 405, "method"},
        {"DELETE", "/v1/clusters/main", NULL, NULL, 405, "method"},
        {"POST", SWITCHOVER, "Transfer-Encoding: chunked", "{\"dry_run\": true}", 411, "Content-Length"},
        {"POST", SWITCHOVER, "Expect: nothing", "{}", 417, "100-continue"},
        {"POST", "/v1/apply", "Expect:", large, 413, "256 kB"},
        {"POST", "/v1/apply", "Expect: 100-continue", large, 413, "256 kB"},
        {"POST", long_query, NULL, "", 414, "the limit is"},
        {"POST", long_reason, NULL, "", 400, "the limit is 255"},
        {"POST", "/v1/clusters/main/pause?reason=a%0ab", NULL, NULL, 400, "single line"},
        {"POST", SWITCHOVER "?to=pg2%0a&dry_run=true", NULL, "", 400, "single line"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct client client =
            fetch_with(world, "operator", cases[i].method, cases[i].path, cases[i].header, cases[i].body);
        if (client.status != cases[i].status || strstr(client.answer, cases[i].message) == NULL) {
            fail_msg("case %zu: %ld %s", i, client.status, client.answer);
        }
    }
    assert_string_equal(fetch(world, "operator", "PUT", SWITCHOVER, NULL).allow, "POST");
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

static void test_no_argument_is_lost_on_the_way(void **state)
{
    struct world *world = *state;
    assert_int_equal(
        fetch_with(world, "operator", "POST", SWITCHOVER, "Expect: 100-continue", "{\"dry_run\": true}")
            .status,
        200);
    assert_true(world->request.flag);
    static const char *const paths[] = {SWITCHOVER "?to=pg2&&dry_run=true", SWITCHOVER "?&dry_run=true&"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        world->request.flag = false;
        struct client client = fetch(world, "operator", "POST", paths[i], "");
        if (client.status != 200) {
            fail_msg("%s: %ld %s", paths[i], client.status, client.answer);
        }
        assert_true(world->request.flag);
    }
    assert_int_equal(
        fetch(world, NULL, "GET", "/v1/clusters/main/nodes/pg3/replica", "{\"lag\": \"1MB\"}").status, 503);
}

/* --- Peers that do not behave */

struct pest {
    uv_work_t work;
    const struct world *world;
    bool speaks_tls;
    const char *text; /* Sent again and again, @times times. */
    unsigned times;
    uv_sem_t *leaves; /* Does not wait for the server, but for this. */
    const char *certificate;
    bool is_rid; /* The server has closed the connection. */
    bool is_done;
};

static int connect_to(const struct world *world)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    address.sin_port = htons((uint16_t)strtoul(strchr(world->address, ':') + 1, NULL, 10));
    const struct timeval deadline = {.tv_sec = 100};
    const int room = 4096; /* So that an answer that is not taken is soon noticed. */
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &deadline, sizeof deadline);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &room, sizeof room);
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &deadline, sizeof deadline);
    return connect(fd, (struct sockaddr *)&address, sizeof address) == 0 ? fd : -1;
}

static void pester(uv_work_t *work)
{
    struct pest *pest = work->data;
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *tls = SSL_new(context);
    char bytes[4096];
    int fd = connect_to(pest->world);
    if (pest->certificate != NULL) {
        char path[64];
        (void)snprintf(path, sizeof path, "%s/%s.crt", pest->world->directory, pest->certificate);
        (void)SSL_use_certificate_file(tls, path, SSL_FILETYPE_PEM);
        (void)snprintf(path, sizeof path, "%s/%s.key", pest->world->directory, pest->certificate);
        (void)SSL_use_PrivateKey_file(tls, path, SSL_FILETYPE_PEM);
    }
    if (pest->speaks_tls) {
        (void)SSL_set_fd(tls, fd);
        (void)SSL_connect(tls);
    }
    bool is_sent = true;
    for (unsigned i = 0; is_sent && i < pest->times; i++) {
        int length = (int)strlen(pest->text);
        is_sent = pest->speaks_tls ? SSL_write(tls, pest->text, length) == length
                                   : send(fd, pest->text, (size_t)length, MSG_NOSIGNAL) == length;
    }
    if (pest->leaves != NULL) {
        uv_sem_wait(pest->leaves);
    }
    ssize_t got = 1;
    while (is_sent && got > 0 && pest->leaves == NULL) {
        got = recv(fd, bytes, sizeof bytes, 0);
    }
    pest->is_rid = !is_sent || got == 0 || errno == ECONNRESET;
    SSL_free(tls);
    SSL_CTX_free(context);
    OPENSSL_thread_stop();
    (void)close(fd);
}

static void on_pest_gone(uv_work_t *work, int status)
{
    struct pest *pest = work->data;
    assert_int_equal(status, 0);
    pest->is_done = true;
}

static void test_peers_that_do_not_behave_lose_their_connection_and_nothing_else(void **state)
{
    struct world *world = *state;
    static struct pest pests[] = {
        /* Their threads outlive a test that fails. */
        {.text = ""},
        {.text = "GET /livez HTTP/1.1\r\n\r\n", .times = 1},
        {.speaks_tls = true, .text = ""},
        {.speaks_tls = true, .text = "GET /livez HTTP/1.1\r\nHost: ", .times = 1},
        {.speaks_tls = true, .text = "\x16\x03\x01 \xff\xfe nonsense\r\n\r\n", .times = 1},
        {.speaks_tls = true, .text = "GET /livez HTTP/1.1\r\nX: ", .times = 100000},
        {.speaks_tls = true,
         .text = "POST /v1/apply HTTP/1.1\r\nContent-Length: 99999999999999999999\r\n\r\n",
         .times = 1},
        {.speaks_tls = true,
         .text = "POST /v1/apply HTTP/1.1\r\nContent-Length: 1000000\r\n\r\n",
         .times = 1},
        {.speaks_tls = true, .text = "POST /v1/apply HTTP/1.1\r\nContent-Length: -1\r\n\r\n", .times = 1},
        {.speaks_tls = true,
         .text = "POST /v1/apply HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffffffff\r\n",
         .times = 1},
        {.speaks_tls = true,
         .text = "POST /v1/apply HTTP/1.1\r\nContent-Length: 100\r\n\r\nclus",
         .times = 1},
        {.speaks_tls = true, .text = "GET /livez HTTP/1.1\r\nContent-Length: 10\r\n\r\n", .times = 1},
        {.speaks_tls = true, .text = "GET /%00%0a%0d?%00&a=%0ab HTTP/1.1\r\n\r\n", .times = 1},
        {.speaks_tls = true,
         .text = "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n",
         .times = UINT32_MAX}, /* Takes no answer. */
    };
    enum { N = sizeof(pests) / sizeof(pests[0]) };
    for (unsigned i = 0; i < N; i++) {
        pests[i].world = world;
        pests[i].work.data = &pests[i];
        assert_int_equal(uv_queue_work(&world->loop, &pests[i].work, pester, on_pest_gone), 0);
    }
    assert_int_equal(fetch(world, NULL, "GET", "/livez", NULL).status, 200);
    for (unsigned i = 0; i < N; i++) {
        world_wait(world, &pests[i].is_done);
        if (!pests[i].is_rid) {
            fail_msg("still connected: %s", pests[i].text);
        }
    }
    assert_int_equal(fetch(world, NULL, "GET", "/livez", NULL).status, 200);
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

static bool request_has_come;

static void on_request(struct world *world)
{
    (void)world;
    request_has_come = true;
}

static void test_a_client_that_leaves_is_not_waited_for(void **state)
{
    struct world *world = *state;
    uv_sem_t leaves;
    struct pest pest = {.world = world,
                        .speaks_tls = true,
                        .text = "POST /v1/clusters/main/resume HTTP/1.1\r\nContent-Length: 0\r\n\r\n",
                        .times = 1,
                        .leaves = &leaves};
    pest.certificate = "operator";
    pest.work.data = &pest;
    world->delays = true;
    world->on_request = on_request;
    assert_int_equal(uv_sem_init(&leaves, 0), 0);
    assert_int_equal(uv_queue_work(&world->loop, &pest.work, pester, on_pest_gone), 0);
    world_wait(world, &request_has_come);
    uv_sem_post(&leaves);
    world_wait(world, &pest.is_done);
    uv_sem_destroy(&leaves);
    assert_int_equal(fetch(world, NULL, "GET", "/livez", NULL).status, 200);
    world_reply(world);
}

static void test_the_end_hangs_up_on_everybody(void **state)
{
    struct world *world = *state;
    struct pest silent = {.speaks_tls = true, .text = "", .world = world};
    silent.work.data = &silent;
    assert_int_equal(uv_queue_work(&world->loop, &silent.work, pester, on_pest_gone), 0);
    assert_int_equal(fetch(world, NULL, "GET", "/livez", NULL).status, 200);
    assert_int_equal(world_close(state), 0);
    assert_true(silent.is_done && silent.is_rid);
    assert_int_equal(world_open(state), 0);
}

static void test_certificates_are_exchanged_without_a_restart(void **state)
{
    struct world *world = *state;
    struct error err = {0};
    char ca[64], certificate[64], key[64];
    (void)snprintf(ca, sizeof ca, "%s/others/ca.crt", world->directory);
    (void)snprintf(certificate, sizeof certificate, "%s/others/c1.crt", world->directory);
    (void)snprintf(key, sizeof key, "%s/c1.key", world->directory);
    assert_int_equal(api_reload_certificates(world->api, ca, certificate, key, &err), ERR_INVALID);
    assert_non_null(strstr(err.message, "c1.key: key values mismatch"));
    assert_int_equal(fetch(world, "operator", "GET", "/v1/clusters", NULL).status, 200);
    (void)snprintf(key, sizeof key, "%s/others/c1.key", world->directory);
    assert_int_equal(api_reload_certificates(world->api, ca, certificate, key, &err), ERR_OK);
    assert_int_equal(fetch(world, "operator", "GET", "/v1/clusters", NULL).status, 0);
}

static void test_an_address_that_is_taken_is_told(void **state)
{
    struct world *world = *state;
    struct api *second;
    struct error err = {0};
    const struct api_options options = {.listen = world->address, .ca = "", .certificate = "", .key = ""};
    const struct api_source source = {0};
    assert_int_equal(api_new(&world->loop, &options, &source, &second, &err), ERR_IO);
    assert_non_null(strstr(err.message, "Address already in use"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_certificate_says_who_it_is),
        TEST(test_balancers_may_ask_without_a_body),
        TEST(test_a_specification_travels_whole),
        TEST(test_a_post_needs_no_body),
        TEST(test_a_page_of_another_site_changes_nothing),
        TEST(test_unsupported_requests_get_a_status),
        TEST(test_no_argument_is_lost_on_the_way),
        TEST(test_peers_that_do_not_behave_lose_their_connection_and_nothing_else),
        TEST(test_a_client_that_leaves_is_not_waited_for),
        TEST(test_the_end_hangs_up_on_everybody),
        TEST(test_certificates_are_exchanged_without_a_restart),
        TEST(test_an_address_that_is_taken_is_told),
    };
    (void)setenv("UV_THREADPOOL_SIZE", "32", 1); /* Every client blocks one. */
    (void)curl_global_init(CURL_GLOBAL_DEFAULT);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    curl_global_cleanup();
    return failed;
}
