/* Whole controllers, as processes with real disks, certificates and connections. What the engine does under
 * every order of events is for tests/sim/raft_group.c. */
#include "raftlog_world.h"

#include <arpa/inet.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/certificates.h"

static void assert_answer(const char *answer, const char *start)
{
    if (strncmp(answer, start, strlen(start)) != 0) {
        fail_msg("expected %s, got %s", start, answer);
    }
}

/* A running one that is neither of these. */
static struct world_node *other_than(struct world *world, const struct world_node *a,
                                     const struct world_node *b)
{
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        struct world_node *node = &world->nodes[i];
        if (node->pid != 0 && node != a && node != b) {
            return node;
        }
    }
    fail_msg("nobody else is running");
    return NULL;
}

static unsigned id_of(struct world_node *node)
{
    return (unsigned)world_value(world_ask(node, "state"), "id");
}

static void test_a_killed_leader_is_replaced_and_catches_up(void **state)
{
    struct world *world = *state;
    world_open(world, 3);
    struct world_node *first = world_leader(world);
    assert_answer(world_ask(first, "submit 100 64"), "OK");
    world_converge(world, first);
    world_kill(first);
    struct world_node *second = world_leader(world);
    assert_answer(world_ask(second, "submit 100 64"), "OK");
    assert_int_equal(world_value(world_ask(second, "state"), "count"), 200);
    world_start(world, first);
    world_converge(world, second);
    assert_answer(world_ask(first, "submit 1 64"), "NOT_LEADER");
}

static void test_everything_survives_the_death_of_all(void **state)
{
    struct world *world = *state;
    world_open(world, 3);
    assert_answer(world_ask(world_leader(world), "submit 300 200"), "OK");
    for (unsigned i = 0; i < 3; i++) {
        world_kill(&world->nodes[i]);
    }
    for (unsigned i = 0; i < 3; i++) {
        world_start(world, &world->nodes[i]);
    }
    struct world_node *leader = world_leader(world);
    assert_int_equal(world_value(world_ask(leader, "state"), "count"), 300);
    world_converge(world, leader);
}

static void test_a_leader_that_stops_hands_over_and_leaves_nothing_behind(void **state)
{
    struct world *world = *state;
    world_open(world, 3);
    struct world_node *leader = world_leader(world);
    uint64_t term = world_value(world_ask(leader, "state"), "term");
    assert_int_equal(world_stop(leader), 0);
    /* It went only when another one had taken over: nobody has to find out that it is missing. */
    uint64_t later = 0;
    for (unsigned i = 0; i < 3; i++) {
        uint64_t its =
            world->nodes[i].pid != 0 ? world_value(world_ask(&world->nodes[i], "state"), "term") : 0;
        later = its > later ? its : later;
    }
    assert_true(later > term);
    struct world_node *next = world_leader(world);
    struct world_node *third = other_than(world, next, next);
    assert_answer(world_ask(next, "transfer %u", id_of(next)), "REFUSED");
    assert_answer(world_ask(next, "transfer %u", id_of(third)), "OK");
    assert_ptr_equal(world_leader(world), third);
    assert_int_equal(world_stop(next), 0); /* A follower, with a majority gone after it. */
    assert_int_equal(world_stop(third), 0);
}

static void test_who_is_alone_keeps_leading(void **state)
{
    struct world *world = *state;
    world_open(world, 1);
    struct world_node *leader = world_leader(world);
    assert_answer(world_ask(leader, "transfer 0"), "REFUSED");
    assert_answer(world_ask(leader, "submit 1 64"), "OK");
    assert_int_equal(world_stop(leader), 0);
}

static void test_the_longest_sync_is_told_to_everybody_who_asks(void **state)
{
    struct world *world = *state;
    world_open(world, 1);
    struct world_node *leader = world_leader(world);
    assert_answer(world_ask(leader, "submit 10 64"), "OK");
    uint64_t longest_us = world_value(world_ask(leader, "state"), "sync_max_us");
    assert_true(longest_us > 0);
    assert_int_equal(world_value(world_ask(leader, "state"), "sync_max_us"), longest_us);
}

static void test_members_are_added_and_removed_online(void **state)
{
    struct world *world = *state;
    world_open(world, 3);
    struct world_node *leader = world_leader(world), *fresh = &world->nodes[3];
    assert_answer(world_ask(leader, "submit 50 64"), "OK");
    assert_answer(world_ask(leader, "add %s %s", fresh->name, fresh->peer), "UNREACHABLE");
    world_start(world, fresh);
    assert_answer(world_ask(leader, "add %s %s", fresh->name, fresh->peer), "OK");
    assert_answer(world_ask(leader, "add %s %s", fresh->name, fresh->peer), "REFUSED");
    assert_int_equal(world_value(world_ask(fresh, "state"), "count"), 50);

    /* The group is four now: with two of them dead nothing is committed, so none may be taken away. */
    struct world_node *dead = other_than(world, leader, fresh), *gone = other_than(world, leader, dead);
    unsigned dead_id = id_of(dead), leader_id = id_of(leader);
    world_kill(dead);
    assert_answer(world_ask(leader, "remove %u", dead_id), "OK");
    assert_answer(world_ask(leader, "remove %u", dead_id), "REFUSED");
    assert_answer(world_ask(leader, "submit 50 64"), "OK");
    assert_answer(world_ask(leader, "remove %u", leader_id), "OK");
    world_kill(leader);
    struct world_node *next = world_leader(world);
    assert_true(next == fresh || next == gone);
    assert_answer(world_ask(next, "submit 50 64"), "OK");
    world_converge(world, next);
    assert_int_equal(world_value(world_ask(fresh, "state"), "count"), 150);
}

static void test_who_was_away_for_long_gets_a_snapshot(void **state)
{
    struct world *world = *state;
    world_open(world, 0);
    for (unsigned i = 0; i < 3; i++) {
        world->nodes[i].founders = 3;
        world->nodes[i].bootstrap = true;
        world->nodes[i].snapshot_entries = 20;
        world_start(world, &world->nodes[i]);
        world->nodes[i].bootstrap = false;
    }
    struct world_node *leader = world_leader(world), *away = other_than(world, leader, leader);
    world_kill(away);
    assert_answer(world_ask(leader, "submit 200 64"), "OK");
    world_start(world, away);
    world_converge(world, leader);
    assert_true(world_value(world_ask(away, "state"), "snapshot") >= 180);
    world_kill(away);
    world_start(world, away); /* What it was sent is on its disk. */
    assert_true(world_value(world_ask(away, "state"), "count") >= 180);
    world_converge(world, leader);
}

static void test_a_wiped_disk_never_votes_and_can_come_back(void **state)
{
    struct world *world = *state;
    char command[128];
    world_open(world, 3);
    struct world_node *leader = world_leader(world), *wiped = other_than(world, leader, leader);
    struct world_node *third = other_than(world, leader, wiped);
    unsigned old_id = id_of(wiped);
    assert_answer(world_ask(leader, "submit 20 64"), "OK");
    world_kill(wiped);
    (void)snprintf(command, sizeof command, "rm -r '%s'", wiped->path);
    assert_int_equal(system(command), 0);
    world_start(world, wiped);
    assert_int_not_equal(id_of(wiped), old_id);
    assert_answer(world_ask(leader, "add %s %s", wiped->name, wiped->peer), "REFUSED");
    assert_answer(world_ask(leader, "remove %u", old_id), "OK");
    assert_answer(world_ask(leader, "add %s %s", wiped->name, wiped->peer), "OK");
    world_kill(third); /* Now its vote and its disk count. */
    leader = world_leader(world);
    assert_answer(world_ask(leader, "submit 20 64"), "OK");
    world_converge(world, leader);
    assert_int_equal(world_value(world_ask(wiped, "state"), "count"), 40);
}

static void test_a_survivor_recovers_alone(void **state)
{
    struct world *world = *state;
    world_open(world, 3);
    struct world_node *leader = world_leader(world), *survivor = other_than(world, leader, leader);
    assert_answer(world_ask(leader, "submit 20 64"), "OK");
    world_converge(world, leader);
    uint64_t term = world_value(world_ask(survivor, "state"), "term");
    for (unsigned i = 0; i < 3; i++) {
        world_kill(&world->nodes[i]);
    }
    survivor->recover = true;
    *strrchr(survivor->peer, '.') = '\0'; /* It has moved: the others reach it elsewhere. */
    (void)strcat(survivor->peer, ".77:7431");
    world_start(world, survivor);
    assert_ptr_equal(world_leader(world), survivor);
    assert_true(world_value(world_ask(survivor, "state"), "term") > term);
    assert_answer(world_ask(survivor, "submit 20 64"), "OK");
    assert_int_equal(world_value(world_ask(survivor, "state"), "count"), 40);
    world_start(world, &world->nodes[3]);
    assert_answer(world_ask(survivor, "add %s %s", world->nodes[3].name, world->nodes[3].peer), "OK");
}

static void test_a_disk_that_fails_ends_one_controller(void **state)
{
    struct world *world = *state;
    world_open(world, 3);
    struct world_node *leader = world_leader(world), *failing = other_than(world, leader, leader);
    world_kill(failing);
    failing->file_size_max = 1u << 20;
    world_start(world, failing);
    assert_answer(world_ask(leader, "submit 110 10000"), "OK");
    assert_int_equal(world_await_end(failing), WORLD_EXIT_FAILED);
    assert_answer(world_ask(leader, "submit 300 64"), "OK");
    failing->file_size_max = 0;
    world_start(world, failing);
    world_converge(world, leader);
}

static void copy_directory(const char *from, const char *to)
{
    char command[512];
    (void)snprintf(command, sizeof command, "rm -rf %s && cp -a %s %s", to, from, to);
    assert_int_equal(system(command), 0);
}

static void test_r15_a_disk_that_went_back_in_time_ends_its_controller(void **state)
{
    struct world *world = *state;
    char copy[128];
    world_open(world, 3);
    struct world_node *leader = world_leader(world), *reverted = other_than(world, leader, leader);
    struct world_node *third = other_than(world, leader, reverted);
    (void)snprintf(copy, sizeof copy, "%s.copy", reverted->path);
    assert_answer(world_ask(leader, "submit 20 64"), "OK");
    world_converge(world, leader);
    world_kill(reverted);
    copy_directory(reverted->path, copy);
    world_start(world, reverted);
    world_converge(world, leader);
    world_kill(third); /* So that its word counts. */
    assert_answer(world_ask(leader, "submit 20 64"), "OK");
    world_start(world, third);
    world_converge(world, leader);
    world_kill(reverted);
    copy_directory(copy, reverted->path);
    world_start(world, reverted);
    assert_int_equal(world_await_end(reverted), WORLD_EXIT_FAILED);
    const char *answer = world_try_start(world, reverted);
    assert_answer(answer, "DAMAGED");
    assert_non_null(strstr(answer, "it went back in time"));
    assert_answer(world_ask(leader, "submit 20 64"), "OK");
}

static void test_what_does_not_fit_is_refused_at_the_start(void **state)
{
    struct world *world = *state;
    char path[128];
    world_open(world, 1);
    struct world_node *node = &world->nodes[0];
    assert_answer(world_ask(world_leader(world), "submit 20 64"), "OK");
    (void)strcpy(world->nodes[1].path, node->path); /* In use. */
    assert_answer(world_try_start(world, &world->nodes[1]), "REFUSED");
    world_kill(node);
    node->bootstrap = true;
    assert_answer(world_try_start(world, node), "REFUSED");
    world_kill(node);
    node->bootstrap = false;
    node->certificate = "c2";
    assert_answer(world_try_start(world, node), "INVALID");
    world_kill(node);
    node->certificate = NULL;
    (void)snprintf(path, sizeof path, "%s/log", node->path);
    FILE *log = fopen(path, "r+");
    assert_non_null(log);
    assert_int_equal(fseek(log, 300, SEEK_SET), 0);
    assert_int_equal(fputc(0x55, log), 0x55);
    assert_int_equal(fclose(log), 0);
    const char *answer = world_try_start(world, node);
    assert_answer(answer, "DAMAGED");
    assert_non_null(strstr(answer, "pgregent controller remove c1"));
}

static void test_a_leader_without_space_hands_over(void **state)
{
    struct world *world = *state;
    world_open(world, 0);
    for (unsigned i = 0; i < 3; i++) {
        world->nodes[i].founders = 3;
        world->nodes[i].bootstrap = true;
        world->nodes[i].low_space_bytes = i == 2 ? 0 : UINT64_MAX;
        world_start(world, &world->nodes[i]);
    }
    /* Whoever wins the first election, it ends with the only one that has space. */
    while (world_leader(world) != &world->nodes[2]) {
    }
}

static void test_messages_reach_the_others(void **state)
{
    struct world *world = *state;
    world_open(world, 3);
    struct world_node *leader = world_leader(world), *other = other_than(world, leader, leader);
    unsigned id = id_of(other);
    while (strcmp(world_ask(leader, "send %u hello", id), "OK") != 0) {
    }
    while (world_value(world_ask(other, "state"), "messages") == 0) {
    }
    assert_answer(world_ask(leader, "send 99 hello"), "UNREACHABLE");
}

/* A peer with ideas of its own: connects with that pair of certificates and protocol, says that. */
struct stranger {
    const char *pki, *pair, *protocol;
    const char *hello;     /* In a frame of its own; NULL: none. */
    const char *after;     /* In the next one. */
    uint32_t claimed_size; /* Of the first frame, where it is not true. */
};

static int connect_to(const struct world_node *node)
{
    char host[32];
    (void)snprintf(host, sizeof host, "%s", node->peer);
    *strchr(host, ':') = '\0';
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7431)};
    struct timeval limit = {.tv_sec = WORLD_WAIT_MS / 1000};
    assert_int_equal(inet_pton(AF_INET, host, &address.sin_addr), 1);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit), 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    return fd;
}

static void write_frame(SSL *ssl, const char *text, uint32_t size)
{
    unsigned char frame[512] = {(unsigned char)size, (unsigned char)(size >> 8), (unsigned char)(size >> 16),
                                (unsigned char)(size >> 24)};
    size_t length = strlen(text);
    (void)memcpy(frame + 4, text, length);
    (void)SSL_write(ssl, frame, (int)length + 4);
}

/* Connect and say all that. */
static SSL *intrude(const struct world_node *node, const struct stranger *stranger)
{
    char path[256], protocol[32], bytes[512];
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    (void)snprintf(path, sizeof path, "%s/%s.crt", stranger->pki, stranger->pair);
    assert_int_equal(SSL_CTX_use_certificate_chain_file(context, path), 1);
    (void)snprintf(path, sizeof path, "%s/%s.key", stranger->pki, stranger->pair);
    assert_int_equal(SSL_CTX_use_PrivateKey_file(context, path, SSL_FILETYPE_PEM), 1);
    SSL *ssl = SSL_new(context);
    SSL_CTX_free(context); /* The connection has its own hold on it. */
    int length =
        snprintf(protocol, sizeof protocol, "%c%s", (int)strlen(stranger->protocol), stranger->protocol);
    (void)SSL_set_alpn_protos(ssl, (unsigned char *)protocol, (unsigned)length);
    (void)SSL_set_fd(ssl, connect_to(node));
    bool connected = SSL_connect(ssl) == 1;
    if (connected && stranger->hello != NULL) {
        uint32_t size = (uint32_t)strlen(stranger->hello);
        write_frame(ssl, stranger->hello, stranger->claimed_size != 0 ? stranger->claimed_size : size);
    }
    if (connected && stranger->after != NULL) {
        (void)SSL_read(ssl, bytes, sizeof bytes); /* The answer to hello. */
        write_frame(ssl, stranger->after, (uint32_t)strlen(stranger->after));
    }
    return ssl;
}

/* Whether it is thrown out, and not by a time limit of ours. */
static bool is_thrown_out(SSL *ssl)
{
    char bytes[512];
    int n;
    while ((n = SSL_is_init_finished(ssl) ? SSL_read(ssl, bytes, sizeof bytes) : 0) > 0) {
    }
    bool out = !SSL_is_init_finished(ssl) || SSL_get_error(ssl, n) != SSL_ERROR_WANT_READ;
    (void)close(SSL_get_fd(ssl));
    SSL_free(ssl);
    return out;
}

static void test_strangers_cost_one_connection_and_nothing_else(void **state)
{
    struct world *world = *state;
    struct error err;
    char ours[128], theirs[128];
    int silent[200];
    (void)signal(SIGPIPE, SIG_IGN);
    world_open(world, 3);
    struct world_node *leader = world_leader(world);
    uint64_t term = world_value(world_ask(leader, "state"), "term");
    (void)snprintf(ours, sizeof ours, "%s/pki", world->path);
    (void)snprintf(theirs, sizeof theirs, "%s/foreign", world->path);
    assert_int_equal(certificates_init(theirs, "c2=127.0.0.1", &err), ERR_OK);

    static const char raft[] = "pgregent-raft";
    static const char c5[] =
        "{\"version\":1,\"member\":{\"id\":77777,\"name\":\"c5\",\"peer\":\"127.0.0.1:1\"}}";
    const struct stranger strangers[] = {
        {theirs, "c2", raft, .hello = "{\"version\":1,\"member\":{\"id\":2,\"name\":\"c2\"}}"},
        {ours, "operator", raft, .hello = c5},
        {ours, "c5", raft, .hello = "{\"version\":1,\"member\":{\"id\":2,\"name\":\"c2\"}}"},
        {ours, "c5", raft, .hello = "{\"version\":1,\"member\":{\"id\":2,\"name\":\"c5\"}}"},
        {ours, "c5", raft, .hello = "{\"version\":2,\"member\":{\"id\":77777,\"name\":\"c5\"}}"},
        {ours, "c5", "http/1.1", .hello = c5},
        {ours, "c5", raft, .hello = "no JSON at all"},
        {ours, "c5", raft, .hello = c5, .claimed_size = 1u << 30},
        {ours, "c5", raft, .hello = c5, .after = "no message of an engine"},
        {ours, "c5", raft, .hello = NULL}, /* Says nothing. */
    };
    for (size_t i = 0; i < sizeof strangers / sizeof *strangers; i++) {
        if (!is_thrown_out(intrude(&world->nodes[0], &strangers[i]))) {
            fail_msg("stranger %zu was let in", i);
        }
    }
    for (size_t i = 0; i < sizeof silent / sizeof *silent; i++) {
        silent[i] = connect_to(leader);
        if (i % 2 == 0) {
            assert_int_equal(write(silent[i], "GET / HTTP/1.1\r\n\r\n", 18), 18);
        }
    }
    assert_answer(world_ask(leader, "submit 200 64"), "OK");
    world_converge(world, leader);
    assert_ptr_equal(world_leader(world), leader);
    assert_int_equal(world_value(world_ask(leader, "state"), "term"), term);
    for (size_t i = 0; i < sizeof silent / sizeof *silent; i++) {
        (void)close(silent[i]);
    }
}

/* Connects as a controller, and then makes a new CA, which the nodes have yet to load. */
static SSL *connect_before_renewal(const struct world *world, const struct world_node *node, const char *protocol)
{
    struct error err;
    char ours[128], former[128], answer[512];
    (void)snprintf(ours, sizeof ours, "%s/pki", world->path);
    (void)snprintf(former, sizeof former, "%s/former", world->path);
    assert_int_equal(rename(ours, former), 0);
    SSL *ssl = intrude(
        node, &(struct stranger){former, "c5", protocol,
                                 .hello = "{\"version\":1,\"group_index\":1,\"member\":"
                                          "{\"id\":77777,\"name\":\"c5\",\"peer\":\"127.0.0.1:1\"}}"});
    assert_true(SSL_read(ssl, answer, sizeof answer) > 0);
    assert_int_equal(certificates_make_ca(ours, WORLD_GROUP, &err), ERR_OK);
    assert_int_equal(certificates_init(ours, "c1=127.0.0.1,c2=127.0.0.1,c3=127.0.0.1", &err), ERR_OK);
    return ssl;
}

/* After a theft there is a new CA; until then the thief was one of us. */
static void test_new_certificates_count_for_open_connections_too(void **state)
{
    struct world *world = *state;
    world_open(world, 3);
    struct world_node *leader = world_leader(world);
    uint64_t term = world_value(world_ask(leader, "state"), "term");
    SSL *thief = connect_before_renewal(world, leader, "pgregent-raft");
    for (unsigned i = 0; i < 3; i++) {
        assert_answer(world_ask(&world->nodes[i], "reload"), "OK");
    }
    assert_true(is_thrown_out(thief));
    assert_answer(world_ask(leader, "submit 200 64"), "OK");
    world_converge(world, leader);
    assert_int_equal(world_value(world_ask(leader, "state"), "term"), term);
}

static void test_a_connection_that_is_replaced_delivers_what_was_under_way(void **state)
{
    struct world *world = *state;
    char bytes[512];
    world_open(world, 3);
    struct world_node *leader = world_leader(world);
    SSL *ssl = connect_before_renewal(world, leader, "pgregent-rpc");
    struct pollfd end = {.fd = SSL_get_fd(ssl)};
    assert_answer(world_ask(leader, "reload"), "OK");
    assert_int_equal(recv(end.fd, bytes, sizeof bytes, 0), 0);

    /* A peer that ignores the end is reset soon. */
    const uint64_t until_us = world_now_us() + WORLD_WAIT_MS * UINT64_C(1000);
    do {
        assert_true(world_now_us() < until_us);
        write_frame(ssl, "late", 4);
    } while (poll(&end, 1, 100) == 0);
    assert_true(world_value(world_ask(leader, "state"), "messages") > 0);
    (void)close(end.fd);
    SSL_free(ssl);
}

static int set_up(void **state)
{
    static struct world world;
    *state = &world;
    return 0;
}

static int tear_down(void **state)
{
    world_close(*state);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_killed_leader_is_replaced_and_catches_up),
        TEST(test_everything_survives_the_death_of_all),
        TEST(test_a_leader_that_stops_hands_over_and_leaves_nothing_behind),
        TEST(test_who_is_alone_keeps_leading),
        TEST(test_the_longest_sync_is_told_to_everybody_who_asks),
        TEST(test_members_are_added_and_removed_online),
        TEST(test_who_was_away_for_long_gets_a_snapshot),
        TEST(test_a_wiped_disk_never_votes_and_can_come_back),
        TEST(test_a_survivor_recovers_alone),
        TEST(test_a_disk_that_fails_ends_one_controller),
        TEST(test_r15_a_disk_that_went_back_in_time_ends_its_controller),
        TEST(test_what_does_not_fit_is_refused_at_the_start),
        TEST(test_a_leader_without_space_hands_over),
        TEST(test_messages_reach_the_others),
        TEST(test_strangers_cost_one_connection_and_nothing_else),
        TEST(test_new_certificates_count_for_open_connections_too),
        TEST(test_a_connection_that_is_replaced_delivers_what_was_under_way),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
