/* The daemon keeps the reconcilers' state of each cluster. A `stop` whose memo is being saved shows whose state it is. */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <cmocka.h>

#include "cluster/reasons.h"
#include "cluster/skip_list.h"
#include "controller/reconcilers/agents/watch.h"
#include "controller/service/daemon/reconcilers.h"

static struct {
    reconciler_reply_cb done;
    void *ctx;
} saves[3];
static unsigned n_saves;

static const json_t *get_memo(void *data, const char *cluster, const char *name)
{
    (void)data;
    (void)cluster;
    (void)name;
    return NULL;
}

static void save_memo(void *data, const char *cluster, const char *name, json_t *value,
                      reconciler_reply_cb done, void *ctx)
{
    (void)data;
    (void)cluster;
    (void)name;
    json_decref(value);
    assert_in_range(n_saves, 0, 2);
    saves[n_saves].done = done;
    saves[n_saves++].ctx = ctx;
}

static void on_reply(void *ctx, int code, struct problem answer)
{
    (void)code;
    problem_keep(ctx, answer);
}

static void stop(struct reconcilers *reconcilers, const char *cluster, struct kept_problem *ret_answer)
{
    static struct core core;
    static const struct request request = {.kind = REQUEST_STOP};
    core_init(&core, cluster);
    core.leads = core.record.adopted = true;
    assert_true(reconcilers_take_request(reconcilers, &core, &request, on_reply, ret_answer));
}

static void test_a_forgotten_state_lasts_until_its_callbacks_have_come(void **state)
{
    static const struct config config = {.n_hooks = 1,
                                         .hooks = {{.events = 1U << HOOK_DEMOTE | 1U << HOOK_START}}};
    static struct core idle;
    struct kept_problem answers[3] = {0}, refusal = {0};
    uv_loop_t loop;
    (void)state;
    assert_int_equal(uv_loop_init(&loop), 0);
    struct reconcilers *reconcilers = reconcilers_new(&(struct reconciler_host){
        .loop = &loop, .config = &config, .memo = get_memo, .save_memo = save_memo});
    stop(reconcilers, "main", &answers[0]);
    stop(reconcilers, "main", &refusal);
    assert_string_equal(refusal.code, REASON_REQUEST_RUNNING);
    stop(reconcilers, "other", &answers[1]);

    reconcilers_forget(reconcilers, "main");
    assert_string_equal(answers[0].code, "state_changed");
    core_init(&idle, "idle");
    reconcilers_tick(reconcilers, &idle);
    stop(reconcilers, "main", &answers[2]);
    assert_int_equal(n_saves, 3);
    saves[0].done(saves[0].ctx, ERR_OK, PROBLEM(.message = ""));
    for (unsigned i = 1; i < n_saves; i++) {
        core_init(&idle, i == 1 ? "other" : "main");
        reconcilers_tick(reconcilers, &idle);
        assert_string_equal(answers[i].message, "");
        saves[i].done(saves[i].ctx, ERR_OK, PROBLEM(.message = ""));
        reconcilers_tick(reconcilers, &idle);
        assert_string_equal(answers[i].message, "the leader has begun");
    }
    assert_string_equal(answers[0].code, "state_changed");
    reconcilers_free(reconcilers);
    assert_int_equal(uv_loop_close(&loop), 0);
}

static void test_only_whole_names_are_skipped(void **state)
{
    (void)state;
    assert_true(skip_list_has("vip,slots,archive", "vip"));
    assert_true(skip_list_has("vip,slots,archive", "archive"));
    assert_false(skip_list_has("vip,slots,archive", "slot"));
    assert_false(skip_list_has("vip2", "vip"));
    assert_false(skip_list_has("", "vip"));
    assert_true(reconcilers_include("slots"));
}

static void test_host_with_another_address_than_the_primary_is_blamed(void **state)
{
    (void)state;
    static struct watch watch = {
        .vip_primary = 1,
        .vip_holders = NODE_BIT(0) | NODE_BIT(1),
        .contacts = {
            {.name = "db1", .has_answered = true, .status.vip = {.state = VIP_HELD, .address = "10.0.0.100"}},
            {.name = "db2", .has_answered = true, .status.vip = {.state = VIP_HELD, .address = "10.0.0.101"}},
            {.name = "db3",
             .has_answered = true,
             .status.vip = {.state = VIP_READY, .address = "10.0.0.101"}}}};
    struct reconciler_report report;
    report_init(&report);
    vip_report(&watch, 100000, &report);
    assert_int_equal(json_array_size(report.problems), 1);
    const json_t *problem = json_array_get(report.problems, 0);
    assert_string_equal(json_string_value(json_object_get(problem, "reason_code")), "vip_differs");
    assert_string_equal(json_string_value(json_object_get(problem, "node")), "db1");
    report_release(&report);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_forgotten_state_lasts_until_its_callbacks_have_come),
        cmocka_unit_test(test_only_whole_names_are_skipped),
        cmocka_unit_test(test_host_with_another_address_than_the_primary_is_blamed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
