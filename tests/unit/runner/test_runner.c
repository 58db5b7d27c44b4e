/* The runner, with a fake clock and a fake Raft log. Its operation goes through three stored phases, and makes one
 * request in each. Its order makes one, too, and then stores the first phase. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#include "cluster/reasons.h"
#include "controller/reconcilers/runner/runner.h"

enum { PHASES = 3, PATIENCE_MS = 60000, RETRY_MS = 2000, MOMENT_MS = 4 * TICK_MS };

struct pending {
    reconciler_reply_cb done;
    void *ctx;
    json_t *value; /* Of a save. */
};

static struct core core;
static struct {
    struct runner order, runner, *first;
    json_t *memo;
    struct pending save, request;
    unsigned n_requests[PHASES + 1], n_saves, n_steps, n_watches, n_answers;
    bool is_blocked, has_given_up, was_continued;
    int code; /* Of the last answer to an order. */
    struct kept_problem answer;
} w;

/* --- The daemon */

static void save_memo(void *data, const char *cluster, const char *name, json_t *value,
                      reconciler_reply_cb done, void *ctx)
{
    (void)data;
    (void)name;
    assert_string_equal(cluster, "main");
    assert_null(w.save.done);
    w.save = (struct pending){done, ctx, value};
    w.n_saves++;
}

static void take_request(void *data, const struct request *request, reconciler_reply_cb done, void *ctx)
{
    (void)data;
    assert_true(core.leads);
    assert_null(w.request.done);
    w.request = (struct pending){done, ctx, NULL};
    w.n_requests[request->duration_ms]++;
}

static void finish(struct pending *pending, int code, const char *message)
{
    const struct pending it = *pending;
    *pending = (struct pending){0};
    assert_non_null(it.done);
    if (it.value != NULL && code == ERR_OK) {
        json_decref(w.memo);
        w.memo = json_incref(it.value);
    }
    json_decref(it.value);
    it.done(it.ctx, code, PROBLEM(.message = message));
}

static void pass(uint64_t ms)
{
    for (uint64_t end_ms = core.now_ms + ms; core.now_ms < end_ms;) {
        core.now_ms += TICK_MS;
        runners_tick(w.first, &core);
    }
}

/* --- The operation and its order */

static uint64_t find_phase(const void *self, const struct core *unused)
{
    (void)self;
    (void)unused;
    return (uint64_t)json_integer_value(w.memo);
}

static void reset(void *self, bool is_continued)
{
    (void)self;
    w.was_continued = is_continued;
}

static void watch(void *self, const struct core *unused)
{
    (void)self;
    (void)unused;
    w.n_watches++;
}

static void ask(struct job *job, uint64_t phase)
{
    struct request *request = job_new_request(job, REQUEST_PAUSE, "ann");
    request->duration_ms = phase;
    job_request(job, request);
}

static void step(void *self, const struct core *unused)
{
    struct runner *runner = self;
    const uint64_t phase = find_phase(self, unused);
    w.n_steps++;
    if (w.is_blocked) {
        w.has_given_up = runner_await(runner, PATIENCE_MS, "it is blocked");
    } else if (!runner->has_result) {
        ask(&runner->job, phase);
    } else if (runner->job.code != ERR_OK) {
        runner->failures++;
        runner_retry_after(runner, RETRY_MS);
    } else {
        job_save(&runner->job, "test", phase == PHASES ? json_null() : json_integer((json_int_t)phase + 1));
    }
}

static void step_order(void *self, const struct core *unused)
{
    struct runner *order = self;
    (void)unused;
    if (order->job.is_store) {
        runner_answer(order);
    } else if (!order->has_result) {
        ask(&order->job, 0);
    } else {
        order->answer = json_incref(order->job.result);
        job_save(&order->job, "test", json_integer(1));
    }
}

static void on_answer(void *ctx, int code, struct problem answer)
{
    (void)ctx;
    w.n_answers++;
    w.code = code;
    problem_keep(&w.answer, answer);
}

static bool order(void)
{
    return runner_take(&w.order, &core, "it is busy", on_answer, NULL);
}

static void order_until_it_stores(void)
{
    assert_true(order());
    pass(MOMENT_MS);
    finish(&w.request, ERR_OK, "{\"id\": 7}");
    pass(MOMENT_MS);
    assert_non_null(w.save.done);
}

static void expect_answer(int code, const char *reason_code)
{
    assert_int_equal(w.n_answers, 1);
    assert_int_equal(w.code, code);
    assert_string_equal(w.answer.code, reason_code);
    w.n_answers = 0;
}

static void begin(void)
{
    w.memo = json_integer(1);
    pass(MOMENT_MS);
}

static int set_up(void **state)
{
    static const struct reconciler_host host = {.request = take_request, .save_memo = save_memo};
    static const struct operation operation = {find_phase, reset, watch, step},
                                  ordering = {.step = step_order};
    const struct reconciler_scope scope = {.host = &host, .cluster = "main", .runners = &w.first};
    (void)state;
    (void)memset(&w, 0, sizeof w);
    core_init(&core, "main");
    core.leads = true;
    core.term = 1;
    core.now_ms = 10 * PATIENCE_MS;
    runner_open(&w.order, &scope, &ordering, &w.order);
    runner_open(&w.runner, &scope, &operation, &w.runner);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    runners_close(w.first);
    json_decref(w.memo);
    json_decref(w.save.value);
    return 0;
}

/* --- Operations */

static void test_only_a_leader_with_stored_work_steps(void **state)
{
    (void)state;
    pass(MOMENT_MS);
    core.leads = false;
    begin();
    assert_int_equal(w.n_steps + w.n_watches, 0);
    core.leads = true;
    pass(TICK_MS);
    assert_int_equal(w.n_requests[1], 1);
}

static void test_each_phase_is_stored_before_its_job(void **state)
{
    (void)state;
    begin();
    for (unsigned phase = 1; phase <= PHASES; phase++) {
        assert_int_equal(w.n_requests[phase], 1);
        finish(&w.request, ERR_OK, "");
        pass(PATIENCE_MS);
        assert_null(w.request.done);
        finish(&w.save, ERR_OK, "");
        pass(MOMENT_MS);
        assert_int_equal(w.was_continued, phase < PHASES);
    }
    assert_int_equal(w.n_saves, PHASES);
    assert_false(runners_are_busy(w.first));
}

static void test_a_running_job_is_watched_without_a_step(void **state)
{
    (void)state;
    begin();
    assert_int_equal(w.n_steps, 1);
    assert_int_equal(w.n_watches, MOMENT_MS / TICK_MS);
    assert_true(runners_are_busy(w.first));
}

static void test_a_result_from_another_term_is_dropped(void **state)
{
    (void)state;
    begin();
    core.leads = false;
    pass(MOMENT_MS);
    core.leads = true;
    core.term += 2;
    pass(MOMENT_MS);
    assert_int_equal(w.n_requests[1], 1); /* Never two jobs at once. */
    w.was_continued = true;
    finish(&w.request, ERR_OK, "");
    pass(MOMENT_MS);
    assert_int_equal(w.n_saves, 0);
    assert_int_equal(w.n_requests[1], 2);
    assert_false(w.was_continued);
}

static void test_a_result_about_another_stored_state_is_dropped(void **state)
{
    (void)state;
    begin();
    assert_int_equal(json_integer_set(w.memo, 2), 0);
    finish(&w.request, ERR_OK, "");
    pass(MOMENT_MS);
    assert_int_equal(w.n_saves, 0);
    assert_int_equal(w.n_requests[2], 1);
}

static void test_a_failed_store_is_decided_again_after_a_pause(void **state)
{
    (void)state;
    begin();
    finish(&w.request, ERR_OK, "");
    pass(TICK_MS);
    finish(&w.save, ERR_IO, "the disk is full");
    pass(500);
    assert_int_equal(w.n_requests[1], 1);
    assert_string_equal(runner_waits_for(&w.runner, &core), "the disk is full");
    pass(TICK_MS);
    assert_int_equal(w.n_requests[1], 2);
    assert_int_equal(w.runner.failures, 0);
}

static void test_a_retry_waits_unless_the_term_changes(void **state)
{
    (void)state;
    begin();
    finish(&w.request, ERR_TIMEOUT, "");
    pass(RETRY_MS);
    assert_int_equal(w.n_requests[1], 1);
    pass(TICK_MS);
    assert_int_equal(w.n_requests[1], 2);
    finish(&w.request, ERR_TIMEOUT, "");
    pass(TICK_MS);
    assert_int_equal(w.runner.failures, 2);
    core.term++;
    pass(TICK_MS);
    assert_int_equal(w.n_requests[1], 3);
    assert_int_equal(w.runner.failures, 0);
}

static void test_patience_counts_from_the_start_of_the_term(void **state)
{
    (void)state;
    w.is_blocked = true;
    begin();
    pass(PATIENCE_MS - MOMENT_MS);
    assert_string_equal(runner_waits_for(&w.runner, &core), "it is blocked");
    core.term++;
    assert_string_equal(runner_waits_for(&w.runner, &core), "");
    pass(PATIENCE_MS + TICK_MS);
    assert_false(w.has_given_up);
    pass(TICK_MS);
    assert_true(w.has_given_up);
    core.leads = false;
    assert_string_equal(runner_waits_for(&w.runner, &core), "");
}

static void test_a_store_that_keeps_the_mark_is_progress(void **state)
{
    (void)state;
    w.is_blocked = true;
    begin();
    pass(PATIENCE_MS - MOMENT_MS);
    job_save(&w.runner.job, "test", json_integer(1));
    finish(&w.save, ERR_OK, "");
    pass(PATIENCE_MS);
    assert_false(w.has_given_up);
    pass(MOMENT_MS);
    assert_true(w.has_given_up);
}

static void test_no_step_while_another_runner_stores(void **state)
{
    (void)state;
    w.is_blocked = true;
    begin();
    order_until_it_stores();
    w.n_steps = 0;
    pass(MOMENT_MS);
    assert_int_equal(w.n_steps, 0);
    finish(&w.save, ERR_OK, "");
    pass(TICK_MS);
    assert_int_equal(w.n_steps, 1);
}

/* --- Orders */

static void test_an_order_is_answered_once_it_is_stored(void **state)
{
    (void)state;
    order_until_it_stores();
    assert_false(order());
    expect_answer(ERR_REFUSED, REASON_REQUEST_RUNNING);
    finish(&w.save, ERR_OK, "");
    core.leads = false; /* That does not undo it. */
    pass(MOMENT_MS);
    expect_answer(ERR_OK, "");
    assert_string_equal(w.answer.message, "{\"id\":7}");
    assert_true(order());
}

static void test_an_order_tells_why_it_was_not_stored(void **state)
{
    (void)state;
    order_until_it_stores();
    finish(&w.save, ERR_DEPOSED, "deposed");
    pass(MOMENT_MS);
    expect_answer(ERR_DEPOSED, "");
    assert_string_equal(w.answer.message, "deposed");
}

static void test_a_deposed_leader_refuses_before_it_stores(void **state)
{
    (void)state;
    assert_true(order());
    pass(MOMENT_MS);
    core.leads = false;
    finish(&w.request, ERR_OK, "{}");
    pass(MOMENT_MS);
    expect_answer(ERR_REFUSED, "not_leader");
    assert_int_equal(w.n_saves, 0);
}

static void test_an_abandoned_order_is_refused_only_before_its_store(void **state)
{
    (void)state;
    assert_true(order());
    pass(MOMENT_MS);
    runners_forget(w.first);
    expect_answer(ERR_REFUSED, "state_changed");
    assert_true(runners_are_busy(w.first));
    finish(&w.request, ERR_CANCELED, "");
    pass(MOMENT_MS);
    assert_int_equal(w.n_answers + w.n_saves, 0);

    order_until_it_stores();
    finish(&w.save, ERR_UNKNOWN, "");
    runners_close(w.first);
    expect_answer(ERR_UNKNOWN, "controller_stopping");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_a_leader_with_stored_work_steps),
        TEST(test_each_phase_is_stored_before_its_job),
        TEST(test_a_running_job_is_watched_without_a_step),
        TEST(test_a_result_from_another_term_is_dropped),
        TEST(test_a_result_about_another_stored_state_is_dropped),
        TEST(test_a_failed_store_is_decided_again_after_a_pause),
        TEST(test_a_retry_waits_unless_the_term_changes),
        TEST(test_patience_counts_from_the_start_of_the_term),
        TEST(test_a_store_that_keeps_the_mark_is_progress),
        TEST(test_no_step_while_another_runner_stores),
        TEST(test_an_order_is_answered_once_it_is_stored),
        TEST(test_an_order_tells_why_it_was_not_stored),
        TEST(test_a_deposed_leader_refuses_before_it_stores),
        TEST(test_an_abandoned_order_is_refused_only_before_its_store),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
