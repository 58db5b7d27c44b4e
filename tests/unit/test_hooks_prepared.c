/* Hooks that are started ahead of their event, with real processes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "hooks/prepared.h"

#define DECLARED "# pgregent-hook: prepare\n"
#define WAITING  DECLARED "echo 'pgregent: ready'; tr '\\0' '|'"

struct fixture {
    uv_loop_t loop;
    struct prepared_hooks hooks;
    struct hook_config hook;
    struct settings settings;
    struct hook_context context;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    assert_non_null(f);
    assert_int_equal(uv_loop_init(&f->loop), 0);
    (void)snprintf(f->hook.command, sizeof f->hook.command, "/tmp/hook-test-XXXXXX");
    assert_int_equal(close(mkstemp(f->hook.command)), 0);
    (void)snprintf(f->settings.cluster, sizeof f->settings.cluster, "main");
    f->context = (struct hook_context){
        .event = HOOK_SWITCH, .epoch = 2, .deadline_ms = 60000, .settings = &f->settings};
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    prepared_drop(&f->hooks, NULL, 0);
    assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&f->loop), 0);
    (void)unlink(f->hook.command);
    free(f);
    return 0;
}

/* Returns when the hook waits or has ended. */
static void prepare(struct fixture *f, const char *script)
{
    FILE *file = fopen(f->hook.command, "w");
    assert_non_null(file);
    (void)fprintf(file, "#!/bin/sh\n%s\n", script);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(chmod(f->hook.command, 0755), 0);
    prepared_start(&f->hooks, &f->loop, &f->hook, &f->context);
    while (!prepared_are_ready(&f->hooks, "main", HOOK_SWITCH)) {
        (void)uv_run(&f->loop, UV_RUN_ONCE);
    }
}

static void on_done(struct hook_run *run)
{
    run->data = NULL;
}

static struct hook_run *take(struct fixture *f)
{
    struct hook_run *run = prepared_take(&f->hooks, &f->hook, &f->context, on_done);
    if (run != NULL) {
        run->data = f;
        assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
        assert_null(run->data);
    }
    return run;
}

static void test_the_event_brings_the_variables_that_differ(void **state)
{
    struct fixture *f = *state;
    prepare(f, DECLARED "echo dropped; echo 'pgregent: ready'; echo $PGREGENT_EVENT; tr '\\0' '|'");
    f->context.news = "pg2 is the primary";
    struct hook_run *run = take(f);
    assert_non_null(run);
    assert_int_equal(run->exit_code, 0);
    assert_string_equal(
        run->output,
        "prepare\nPGREGENT_NEXT_EVENT=|PGREGENT_EVENT=switch|PGREGENT_NEWS=pg2 is the primary||");
    free(run);
    assert_null(take(f));
}

static void test_the_timeout_is_that_of_the_event(void **state)
{
    struct fixture *f = *state;
    prepare(f, WAITING "; sleep 600");
    f->context.deadline_ms = 10;
    struct hook_run *run = take(f);
    assert_non_null(run);
    assert_true(run->timed_out);
    free(run);
}

static void test_a_hook_that_declares_nothing_is_not_started(void **state)
{
    struct fixture *f = *state;
    prepare(f, "echo 'pgregent: ready'; cat");
    assert_false(uv_loop_alive(&f->loop));
    assert_null(take(f));
}

static void test_a_run_that_has_ended_stands_for_nothing(void **state)
{
    struct fixture *f = *state;
    prepare(f, DECLARED "exit 0");
    prepare(f, WAITING);
    assert_null(take(f));
}

static void test_nothing_is_prepared_after_its_event(void **state)
{
    struct fixture *f = *state;
    assert_null(take(f));
    prepare(f, WAITING);
    assert_false(uv_loop_alive(&f->loop));
}

static void test_a_run_serves_only_its_epoch_and_configuration(void **state)
{
    struct fixture *f = *state;
    prepare(f, WAITING);
    f->context.epoch = 3;
    assert_null(take(f));
    f->context.epoch = 2;
    (void)snprintf(f->hook.env[f->hook.n_env++], sizeof f->hook.env[0], "ZONE=other");
    assert_null(take(f));
}

static void test_a_new_epoch_ends_the_run(void **state)
{
    struct fixture *f = *state;
    prepare(f, WAITING);
    prepared_drop(&f->hooks, "main", 2);
    prepared_drop(&f->hooks, "other", 0);
    assert_non_null(f->hooks.first);
    prepared_drop(&f->hooks, "main", 3);
    assert_null(take(f));
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_event_brings_the_variables_that_differ),
        TEST(test_the_timeout_is_that_of_the_event),
        TEST(test_a_hook_that_declares_nothing_is_not_started),
        TEST(test_a_run_that_has_ended_stands_for_nothing),
        TEST(test_nothing_is_prepared_after_its_event),
        TEST(test_a_run_serves_only_its_epoch_and_configuration),
        TEST(test_a_new_epoch_ends_the_run),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
