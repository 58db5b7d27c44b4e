/* The program itself, against the API of a made-up controller: what it prints, and the exit codes that
 * scripts rely on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>

#include "api_world.h"

enum { EXIT_DONE, EXIT_FAILED, EXIT_USAGE, EXIT_REFUSED, EXIT_UNKNOWN };

struct stream {
    uv_pipe_t pipe;
    char text[32768];
    size_t length;
};

struct run {
    uv_process_t process;
    uv_pipe_t in;
    struct stream out, err;
    unsigned n_open; /* Streams and the process. */
    int64_t exit_code;
    bool is_done;
};

static struct run run; /* The last one. */

static void close_one(void)
{
    run.is_done = --run.n_open == 0;
}

static void on_exit_of(uv_process_t *process, int64_t exit_code, int signal)
{
    run.exit_code = signal == 0 ? exit_code : -signal;
    uv_close((uv_handle_t *)process, NULL);
    close_one();
}

static void on_room(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    struct stream *stream = handle->data;
    (void)suggested;
    *ret_buffer =
        uv_buf_init(stream->text + stream->length, (unsigned)(sizeof stream->text - stream->length - 1));
}

static void on_output(uv_stream_t *handle, ssize_t n, const uv_buf_t *buffer)
{
    struct stream *stream = handle->data;
    (void)buffer;
    if (n < 0) {
        uv_close((uv_handle_t *)handle, NULL);
        close_one();
    } else {
        stream->length += (size_t)n;
        stream->text[stream->length] = '\0';
    }
}

static void on_written(uv_write_t *request, int status)
{
    (void)status;
    uv_close((uv_handle_t *)request->handle, NULL);
}

static void open_stream(struct world *world, struct stream *stream)
{
    assert_int_equal(uv_pipe_init(&world->loop, &stream->pipe, 0), 0);
    stream->pipe.data = stream;
}

/* Runs `pgregent` with @arguments, as the holder of a certificate, and checks its exit code. */
static void pgregent_as(struct world *world, const char *who, const char *input, int exit_code,
                        const char *arguments)
{
    static char text[1024], program[] = PGREGENT_PROGRAM;
    static char endpoints[80], ca[80], cert[80], key[80], home[80];
    char *argv[24] = {program};
    char *environment[] = {endpoints, ca, cert, key, home, NULL};
    uv_write_t write;
    uv_buf_t buffer = uv_buf_init((char *)(uintptr_t)input, (unsigned)strlen(input));
    (void)snprintf(text, sizeof text, "%s", arguments);
    unsigned n = 1;
    for (char *word = strtok(text, " "); word != NULL; word = strtok(NULL, " ")) {
        argv[n++] = word;
    }
    (void)snprintf(endpoints, sizeof endpoints, "PGREGENT_ENDPOINTS=127.0.0.1:1,%s", world->address);
    (void)snprintf(ca, sizeof ca, "PGREGENT_CA=%s/ca.crt", world->directory);
    (void)snprintf(cert, sizeof cert, "PGREGENT_CERT=%s/%s.crt", world->directory, who);
    (void)snprintf(key, sizeof key, "PGREGENT_KEY=%s/%s.key", world->directory, who);
    (void)snprintf(home, sizeof home, "HOME=%s", world->directory);

    (void)memset(&run, 0, sizeof run);
    run.n_open = 3;
    assert_int_equal(uv_pipe_init(&world->loop, &run.in, 0), 0);
    open_stream(world, &run.out);
    open_stream(world, &run.err);
    uv_stdio_container_t stdio[] = {
        {.flags = UV_CREATE_PIPE | UV_READABLE_PIPE, .data.stream = (uv_stream_t *)&run.in},
        {.flags = UV_CREATE_PIPE | UV_WRITABLE_PIPE, .data.stream = (uv_stream_t *)&run.out.pipe},
        {.flags = UV_CREATE_PIPE | UV_WRITABLE_PIPE, .data.stream = (uv_stream_t *)&run.err.pipe},
    };
    const uv_process_options_t options = {.file = PGREGENT_PROGRAM,
                                          .args = argv,
                                          .env = environment,
                                          .stdio = stdio,
                                          .stdio_count = 3,
                                          .exit_cb = on_exit_of};
    assert_int_equal(uv_spawn(&world->loop, &run.process, &options), 0);
    assert_int_equal(uv_read_start((uv_stream_t *)&run.out.pipe, on_room, on_output), 0);
    assert_int_equal(uv_read_start((uv_stream_t *)&run.err.pipe, on_room, on_output), 0);
    assert_int_equal(uv_write(&write, (uv_stream_t *)&run.in, &buffer, 1, on_written), 0);
    world_wait(world, &run.is_done);
    if (run.exit_code != exit_code) {
        fail_msg("pgregent %s: exit code %d, not %d\n%s%s", arguments, (int)run.exit_code, exit_code,
                 run.out.text, run.err.text);
    }
}

static void pgregent(struct world *world, int exit_code, const char *arguments)
{
    pgregent_as(world, "operator", "", exit_code, arguments);
}

static void expect_text(const char *stream, const char *expected)
{
    if (strstr(stream, expected) == NULL) {
        fail_msg("not printed: %s\n--- output:\n%s--- errors:\n%s", expected, run.out.text, run.err.text);
    }
}

static void expect_nothing_asked(const struct world *world)
{
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

/* --- Looking */

static void test_status_is_a_table_for_people_and_json_for_scripts(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_DONE, "status");
    expect_text(run.out.text, "main: steady, epoch 7, leader c1 (term 4)\n");
    expect_text(run.out.text,
                "NODE  ADDRESS        ROLE     TIMELINE  REPLAYED   LAG   SYNC  HEALTH  NOTE\n");
    expect_text(run.out.text, "pg3   10.0.1.3:5432  standby  3         0/4000000  16MB  yes   up      -\n");
    pgregent(world, EXIT_DONE, "status main --output json");
    expect_text(run.out.text, "  \"cluster\": \"main\",\n");
    pgregent(world, EXIT_DONE, "explain main");
    expect_text(run.out.text, "a forced failover would lose: 0 bytes known");
    pgregent(world, EXIT_DONE, "controller list");
    expect_text(run.out.text, "c1          1   leader");
    pgregent(world, EXIT_DONE, "history main");
    expect_text(run.out.text, "no failover or switchover on record\n");

    world->core.record.nodes[PG3].duty = DUTY_REJOIN;
    (void)strcpy(world->core.record.nodes[PG3].duty_why, "was the primary before");
    pgregent(world, EXIT_DONE, "status");
    expect_text(run.out.text, "rejoin: was the primary before\n");
}

static void test_history_tells_a_recovery_whole(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    record->n_history = 1;
    record->history[0] = (struct recovery){.id = 3,
                                           .step = STEP_CLOSED,
                                           .epoch = 7,
                                           .attempts = 1,
                                           .cause = "pg3 is down",
                                           .n_witnesses = 1,
                                           .witnesses = {{1, VERDICT_DOWN, "connection refused"}},
                                           .began_ms = 1000,
                                           .candidate_name = "pg1",
                                           .n_frozen = 1,
                                           .frozen = {{"pg2", 7, {3, 0x4000000}}},
                                           .step_time_ms = {[STEP_BEGUN] = 1000, [STEP_REVOKED] = 1120}};
    record->n_ledger = 1;
    record->ledger[0] = (struct hook_result){
        .name = "vip", .event = HOOK_SWITCH, .epoch = 7, .output = "a\nlast", .time_ms = 1100};
    record->n_notices = 1;
    record->notices[0] = (struct notice){.time_ms = 900, .text = "pg2 is drained by ann"};
    pgregent(world, EXIT_DONE, "history main");
    expect_text(run.out.text,
                "3   failover  7      -     pg1  closed  120ms  1970-01-01T00:00:01.000Z  pg3 is down\n");
    pgregent(world, EXIT_DONE, "history main 3");
    expect_text(run.out.text, "cause          pg3 is down\n");
    expect_text(run.out.text, "down    connection refused\n");
    expect_text(run.out.text, "revoked  120ms  1970-01-01T00:00:01.120Z\n");
    expect_text(run.out.text, "pg2     7      3         0/4000000\n");
    pgregent(world, EXIT_DONE, "hooks main");
    expect_text(run.out.text, "last\n");
    pgregent(world, EXIT_DONE, "hooks main run vip switch");
    assert_int_equal(world->request.event, HOOK_SWITCH);
    pgregent(world, EXIT_USAGE, "hooks main run vip");
    pgregent(world, EXIT_DONE, "events");
    expect_text(run.out.text, "00.900Z  main  pg2 is drained by ann\n"
                              "1970-01-01T00:00:01.000Z  main  failover 3 begun\n"
                              "1970-01-01T00:00:01.100Z  main  hook vip switch retrying, epoch 7\n"
                              "1970-01-01T00:00:01.120Z  main  failover 3 revoked\n");
}

/* --- Exit codes */

static void test_wrong_usage_is_told_before_anything_is_asked(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *arguments, *message;
    } cases[] = {
        {"", ""},
        {"stats", "there is no command \"stats\""},
        {"switchover", "usage: pgregent switchover CLUSTER"},
        {"switchover main pg2", "usage: pgregent switchover CLUSTER"},
        {"switchover main --reason x", "`switchover` has no option --reason"},
        {"switchover main --tow pg2", "--tow"},
        {"switchover Main", "\"Main\" is not a name"},
        {"pause main", "--reason TEXT is missing"},
        {"node break main pg1", "usage: pgregent node rejoin|reclone|fence|unfence|drain CLUSTER NODE"},
        {"apply -f /nowhere", "/nowhere: No such file or directory"},
        {"status --output xml", "output: expected text or json, not \"xml\""},
        {"status --timeout 5", "timeout: expected a duration such as 30s, not \"5\""},
        {"switchover main --deadline 5", "--deadline: expected a duration"},
        {"pause main --reason x --for 2hours", "--for: expected a duration"},
        {"controller add c4 --peer 10.0.0.14 --api 10.0.0.14:7432", "--peer: expected host:port"},
        {"status --endpoints 10.0.0.11",
         "endpoints: expected host:port or [address]:port, not \"10.0.0.11\""},
        {"controller add c4", "usage: pgregent controller add NAME --peer HOST:PORT --api HOST:PORT"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        pgregent(world, EXIT_USAGE, cases[i].arguments);
        expect_text(run.err.text, cases[i].message);
    }
    expect_nothing_asked(world);
    pgregent(world, EXIT_DONE, "help");
    pgregent(world, EXIT_DONE, "switchover --help");
    expect_text(run.out.text, "Usage: pgregent switchover CLUSTER\n");
}

static void test_a_refusal_exits_with_3(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_REFUSED, "explain other");
    expect_text(run.err.text,
                "pgregent: there is no cluster other\n");
    pgregent_as(world, "viewer", "", EXIT_REFUSED, "resume main");
    expect_nothing_asked(world);
    world->code = ERR_REFUSED;
    world->text = "it is the primary already";
    pgregent(world, EXIT_REFUSED, "switchover main --to pg1");
    expect_text(run.err.text, "pgregent: pg1: it is the primary already\n");
    pgregent(world, EXIT_REFUSED, "switchover main --to pg1 --output json");
    expect_text(run.out.text, "\"code\": \"REFUSED\"");
}

static void test_no_answer_from_a_leader_exits_with_4(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_UNKNOWN, "status --endpoints 127.0.0.1:1");
    expect_text(run.err.text, "pgregent: 127.0.0.1:1: ");
    world->code = ERR_UNKNOWN;
    world->text = "leadership changed hands";
    pgregent(world, EXIT_UNKNOWN, "resume main");
    world->raft.is_leader = false;
    world->raft.leader_id = 0;
    pgregent(world, EXIT_UNKNOWN, "resume main");
    expect_text(run.err.text, "there is no leader");
    pgregent(world, EXIT_UNKNOWN, "status");
    expect_text(run.out.text, "leader unknown");
    *world->core.cluster = '\0'; /* As after a first start. */
    pgregent(world, EXIT_UNKNOWN, "status");
    expect_text(run.err.text, "there is no leader, and this controller does not know of any cluster");
    pgregent(world, EXIT_UNKNOWN, "controller list");
    expect_text(run.out.text, "this controller is in no group: it waits to be added");
}

/* As from a proxy in front of a controller: nobody knows whether the request was carried out. */
static void test_success_that_is_not_json_exits_with_4(void **state)
{
    struct world *world = *state;
    world->raft.is_leader = false;
    world->raft.leader_id = 2;
    world->leader_status = 200;
    world->leader_body = "<html></html>";
    pgregent(world, EXIT_UNKNOWN, "resume main");
    expect_text(run.err.text, "its answer is not JSON");
}

/* --- Moves */

static uv_timer_t steps;

/* A recovery that takes its next step with each tick. The third one is settled, but a hook is never done; the
 * fourth is overtaken by another one then. */
static void on_step(uv_timer_t *timer)
{
    struct world *world = timer->data;
    struct recovery *recovery = &world->core.record.recovery;
    recovery->step++;
    recovery->step_time_ms[recovery->step] = recovery->step_time_ms[recovery->step - 1] + 10;
    if (recovery->step == STEP_COMMITTED && recovery->id == 3) {
        struct record *record = &world->core.record;
        record->ledger[record->n_ledger++] =
            (struct hook_result){.name = "vip@c2", .event = HOOK_SWITCH, .epoch = recovery->epoch};
        world->core.hooks[HOOK_SWITCH] = (struct task){
            .state = TASK_RUNNING, .key = recovery->epoch, .failures = 1, .text = "vip@c2: no route to host"};
        uv_close((uv_handle_t *)timer, NULL);
    } else if (recovery->step == STEP_CLOSED || (recovery->step == STEP_COMMITTED && recovery->id == 4)) {
        world->core.record.history[world->core.record.n_history++] = *recovery;
        if (recovery->id == 4) {
            *recovery = (struct recovery){.id = 5, .step = STEP_BEGUN};
        }
        uv_close((uv_handle_t *)timer, NULL);
    }
}

static void on_move(struct world *world)
{
    struct record *record = &world->core.record;
    uint64_t id = record->recovery.id + 1;
    record->recovery = (struct recovery){.id = id,
                                         .step = STEP_BEGUN,
                                         .attempts = 1,
                                         .rolled_back = id == 2,
                                         .began_ms = 1000,
                                         .step_time_ms[STEP_BEGUN] = 1000};
    (void)snprintf(record->recovery.candidate_name, NAME_SIZE, "%s", id == 2 ? "pg1" : "pg2");
    assert_int_equal(uv_timer_init(&world->loop, &steps), 0);
    steps.data = world;
    assert_int_equal(uv_timer_start(&steps, on_step, 100, 100), 0);
}

static void test_a_switchover_is_followed_to_its_end(void **state)
{
    struct world *world = *state;
    world->on_request = on_move;
    (void)strcpy(world->core.reason, "halting pg1"); /* Told only when it takes long. */
    pgregent(world, EXIT_DONE, "switchover main --to pg2 --deadline 20s");
    expect_text(run.out.text,
                "     0ms  begun\n    10ms  revoked\n    20ms  chosen\n    30ms  promoting\n"
                "    40ms  promoted\n    50ms  committed\n    60ms  closed\npg2 is the primary of main\n");
    assert_string_equal(world->request.node, "pg2");
    assert_int_equal(world->request.duration_ms, 20000);
    pgregent(world, EXIT_FAILED, "switchover main");
    expect_text(run.err.text, "rolled back: pg1 is the primary, as before");
    world->on_request = NULL;
    pgregent(world, EXIT_DONE, "switchover main --dry-run");
    assert_true(world->request.flag);
}

static void test_a_move_is_over_although_a_hook_never_succeeds(void **state)
{
    struct world *world = *state;
    world->on_request = on_move;
    world->core.record.recovery.id = 2;
    pgregent(world, EXIT_DONE, "switchover main");
    expect_text(run.out.text, "committed\npg2 is the primary of main\n");
    expect_text(run.err.text, "the hook vip@c2 has not succeeded yet for the event switch\n");
    expect_text(run.err.text, "pgregent keeps trying: vip@c2: no route to host\n");
    pgregent(world, EXIT_DONE, "switchover main");
    expect_text(run.out.text, "committed\npg2 was the primary of main until another failover");
}

static void test_data_loss_has_a_price_tag_and_a_question(void **state)
{
    struct world *world = *state;
    pgregent_as(world, "operator", "n\n", EXIT_REFUSED, "failover main --accept-data-loss");
    expect_text(run.err.text, "This may lose commits: 0 bytes known");
    expect_text(run.err.text, "nothing was changed");
    world->core.record.nodes[PG3].spec.promote = PROMOTE_NEVER;                 /* Taken as it is, then. */
    pgregent(world, EXIT_REFUSED, "failover main --to pg3 --accept-data-loss"); /* Nobody there to answer. */
    expect_text(run.err.text, "This may lose commits: 16777216 bytes known");
    expect_nothing_asked(world);
    pgregent(world, EXIT_DONE, "failover main --to pg3 --accept-data-loss --yes");
    assert_int_equal(world->request.kept_lsn, 0x4000000);
    world->on_request = on_move;
    world->core.record.committed_epoch = 7;
    pgregent_as(world, "operator", "y\n", EXIT_DONE, "failover main --accept-data-loss");
    assert_int_equal(world->request.committed_epoch, 7);
    assert_int_equal(world->request.kind, REQUEST_FAILOVER);
    assert_true(world->request.flag);
    assert_int_equal(world->request.kept_lsn, 0x5000000);
}

static void test_a_primary_that_answers_is_not_replaced_unasked(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_REFUSED, "failover main"); /* Nobody there to answer. */
    expect_text(run.err.text, "pg1 is the primary, and it answers.");
    expect_nothing_asked(world);
    world->on_request = on_move;
    pgregent(world, EXIT_DONE, "failover main --yes");
    assert_false(world->request.flag);
}

static void test_forget_names_the_standbys_that_may_have_diverged(void **state)
{
    struct world *world = *state;
    world->core.streaming = NODE_BIT(PG2) | NODE_BIT(PG3);
    pgregent(world, EXIT_DONE, "forget main");
    assert_string_equal(run.err.text, "");
    world->core.record.nodes[PG2].duty = DUTY_RECLONE;
    world->core.attached = world->core.streaming = NODE_BIT(PG2);
    pgregent(world, EXIT_DONE, "forget main");
    expect_text(run.err.text, "warning: pg2 was in need of repair");
    expect_text(run.err.text, "warning: pg3 was not streaming from the primary");
    world->code = ERR_REFUSED;
    pgregent(world, EXIT_REFUSED, "forget main --release");
    assert_null(strstr(run.err.text, "warning"));
}

/* --- Files */

static void write_file(const struct world *world, const char *name, const char *text, char *ret_path,
                       size_t size)
{
    (void)snprintf(ret_path, size, "%s/%s", world->directory, name);
    FILE *file = fopen(ret_path, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

#define NODES_OF_SPEC                                                                                        \
    "nodes: [{name: pg1, host: 10.0.1.1}, {name: pg2, host: 10.0.1.2}, {name: pg3, host: 10.0.1.3}]\n"

static void test_apply_shows_the_difference_first(void **state)
{
    struct world *world = *state;
    char path[80], arguments[160];
    write_file(world, "main.yaml", "cluster: main\n" NODES_OF_SPEC "durability: {acks: 2}\n", path,
               sizeof path);
    (void)snprintf(arguments, sizeof arguments, "apply -f %s --dry-run", path);
    pgregent(world, EXIT_DONE, arguments);
    expect_text(run.out.text, "  durability.acks: 1 -> 2\n");
    expect_nothing_asked(world);
    (void)snprintf(arguments, sizeof arguments, "apply -f %s", path);
    pgregent(world, EXIT_DONE, arguments);
    expect_text(run.out.text, "applied to main\n");
    assert_int_equal(world->request.spec.settings.acks, 2);
    pgregent_as(world, "operator", "cluster: main\n" NODES_OF_SPEC "durability: {acks: 0}\n", EXIT_DONE,
                "apply -f -");
    assert_int_equal(world->request.spec.settings.acks, 0);

    write_file(world, "main.yaml", "cluster: main\nnode: 1\n", path, sizeof path);
    pgregent(world, EXIT_REFUSED, arguments);
    expect_text(run.err.text, "main.yaml:2: unknown key \"node\"");

    world->n_findings = 1;
    world->findings[0] = (struct finding){.node = "pg4",
                                          .level = FINDING_ERROR,
                                          .what = "no replication role",
                                          .mend = "CREATE ROLE a;\nGRANT b;"};
    pgregent(world, EXIT_REFUSED, "check main");
    expect_text(run.out.text,
                "error    pg4: no replication role\n           CREATE ROLE a;\n           GRANT b;\n");
}

static void test_a_file_at_home_spares_the_options(void **state)
{
    struct world *world = *state;
    char path[80];
    (void)snprintf(path, sizeof path, "%s/.config", world->directory);
    assert_int_equal(mkdir(path, 0700), 0);
    write_file(world, ".config/pgregent.yaml", "output: json\n", path, sizeof path);
    pgregent(world, EXIT_DONE, "status");
    expect_text(run.out.text, "\"cluster\": \"main\"");
    pgregent(world, EXIT_DONE, "status --output text");
    expect_text(run.out.text, "main: steady");
    write_file(world, ".config/pgregent.yaml", "\nendpoint: a:1\n", path, sizeof path);
    pgregent(world, EXIT_USAGE, "status");
    expect_text(run.err.text, "pgregent.yaml:2: unknown key \"endpoint\"");
}

static void test_certificates_take_no_controller(void **state)
{
    struct world *world = *state;
    char arguments[128], path[80];
    (void)snprintf(arguments, sizeof arguments, "tls init %s/new --controllers c9=10.0.0.19",
                   world->directory);
    pgregent(world, EXIT_DONE, arguments);
    (void)snprintf(path, sizeof path, "%s/new/c9.crt", world->directory);
    assert_int_equal(access(path, R_OK), 0);
    pgregent(world, EXIT_USAGE, "tls init somewhere");
    expect_text(run.err.text, "--controllers");
    expect_nothing_asked(world);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_status_is_a_table_for_people_and_json_for_scripts),
        TEST(test_history_tells_a_recovery_whole),
        TEST(test_wrong_usage_is_told_before_anything_is_asked),
        TEST(test_a_refusal_exits_with_3),
        TEST(test_no_answer_from_a_leader_exits_with_4),
        TEST(test_success_that_is_not_json_exits_with_4),
        TEST(test_a_switchover_is_followed_to_its_end),
        TEST(test_a_move_is_over_although_a_hook_never_succeeds),
        TEST(test_data_loss_has_a_price_tag_and_a_question),
        TEST(test_a_primary_that_answers_is_not_replaced_unasked),
        TEST(test_forget_names_the_standbys_that_may_have_diverged),
        TEST(test_apply_shows_the_difference_first),
        TEST(test_a_file_at_home_spares_the_options),
        TEST(test_certificates_take_no_controller),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
