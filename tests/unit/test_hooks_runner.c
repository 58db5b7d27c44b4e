/* Real processes: each test writes a small shell script and runs it as a hook. */
#define _GNU_SOURCE /* asprintf() */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/error.h"
#include "hooks/environment.h"
#include "hooks/runner.h"

/* Linked with --wrap=kill: one test needs a process that no signal ends. */
int __real_kill(pid_t pid, int signal);
int __wrap_kill(pid_t pid, int signal);
static bool signals_are_lost;

int __wrap_kill(pid_t pid, int signal)
{
    return signals_are_lost ? 0 : __real_kill(pid, signal);
}

struct fixture {
    uv_loop_t loop;
    struct hook_run run;
    unsigned n_callbacks;
    char script[32];
};

static void on_done(struct hook_run *run)
{
    struct fixture *f = run->data;
    f->n_callbacks++;
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    assert_non_null(f);
    assert_int_equal(uv_loop_init(&f->loop), 0);
    f->run.data = f;
    (void)strcpy(f->script, "/tmp/hook-test-XXXXXX");
    int fd = mkstemp(f->script);
    assert_true(fd >= 0);
    (void)close(fd);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    (void)unlink(f->script);
    assert_int_equal(uv_loop_close(&f->loop), 0); /* No handle is left. */
    free(f);
    return 0;
}

static void write_script(struct fixture *f, const char *text)
{
    FILE *file = fopen(f->script, "w");
    assert_non_null(file);
    (void)fprintf(file, "#!/bin/sh\n%s\n", text);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(chmod(f->script, 0755), 0);
}

static void start(struct fixture *f, struct hook_input input)
{
    input.command = f->script;
    assert_int_equal(hook_run_start(&f->run, &f->loop, &input, on_done), 0);
    assert_int_equal(f->n_callbacks, 0); /* Never from inside start. */
}

static void finish(struct fixture *f)
{
    assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(f->n_callbacks, 1);
}

static void run_script(struct fixture *f, const char *text, struct hook_input input)
{
    write_script(f, text);
    start(f, input);
    finish(f);
}

/* A process whose parent does not wait for it stays as a zombie: dead all the same. */
static bool is_alive(pid_t pid)
{
    char path[64];
    char state = 'X';
    (void)snprintf(path, sizeof path, "/proc/%d/stat", pid);
    FILE *file = fopen(path, "r");
    if (file != NULL) {
        assert_int_equal(fscanf(file, "%*d (%*[^)]) %c", &state), 1);
        (void)fclose(file);
    }
    return state != 'X' && state != 'Z';
}

static void assert_dies(pid_t pid)
{
    for (uint64_t deadline_ms = clock_now_ms() + 30000; is_alive(pid); (void)usleep(1000)) {
        assert_true(clock_now_ms() < deadline_ms);
    }
}

static void test_gives_environment_and_input_and_takes_output_in_order(void **state)
{
    const char *const environment[] = {"PGREGENT_EVENT=switch", "PATH=/usr/bin:/bin", NULL};
    run_script(
        *state, "echo \"$PGREGENT_EVENT $PATH $LANG $(pwd)\"; cat >&2; echo; env | wc -l; exit 3",
        (struct hook_input){.environment = environment, .stdin_text = "{\"epoch\": 7}", .timeout_ms = 30000});
    struct fixture *f = *state;
    assert_int_equal(f->run.exit_code, 3);
    assert_int_equal(f->run.signal, 0);
    assert_false(f->run.timed_out);
    assert_string_equal(f->run.output,
                        "switch /usr/bin:/bin C /\n{\"epoch\": 7}\n5\n"); /* The shell adds PWD. */
}

static void test_input_that_is_not_read_is_no_error(void **state)
{
    size_t size = 4 << 20; /* More than any pipe holds. */
    char *text = malloc(size + 1);
    assert_non_null(text);
    (void)memset(text, 'x', size);
    text[size] = '\0';
    run_script(*state, "exit 0", (struct hook_input){.stdin_text = text, .timeout_ms = 30000});
    free(text);
    struct fixture *f = *state;
    assert_int_equal(f->run.exit_code, 0);
    assert_string_equal(f->run.output, "");
}

static void test_keeps_the_tail_of_a_flood(void **state)
{
    run_script(*state, "head -c 100000000 /dev/zero | tr '\\0' x; echo; echo the end",
               (struct hook_input){.timeout_ms = 60000});
    struct fixture *f = *state;
    assert_int_equal(f->run.exit_code, 0);
    assert_int_equal(strlen(f->run.output), HOOK_OUTPUT_MAX);
    assert_string_equal(f->run.output + HOOK_OUTPUT_MAX - 10, "x\nthe end\n");
}

static void test_output_is_made_printable(void **state)
{
    run_script(*state, "printf 'a\\000b\\033[1m\\377\\tz\\r\\na\\rb\\r'", (struct hook_input){.timeout_ms = 30000});
    struct fixture *f = *state;
    assert_string_equal(f->run.output, "a?b?[1m?\tz\na?b");
}

static void test_says_why_it_cannot_run(void **state)
{
    struct fixture *f = *state;
    char expected[128];

    write_script(f, "exit 0");
    assert_int_equal(chmod(f->script, 0644), 0);
    start(f, (struct hook_input){.timeout_ms = 30000});
    finish(f);
    assert_int_equal(f->run.exit_code, -1);
    (void)snprintf(expected, sizeof expected, "cannot run %s: permission denied\n", f->script);
    assert_string_equal(f->run.output, expected);

    assert_int_equal(unlink(f->script), 0);
    f->n_callbacks = 0;
    start(f, (struct hook_input){.timeout_ms = 30000});
    finish(f);
    assert_int_equal(f->run.exit_code, -1);
    (void)snprintf(expected, sizeof expected, "cannot run %s: no such file or directory\n", f->script);
    assert_string_equal(f->run.output, expected);
}

static void test_refuses_a_command_without_a_path(void **state)
{
    struct fixture *f = *state;
    struct hook_input input = {.command = "true", .timeout_ms = 30000};
    assert_int_equal(hook_run_start(&f->run, &f->loop, &input, on_done), ERR_INVALID);
    assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(f->n_callbacks, 0);
}

static void test_a_signal_is_reported(void **state)
{
    run_script(*state, "printf 'half done'; kill -KILL $$", (struct hook_input){.timeout_ms = 30000});
    struct fixture *f = *state;
    assert_int_equal(f->run.exit_code, -1);
    assert_int_equal(f->run.signal, SIGKILL);
    assert_false(f->run.timed_out);
    assert_string_equal(f->run.output, "half done\nended by signal 9\n");
}

static void test_a_silent_failure_is_put_into_words(void **state)
{
    run_script(*state, "exit 1", (struct hook_input){.timeout_ms = 30000});
    struct fixture *f = *state;
    assert_string_equal(f->run.output, "exit code 1, and no output\n");
}

/* Once the script has said something, its traps are set. */
static void cancel_when_it_speaks(struct fixture *f)
{
    while (f->run.output[0] == '\0') {
        (void)uv_run(&f->loop, UV_RUN_ONCE);
    }
    hook_run_cancel(&f->run);
}

static void test_at_the_deadline_the_hook_is_ended(void **state)
{
    run_script(*state, "exec sleep 1000", (struct hook_input){.timeout_ms = 50});
    struct fixture *f = *state;
    assert_true(f->run.timed_out);
    assert_int_equal(f->run.exit_code, -1);
    assert_int_equal(f->run.signal, SIGTERM);
    assert_true(f->run.took_ms > 0);
    assert_string_equal(f->run.output, "not done within its timeout\n");
}

static void test_cancelled_it_may_clean_up(void **state)
{
    struct fixture *f = *state;
    write_script(f, "trap 'echo cleaned up; exit 1' TERM; echo ready; sleep 1000 & wait");
    start(f, (struct hook_input){.timeout_ms = 500000});
    cancel_when_it_speaks(f);
    finish(f);
    assert_false(f->run.timed_out);
    assert_int_equal(f->run.exit_code, 1);
    assert_non_null(strstr(f->run.output, "cleaned up\n"));
}

static void test_a_group_that_ignores_sigterm_is_killed(void **state)
{
    struct fixture *f = *state;
    write_script(f, "trap '' TERM; sleep 1000 & echo $!; wait");
    start(f, (struct hook_input){.timeout_ms = 500000});
    cancel_when_it_speaks(f);
    finish(f);
    assert_int_equal(f->run.exit_code, -1);
    assert_int_equal(f->run.signal, SIGKILL);
    assert_dies(atoi(f->run.output));
}

static void test_a_child_in_the_background_holds_nothing_up(void **state)
{
    struct fixture *f = *state;
    run_script(f, "sleep 1000 & echo $!", (struct hook_input){.timeout_ms = 500000});
    pid_t child = atoi(f->run.output);
    assert_int_equal(f->run.exit_code, 0);
    assert_true(child > 1 && is_alive(child)); /* It is the hook's to keep: a server that it started, say. */
    assert_int_equal(__real_kill(child, SIGKILL), 0);
}

static void test_a_process_that_cannot_be_killed_is_given_up(void **state)
{
    struct fixture *f = *state;
    write_script(f, "exec sleep 1000");
    start(f, (struct hook_input){.timeout_ms = 10});
    signals_are_lost = true;
    finish(f);
    signals_are_lost = false;
    assert_true(f->run.timed_out);
    assert_int_equal(f->run.exit_code, -1);
    pid_t pid = f->run.process.pid;
    assert_true(is_alive(pid));
    assert_int_equal(__real_kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
}

static void test_environment_names_what_the_event_is_about(void **state)
{
    (void)state;
    const struct settings settings = {.cluster = "main", .rewind_user = "rewinder"};
    const struct node_spec pg1 = {
        .name = "pg1", .host = "10.0.1.1", .port = 5432, .data_dir = "/data", .ssh = "pg1"};
    const struct node_spec pg2 = {.name = "pg2", .host = "10.0.1.2", .port = 5433};
    const struct node_spec pg3 = {.name = "pg3", .host = "fd00::3", .port = 5432};
    const struct node_spec *const replicas[] = {&pg1, &pg3};
    const char *const configured[] = {"PGBOUNCER_INI=/etc/pgbouncer/databases.ini", NULL};
    const char *const expected[] = {
        "PGREGENT_EVENT=rejoin",
        "PGREGENT_CLUSTER=main",
        "PGREGENT_NEWS=pg1 needs a rejoin",
        "PGREGENT_EPOCH=7",
        "PGREGENT_RECOVERY_ID=12",
        "PGREGENT_ATTEMPT=1",
        "PGREGENT_DEADLINE_MS=5000",
        "PGREGENT_CONTROLLER=c1",
        "PGREGENT_PRIMARY_NAME=pg2",
        "PGREGENT_PRIMARY_HOST=10.0.1.2",
        "PGREGENT_PRIMARY_PORT=5433",
        "PGREGENT_NODE_NAME=pg1",
        "PGREGENT_NODE_HOST=10.0.1.1",
        "PGREGENT_NODE_PORT=5432",
        "PGREGENT_REPLICAS=pg1=10.0.1.1:5432 pg3=[fd00::3]:5432",
        "PGREGENT_REPLICA_SITES=",
        "PGREGENT_NODE_DATA_DIR=/data",
        "PGREGENT_NODE_SSH=pg1",
        "PGREGENT_PRIMARY_CONNINFO=host=10.0.1.2 application_name=pg1_e7",
        "PGREGENT_STAMP=g/main/pg1/e7/r9",
        "PGREGENT_REWIND_USER=rewinder",
        "PGBOUNCER_INI=/etc/pgbouncer/databases.ini",
    };
    const char **actual = hook_environment_new(&(struct hook_context){
        .event = HOOK_REJOIN,
        .news = "pg1 needs a rejoin",
        .epoch = 7,
        .recovery_id = 12,
        .attempt = 1,
        .deadline_ms = 5000,
        .controller = "c1",
        .settings = &settings,
        .primary = &pg2,
        .node = &pg1,
        .replicas = replicas,
        .n_replicas = 2,
        .primary_conninfo = "host=10.0.1.2 application_name=pg1_e7",
        .stamp = "g/main/pg1/e7/r9",
        .configured = configured,
    });
    assert_non_null(actual);
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++) {
        assert_non_null(actual[i]);
        assert_string_equal(actual[i], expected[i]);
    }
    assert_null(actual[sizeof expected / sizeof *expected]);
    free(actual);
}

static bool has_variable(const char *const *variables, const char *expected)
{
    while (*variables != NULL && strcmp(*variables, expected) != 0) {
        variables++;
    }
    return *variables != NULL;
}

static void test_environment_escapes_control_characters_in_news(void **state)
{
    (void)state;
    const char **actual = hook_environment_new(&(struct hook_context){
        .event = HOOK_NOTIFY,
        .news = "paused: \x1b[2J\n\x7f\xc2\x9b \"caf\xc3\xa9\" \xc2",
        .settings = &(struct settings){.cluster = "main"},
    });
    assert_true(has_variable(actual, "PGREGENT_NEWS=paused: \\x1b[2J\\x0a\\x7f\\x9b \"caf\xc3\xa9\" \xc2"));
    free(actual);
}

static void test_environment_lists_the_nodes_and_their_replication_addresses(void **state)
{
    (void)state;
    const struct node_spec pg1 = {.name = "pg1", .host = "a", .port = 5432, .replication_host = "a-wal"};
    const struct node_spec pg2 = {.name = "pg2", .host = "b", .port = 5433, .data_dir = "/data"};
    const char **actual = hook_environment_new(&(struct hook_context){
        .event = HOOK_CHECK,
        .settings = &(struct settings){.cluster = "main"},
        .primary = &pg1,
        .nodes = (const struct node_spec *const[]){&pg1, &pg2},
        .n_nodes = 2,
        .system_identifier = UINT64_MAX,
    });
    const char *const expected[] = {
        "PGREGENT_PRIMARY_HOST=a",
        "PGREGENT_PRIMARY_REPLICATION_HOST=a-wal",
        "PGREGENT_PRIMARY_REPLICATION_PORT=5432",
        "PGREGENT_NODES=2",
        "PGREGENT_NODE_2_PORT=5433",
        "PGREGENT_NODE_2_DATA_DIR=/data",
        "PGREGENT_SYSTEM_IDENTIFIER=18446744073709551615",
    };
    for (size_t i = 0; i < sizeof expected / sizeof *expected; i++) {
        assert_true(has_variable(actual, expected[i]));
    }
    free(actual);
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_gives_environment_and_input_and_takes_output_in_order),
        TEST(test_input_that_is_not_read_is_no_error),
        TEST(test_keeps_the_tail_of_a_flood),
        cmocka_unit_test(test_environment_escapes_control_characters_in_news),
        cmocka_unit_test(test_environment_lists_the_nodes_and_their_replication_addresses),
        TEST(test_output_is_made_printable),
        TEST(test_says_why_it_cannot_run),
        TEST(test_refuses_a_command_without_a_path),
        TEST(test_a_signal_is_reported),
        TEST(test_a_silent_failure_is_put_into_words),
        TEST(test_at_the_deadline_the_hook_is_ended),
        TEST(test_cancelled_it_may_clean_up),
        TEST(test_a_group_that_ignores_sigterm_is_killed),
        TEST(test_a_child_in_the_background_holds_nothing_up),
        TEST(test_a_process_that_cannot_be_killed_is_given_up),
        cmocka_unit_test(test_environment_names_what_the_event_is_about),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
