/* Against a real server, and against peers that are no server at all. */
#include "base/pg_session.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>

#include "base/pg_knock.h"
#include "tests/unit/network.h"
#include "tests/unit/pg_server.h"

static struct pg_server server;
static uv_loop_t *loop; /* One for each test: what a failed one left must not hold up the next. */

static struct pg_target target(void)
{
    return (struct pg_target){.host = "127.0.0.1",
                              .port = server.port,
                              .user = "postgres",
                              .dbname = "postgres",
                              .sslmode = "prefer"};
}

/* What the callbacks of one session saw. */
struct seen {
    struct pg_session *session;
    unsigned opened, answered, ended;
    struct error open_error, end_error; /* code 0: none */
};

struct question {
    struct pg_query query;
    struct seen *seen;
    unsigned order; /* Of its answer; 0: none yet. */
    struct error err;
    char value[256]; /* First column, first row. */
    char warning[256];
};

static void on_open(struct pg_session *session, void *data, const struct error *err)
{
    struct seen *seen = data;
    assert_ptr_equal(session, seen->session);
    seen->opened++;
    seen->open_error = err != NULL ? *err : (struct error){.code = 0};
}

static void on_end(struct pg_session *session, void *data, const struct error *err)
{
    struct seen *seen = data;
    assert_ptr_equal(session, seen->session);
    seen->ended++;
    seen->end_error = *err;
}

static void on_answer(struct pg_query *query, const struct error *err)
{
    struct question *question = query->data;
    question->order = ++question->seen->answered;
    question->err = err != NULL ? *err : (struct error){.code = 0};
    if (PQntuples(query->result) > 0) {
        (void)snprintf(question->value, sizeof question->value, "%s", PQgetvalue(query->result, 0, 0));
    }
    (void)snprintf(question->warning, sizeof question->warning, "%s", query->warning);
}

/* The test program's time limit ends a wait that is never over. */
static void run_until(const unsigned *counter, unsigned value)
{
    while (*counter < value) {
        assert_true(uv_run(loop, UV_RUN_ONCE) || *counter >= value);
    }
}

static void open_session(struct seen *seen, const struct pg_target *where, uint64_t deadline_ms)
{
    *seen = (struct seen){.opened = 0};
    assert_int_equal(pg_session_open(loop, where, deadline_ms, on_open, seen, &seen->session), 0);
    pg_session_on_end(seen->session, on_end, seen);
    assert_int_equal(seen->opened, 0);
    run_until(&seen->opened, 1);
}

static void ask(struct seen *seen, struct question *question, const char *sql, uint64_t deadline_ms)
{
    *question = (struct question){.seen = seen, .query.data = question};
    assert_int_equal(pg_session_query(seen->session, &question->query, sql, deadline_ms, on_answer), 0);
    assert_int_equal(question->order, 0);
}

/* Nothing may be left on the loop. */
static void close_session(struct seen *seen)
{
    pg_session_close(seen->session);
    assert_int_equal(uv_run(loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(seen->opened, 1);
}

static void test_statements_are_answered_in_order(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    struct question questions[4];
    open_session(&seen, &where, 0);
    assert_int_equal(seen.open_error.code, 0);
    ask(&seen, &questions[0], "SELECT 1; SELECT pg_backend_pid()", 0);
    ask(&seen, &questions[1], "SELECT 1/0; SELECT 2", 0);
    ask(&seen, &questions[2], "DO $$ BEGIN RAISE NOTICE 'a'; RAISE WARNING 'b'; END $$", 0);
    ask(&seen, &questions[3], "SELECT repeat('x', 1000000)", 0);
    run_until(&seen.answered, 4);
    for (unsigned i = 0; i < 4; i++) {
        assert_int_equal(questions[i].order, i + 1);
    }
    assert_int_equal(questions[0].err.code, 0);
    assert_int_equal(atoi(questions[0].value), pg_session_backend_pid(seen.session));
    assert_int_equal(questions[1].err.code, ERR_REJECTED);
    assert_string_equal(questions[1].err.sqlstate, "22012");
    assert_string_equal(questions[1].err.message, "division by zero");
    assert_int_equal(questions[2].err.code, 0);
    assert_string_equal(questions[2].warning, "01000: b");
    assert_int_equal(strlen(questions[3].value), sizeof questions[3].value - 1);
    close_session(&seen);
    assert_int_equal(seen.ended, 0);
}

static void test_other_results_are_kept_up_to_an_error(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    struct question questions[2];
    PGresult *others[3] = {NULL}, *none = NULL;
    open_session(&seen, &where, 0);
    ask(&seen, &questions[0], "SELECT 1; SELECT 2; SELECT 1/0; SELECT 4", 0);
    pg_query_keep_others(&questions[0].query, others, 3);
    ask(&seen, &questions[1], "SELECT 1/0; SELECT 2", 0);
    pg_query_keep_others(&questions[1].query, &none, 1);
    run_until(&seen.answered, 2);
    assert_int_equal(questions[0].err.code, 0);
    assert_string_equal(questions[0].value, "1");
    assert_string_equal(PQgetvalue(others[0], 0, 0), "2");
    assert_null(others[1]);
    assert_null(others[2]);
    assert_string_equal(questions[1].err.sqlstate, "22012");
    assert_null(none);
    PQclear(others[0]);
    close_session(&seen);
}

static void on_knocked(void *data, const struct error *err)
{
    struct seen *knock = data;
    knock->opened++;
    knock->open_error = err != NULL ? *err : (struct error){.code = 0};
}

static int knock_beside(const struct seen *seen, uint64_t deadline_ms)
{
    struct seen knock = {.opened = 0};
    assert_int_equal(pg_knock(loop, seen->session, deadline_ms, on_knocked, &knock), 0);
    run_until(&knock.opened, 1);
    return knock.open_error.code;
}

static void test_a_knock_is_answered_after_the_reload(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    struct question questions[3];
    open_session(&seen, &where, 0);
    assert_int_equal(kill(server.postmaster, SIGSTOP), 0);
    ask(&seen, &questions[0], "ALTER SYSTEM SET wal_sender_timeout = '77s'", 0);
    ask(&seen, &questions[1], "SELECT pg_reload_conf()", 0);
    run_until(&seen.answered, 2);
    const int while_stopped = knock_beside(&seen, 100);
    assert_int_equal(kill(server.postmaster, SIGCONT), 0);
    assert_int_equal(while_stopped, ERR_TIMEOUT);

    assert_int_equal(knock_beside(&seen, 60000), ERR_OK);
    ask(&seen, &questions[2], "SHOW wal_sender_timeout", 0);
    run_until(&seen.answered, 3);
    assert_string_equal(questions[2].value, "77s");
    close_session(&seen);
}

static void test_replication_session_takes_sql(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    struct question identify, select;
    where.replication = true;
    open_session(&seen, &where, 0);
    ask(&seen, &identify, "IDENTIFY_SYSTEM", 0);
    ask(&seen, &select, "SELECT system_identifier FROM pg_control_system()", 0);
    run_until(&seen.answered, 2);
    assert_int_equal(select.err.code, 0);
    assert_string_equal(identify.value, select.value);
    close_session(&seen);
}

static void test_copy_ends_the_session(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    struct question copy;
    open_session(&seen, &where, 0);
    ask(&seen, &copy, "COPY (SELECT 1) TO STDOUT", 0);
    run_until(&seen.ended, 1);
    assert_int_equal(copy.err.code, ERR_INVALID);
    close_session(&seen);
}

static void test_failed_logins_say_why(void **state)
{
    (void)state;
    static const struct {
        const char *host, *user, *dbname;
        int code;
        const char *sqlstate, *text;
    } cases[] = {
        {"127.0.0.1", "nobody", "postgres", ERR_REJECTED, "28000", "role \"nobody\" does not exist"},
        {"127.0.0.1", "postgres", "none", ERR_REJECTED, "3D000", "database \"none\" does not exist"},
        {"127.0.0.2", "postgres", "postgres", ERR_NOT_LISTENING, "", "connection refused"},
        {"/nowhere", "postgres", "postgres", ERR_UNREACHABLE, "", "No such file or directory"},
        {"no.such.name.invalid", "postgres", "postgres", ERR_UNREACHABLE, "",
         "looking up no.such.name.invalid"},
        {"no such name", "postgres", "postgres", ERR_UNREACHABLE, "", "no such name"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct seen seen;
        struct pg_target where = target();
        where.host = cases[i].host;
        where.user = cases[i].user;
        where.dbname = cases[i].dbname;
        open_session(&seen, &where, 0);
        assert_int_equal(seen.open_error.code, cases[i].code);
        assert_string_equal(seen.open_error.sqlstate, cases[i].sqlstate);
        assert_non_null(strstr(seen.open_error.message, cases[i].text));
        struct pg_query query;
        assert_int_equal(pg_session_query(seen.session, &query, "SELECT 1", 0, on_answer), ERR_CLOSED);
        close_session(&seen);
        assert_int_equal(seen.ended, 0);
    }
}

static void test_every_address_of_a_name_is_tried(void **state)
{
    (void)state;
    static const char *const addresses[] = {"127.0.0.2", "127.0.0.3",
                                            "127.0.0.1"}; /* Refused, silent, good. */
    int black_hole[2];
    struct seen seen = {.opened = 0};
    struct pg_target where = target();
    where.host = "db.test";
    network_open_black_hole(addresses[1], (int)server.port, black_hole);
    assert_int_equal(pg_session_open(loop, &where, 0, on_open, &seen, &seen.session), 0);
    network_await_question(loop);
    network_answer(0, addresses, 3);
    run_until(&seen.opened, 1);
    assert_int_equal(seen.open_error.code, 0);
    close_session(&seen);
    network_close_black_hole(black_hole);
}

/* After the test before it. */
static void test_last_good_address_serves_while_the_name_server_is_down(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    where.host = "db.test";
    open_session(&seen, &where, 0); /* Nobody answers the look-up. */
    assert_int_equal(seen.open_error.code, 0);
    close_session(&seen);
    network_answer(UV_EAI_AGAIN, NULL, 0); /* Too late; nobody waits for it. */

    seen = (struct seen){.opened = 0};
    assert_int_equal(pg_session_open(loop, &where, 0, on_open, &seen, &seen.session), 0);
    network_await_question(loop);
    network_answer(UV_EAI_AGAIN, NULL, 0);
    run_until(&seen.opened, 1);
    assert_int_equal(seen.open_error.code, 0);
    close_session(&seen);
}

static void test_end_of_an_idle_session_is_noticed(void **state)
{
    (void)state;
    struct seen victim, killer;
    struct pg_target where = target();
    struct question question;
    char sql[64];
    open_session(&victim, &where, 0);
    open_session(&killer, &where, 0);
    (void)snprintf(sql, sizeof sql, "SELECT pg_terminate_backend(%d)",
                   pg_session_backend_pid(victim.session));
    ask(&killer, &question, sql, 0);
    run_until(&victim.ended, 1);
    assert_int_equal(victim.end_error.code, ERR_CLOSED);
    assert_string_equal(victim.end_error.sqlstate, "57P01");
    pg_session_close(victim.session);
    run_until(&killer.answered, 1);
    close_session(&killer);
}

static void test_deadline_ends_the_session(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    struct question slow, behind;
    open_session(&seen, &where, 0);
    ask(&seen, &slow, "SELECT pg_sleep(60)", 50);
    ask(&seen, &behind, "SELECT 1", 0);
    run_until(&seen.ended, 1);
    assert_int_equal(slow.err.code, ERR_TIMEOUT);
    assert_int_equal(behind.err.code, ERR_CANCELED);
    assert_int_equal(seen.end_error.code, ERR_TIMEOUT);
    close_session(&seen);
}

static void test_close_calls_back_what_is_pending(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    struct question questions[2];
    open_session(&seen, &where, 0);
    ask(&seen, &questions[0], "SELECT pg_sleep(60)", 0);
    ask(&seen, &questions[1], "SELECT 1", 0);
    close_session(&seen);
    assert_int_equal(questions[0].err.code, ERR_CANCELED);
    assert_int_equal(questions[1].err.code, ERR_CANCELED);
    assert_int_equal(seen.ended, 0);

    seen = (struct seen){.opened = 0};
    assert_int_equal(pg_session_open(loop, &where, 0, on_open, &seen, &seen.session), 0);
    close_session(&seen);
    assert_int_equal(seen.open_error.code, ERR_CANCELED);
}

static void close_in_callback(struct pg_query *query, const struct error *err)
{
    on_answer(query, err);
    struct question *question = query->data;
    pg_session_close(question->seen->session);
}

static void test_a_callback_may_close_the_session(void **state)
{
    (void)state;
    static const char *const statements[] = {"SELECT 1", "SELECT pg_terminate_backend(pg_backend_pid())"};
    for (size_t i = 0; i < 2; i++) {
        struct seen seen;
        struct pg_target where = target();
        struct question first = {.seen = &seen, .query.data = &first}, second;
        open_session(&seen, &where, 0);
        assert_int_equal(pg_session_query(seen.session, &first.query, statements[i], 0, close_in_callback),
                         0);
        ask(&seen, &second, "SELECT 1", 0);
        assert_int_equal(uv_run(loop, UV_RUN_DEFAULT), 0);
        assert_int_equal(second.err.code, ERR_CANCELED);
        assert_int_equal(seen.ended, 0);
    }
}

static void test_password_comes_from_the_passfile_only(void **state)
{
    (void)state;
    char path[96];
    struct seen seen;
    struct pg_target where = target();
    pg_server_run(
        &server, "psql -c \"SET password_encryption = md5\" "
                 "-c \"CREATE ROLE guarded LOGIN PASSWORD \\$\\$secret\\$\\$\"; cp data/pg_hba.conf hba; "
                 "echo host all guarded 127.0.0.1/32 scram-sha-256 | cat - hba >data/pg_hba.conf;"
                 "psql -c \"ALTER ROLE guarded PASSWORD \\$\\$secret\\$\\$\" -c \"SELECT pg_reload_conf()\"");
    where.user = "guarded";
    assert_int_equal(setenv("PGPASSWORD", "secret", 1), 0);
    (void)snprintf(path, sizeof path, "%s/pass", server.directory);
    where.passfile = path;
    open_session(&seen, &where, 0);
    assert_int_equal(seen.open_error.code, ERR_REJECTED);
    close_session(&seen);

    FILE *file = fopen(path, "w");
    (void)fprintf(file, "127.0.0.1:%u:*:guarded:secret\n", server.port);
    (void)fclose(file);
    (void)chmod(path, 0600);
    open_session(&seen, &where, 0);
    assert_int_equal(seen.open_error.code, 0);
    close_session(&seen);
    (void)unsetenv("PGPASSWORD");

    where.dsn = "host=127.0.0.1 password=secret";
    assert_int_equal(pg_session_open(loop, &where, 0, on_open, &seen, &seen.session), ERR_INVALID);
}

static void test_prefer_means_tls_where_it_is_offered(void **state)
{
    (void)state;
    struct seen seen;
    struct pg_target where = target();
    struct question question;
    const char *is_encrypted = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    open_session(&seen, &where, 0);
    ask(&seen, &question, is_encrypted, 0);
    run_until(&seen.answered, 1);
    assert_string_equal(question.value, "f");
    close_session(&seen);

    pg_server_run(&server, "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test "
                           "-keyout data/server.key -out data/server.crt; chmod 600 data/server.key; "
                           "cp data/pg_hba.conf hba; "
                           "echo hostssl all plain 127.0.0.1/32 reject | cat - hba >data/pg_hba.conf; "
                           "psql -c \"CREATE ROLE plain LOGIN\" -c \"ALTER SYSTEM SET ssl = on\" "
                           "-c \"SELECT pg_reload_conf()\"");
    open_session(&seen, &where, 0);
    ask(&seen, &question, is_encrypted, 0);
    run_until(&seen.answered, 1);
    assert_string_equal(question.value, "t");
    close_session(&seen);

    /* This role may log in without TLS only. libpq alone would do so. */
    where.user = "plain";
    open_session(&seen, &where, 0);
    assert_int_equal(seen.open_error.code, ERR_REJECTED);
    assert_string_equal(seen.open_error.sqlstate, "28000");
    close_session(&seen);
    pg_server_run(&server, "psql -c \"ALTER SYSTEM RESET ssl\" -c \"SELECT pg_reload_conf()\"");
}

/* --- A peer that answers everybody alike: the first byte to an SSLRequest, @login bytes to what comes then
 * (0: all), the rest to the first statement. */

struct peer {
    uv_tcp_t listener;
    const char *words;
    size_t size, login;
    bool hangs_up;
    uint32_t port;
};

struct guest {
    uv_tcp_t stream;
    uv_write_t write;
    const struct peer *peer;
    size_t said;
};

static void on_guest_closed(uv_handle_t *handle)
{
    free(handle);
}

static void give_room(uv_handle_t *handle, size_t size, uv_buf_t *ret_buffer)
{
    (void)size;
    static char room[4096];
    (void)handle;
    *ret_buffer = uv_buf_init(room, sizeof room);
}

static void on_guest_wrote(uv_write_t *write, int status)
{
    (void)status;
    struct guest *guest = write->data;
    if (guest->peer->hangs_up && guest->said == guest->peer->size &&
        !uv_is_closing((uv_handle_t *)&guest->stream)) {
        uv_close((uv_handle_t *)&guest->stream, on_guest_closed);
    }
}

static void on_guest_spoke(uv_stream_t *stream, ssize_t n, const uv_buf_t *buffer)
{
    (void)buffer;
    struct guest *guest = (struct guest *)stream;
    if (uv_is_closing((uv_handle_t *)stream)) {
        return;
    }
    if (n < 0) {
        uv_close((uv_handle_t *)stream, on_guest_closed);
    } else {
        const struct peer *peer = guest->peer;
        size_t left = peer->size - guest->said;
        size_t size = guest->said == 0 && left > 0          ? 1
                      : guest->said == 1 && peer->login > 0 ? peer->login
                                                            : left;
        uv_buf_t words = uv_buf_init((char *)(uintptr_t)guest->peer->words + guest->said, (unsigned)size);
        guest->said += size;
        guest->write.data = guest;
        assert_int_equal(uv_write(&guest->write, stream, &words, 1, on_guest_wrote), 0);
    }
}

static void on_guest(uv_stream_t *listener, int status)
{
    assert_int_equal(status, 0);
    struct guest *guest = calloc(1, sizeof *guest);
    assert_non_null(guest);
    guest->peer = listener->data;
    assert_int_equal(uv_tcp_init(loop, &guest->stream), 0);
    assert_int_equal(uv_accept(listener, (uv_stream_t *)&guest->stream), 0);
    assert_int_equal(uv_read_start((uv_stream_t *)&guest->stream, give_room, on_guest_spoke), 0);
}

static void listen_as(struct peer *peer)
{
    struct sockaddr_in address;
    struct sockaddr_storage bound;
    int size = sizeof bound;
    assert_int_equal(uv_ip4_addr("127.0.0.1", 0, &address), 0);
    assert_int_equal(uv_tcp_init(loop, &peer->listener), 0);
    assert_int_equal(uv_tcp_bind(&peer->listener, (const struct sockaddr *)&address, 0), 0);
    assert_int_equal(uv_listen((uv_stream_t *)&peer->listener, 8, on_guest), 0);
    assert_int_equal(uv_tcp_getsockname(&peer->listener, (struct sockaddr *)&bound, &size), 0);
    peer->listener.data = peer;
    peer->port = ntohs(((struct sockaddr_in *)&bound)->sin_port);
}

#define MESSAGE(type, length, body) type "\0\0\0" length body
#define WELCOME                     "N" MESSAGE("R", "\x08", "\0\0\0\0") MESSAGE("Z", "\x05", "I")
#define WORDS(text)                 text, sizeof(text) - 1

static void test_hostile_peers_cost_one_connection(void **state)
{
    (void)state;
    static const struct {
        const char *words;
        size_t size;
        bool hangs_up;
        int code;
        const char *sqlstate;
        bool heard;
    } cases[] = {
        {WORDS(""), false, ERR_TIMEOUT, "", false}, /* A stopped postmaster. */
        {WORDS(""), true, ERR_CLOSED, "", false},
        {WORDS("N"), false, ERR_TIMEOUT, "", true}, /* A locked catalog. */
        {WORDS("N"), true, ERR_CLOSED, "", true},
        {WORDS("HTTP/1.1 400 Bad Request\r\n\r\n"), true, ERR_REJECTED, "", true},
        {WORDS("N\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"), false, ERR_REJECTED, "", true},
        {WORDS("NE\x7f\xff\xff\xffSFATAL"), false, ERR_TIMEOUT, "", true}, /* Two gigabytes of error. */
        {WORDS("NR\0\0\0\x08\0\0\0\0E\0\0\0\x20SFATAL"), false, ERR_TIMEOUT, "", true}, /* Half an error. */
        {WORDS("N" MESSAGE("E", "\x27", "SFATAL\0VFATAL\0C57P03\0Mstarting up\0\0")), true, ERR_REJECTED,
         "57P03", true},
        {WORDS("N" MESSAGE("E", "\x25", "SFATALE\0VFATAL\0C53300\0Mzu viele\0\0")), true, ERR_REJECTED,
         "53300", true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct peer peer = {.words = cases[i].words, .size = cases[i].size, .hangs_up = cases[i].hangs_up};
        struct seen seen;
        struct pg_target where = target();
        listen_as(&peer);
        where.port = peer.port;
        open_session(&seen, &where, 200);
        print_message("# case %zu: %s %s\n", i, error_name(seen.open_error.code), seen.open_error.message);
        assert_int_equal(seen.open_error.code, cases[i].code);
        assert_string_equal(seen.open_error.sqlstate, cases[i].sqlstate);
        assert_int_equal(pg_session_heard(seen.session), cases[i].heard);
        uv_close((uv_handle_t *)&peer.listener, NULL);
        close_session(&seen);
    }
}

static void test_a_session_that_breaks_is_closed(void **state)
{
    (void)state;
    static const struct {
        const char *words;
        size_t size;
        bool hangs_up;
    } cases[] = {
        {WORDS(WELCOME), true},
        {WORDS(WELCOME "T\0"), true}, /* Half an answer. */
        {WORDS(WELCOME "garbage that is no message of any protocol"), false},
        {WORDS(WELCOME "\0\0\0\0\0"), false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct peer peer = {.words = cases[i].words,
                            .size = cases[i].size,
                            .login = sizeof WELCOME - 2,
                            .hangs_up = cases[i].hangs_up};
        struct seen seen;
        struct pg_target where = target();
        struct question question;
        listen_as(&peer);
        where.port = peer.port;
        open_session(&seen, &where, 0);
        assert_int_equal(seen.open_error.code, 0);
        ask(&seen, &question, "SELECT 1", 0);
        run_until(&seen.ended, 1);
        print_message("# case %zu: %s\n", i, seen.end_error.message);
        assert_int_equal(seen.end_error.code, ERR_CLOSED);
        assert_true(question.err.code == ERR_CLOSED || question.err.code == ERR_CANCELED);
        uv_close((uv_handle_t *)&peer.listener, NULL);
        close_session(&seen);
    }
}

static void test_literals(void **state)
{
    (void)state;
    char text[16];
    assert_true(pg_literal_format("it's", text, sizeof text));
    assert_string_equal(text, "'it''s'");
    assert_true(pg_literal_format("a\\'", text, sizeof text));
    assert_string_equal(text, "E'a\\\\'''");
    assert_false(pg_literal_format("much too long for it", text, sizeof text));
}

static int open_loop(void **state)
{
    (void)state;
    loop = malloc(sizeof *loop);
    return loop != NULL ? uv_loop_init(loop) : -1;
}

static int close_loop(void **state)
{
    (void)state;
    int status = uv_loop_close(loop); /* Busy when anything is left. */
    free(loop);
    return status;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_loop, close_loop)
    const struct CMUnitTest tests[] = {
        TEST(test_statements_are_answered_in_order),
        TEST(test_other_results_are_kept_up_to_an_error),
        TEST(test_a_knock_is_answered_after_the_reload),
        TEST(test_replication_session_takes_sql),
        TEST(test_copy_ends_the_session),
        TEST(test_failed_logins_say_why),
        TEST(test_every_address_of_a_name_is_tried),
        TEST(test_last_good_address_serves_while_the_name_server_is_down),
        TEST(test_end_of_an_idle_session_is_noticed),
        TEST(test_deadline_ends_the_session),
        TEST(test_close_calls_back_what_is_pending),
        TEST(test_a_callback_may_close_the_session),
        TEST(test_password_comes_from_the_passfile_only),
        TEST(test_prefer_means_tls_where_it_is_offered),
        TEST(test_hostile_peers_cost_one_connection),
        TEST(test_a_session_that_breaks_is_closed),
        TEST(test_literals),
    };
    if (!pg_server_start(&server, "")) {
        return 77;
    }
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    pg_server_stop(&server);
    return failed;
}
