/* A hook that declares `agent`, and a child process in the agent's place. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <cmocka.h>

#include "cluster/pooler_protocol.h"
#include "hooks/runner.h"

#define DECLARED "# pgregent-hook: agent"

static struct hook_run run;

static void on_done(struct hook_run *done)
{
    done->data = done;
}

/* Exits with 1 if it has heard of a login. @answer NULL: it says nothing. */
static void play_agent(int port, const char *answer)
{
    char request[4096] = "";
    const int fd = accept(port, NULL, NULL);
    const bool has_heard = read(fd, request, sizeof request - 1) > 0;
    if (answer == NULL) {
        (void)!read(fd, (char[1]){0}, 1);
    } else {
        (void)!write(fd, answer, strlen(answer));
    }
    _exit(has_heard && strstr(request, "secret") != NULL);
}

/* The script stands for the file of routes too, and has this @mode. */
static void expect(const char *declaration, mode_t mode, const char *answer, int code, const char *output)
{
    char path[] = "/tmp/hook-test-XXXXXX";
    struct sockaddr_un address;
    uv_loop_t loop;
    int status;
    const int fd = mkstemp(path), port = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(dprintf(fd, "#!/bin/sh\n%s\necho $PGREGENT_EVENT $PGBOUNCER_ADMIN $(cat)\n", declaration) >
                0);
    assert_int_equal(fchmod(fd, mode) | close(fd), 0);
    const socklen_t length = pooler_address(path, &address);
    assert_int_equal(bind(port, (struct sockaddr *)&address, length), 0);
    assert_int_equal(listen(port, 1), 0);
    const pid_t agent = fork();
    if (agent == 0) {
        play_agent(port, answer);
    }
    const char *const environment[] = {"PGREGENT_EVENT=switch", PHRASE("PGBOUNCER_INI=%s", path),
                                       "PGBOUNCER_ADMIN=secret", NULL};
    run.data = NULL;
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(
        hook_run_start(&run, &loop, &(struct hook_input){path, environment, "input", 60000, false}, on_done),
        0);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT) | uv_loop_close(&loop), 0);
    (void)shutdown(port, SHUT_RDWR); /* For an agent that was not asked. */
    assert_int_equal(waitpid(agent, &status, 0), agent);
    assert_int_equal(close(port) | unlink(path), 0);
    assert_false(WIFEXITED(status) && WEXITSTATUS(status) != 0);
    assert_non_null(run.data);
    assert_int_equal(run.exit_code, code);
    assert_string_equal(run.output, output);
}

static void test_the_agents_answer_is_the_outcome(void **state)
{
    (void)state;
    expect(DECLARED, 0770, "{}\n{\"code\": 0, \"output\": \"held\"}\n", 0, "held");
    expect(DECLARED, 0770, "{\"code\": 1, \"output\": \"later\"}\n", 1, "later");
}

static void test_the_script_runs_unless_the_agent_has_answered(void **state)
{
    static const char *const answers[] = {"{\"script\": \"switch\"}\n", "{\"script\": \"pause\"}\n", "{}\n",
                                          "[\n", NULL};
    (void)state;
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        expect(DECLARED, 0770, answers[i], 0, "switch secret input\n");
    }
    expect(DECLARED, 0770, "{\"script\": \"replicas\"}\n", 0, "replicas secret input\n");
}

static void test_a_wrapper_and_the_operators_own_routes_are_not_offered(void **state)
{
    (void)state;
    expect("", 0770, "{\"code\": 1}\n", 0, "switch secret input\n");
    expect(DECLARED, 0750, "{\"code\": 1}\n", 0, "switch secret input\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_agents_answer_is_the_outcome),
        cmocka_unit_test(test_the_script_runs_unless_the_agent_has_answered),
        cmocka_unit_test(test_a_wrapper_and_the_operators_own_routes_are_not_offered),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
