/* `pgregent config` and `apply` against the API. A made-up reconciler ends each version at once. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "controller/reconcilers/settings/proposal.h"
#include "controller/service/api/internal.h"
#include "controller/service/config/specification.h"
#include "tests/unit/cli_run.h"

static struct {
    json_t *declaration, *history;
    int64_t version;
    const char *state, *reason; /* In which the next version ends. */
    const char *rival;          /* JSON that another operator declares just before the next proposal. */
    struct settings_proposal last;
} fake;

const json_t *__wrap_settings_declaration(const json_t *memo);
const json_t *__wrap_settings_declaration(const json_t *memo)
{
    (void)memo;
    return fake.declaration;
}

int64_t __wrap_settings_version(const json_t *memo);
int64_t __wrap_settings_version(const json_t *memo)
{
    (void)memo;
    return fake.version;
}

json_t *__wrap_settings_history(const json_t *memo);
json_t *__wrap_settings_history(const json_t *memo)
{
    (void)memo;
    return json_deep_copy(fake.history);
}

static void store(json_t *declaration)
{
    json_decref(fake.declaration);
    fake.declaration = declaration;
    fake.version++;
    (void)json_array_append_new(
        fake.history, json_pack("{s:I, s:s, s:s, s:s, s:s?, s:s?}", "version", (json_int_t)fake.version,
                                "operator", "ann", "time", "2027-01-31T02:30:00.000Z", "state", fake.state,
                                "node", fake.reason == NULL ? NULL : "pg3", "reason", fake.reason));
}

static void declare(void *data, const struct core *core, const struct settings_proposal *proposal,
                    api_reply_cb done, void *ctx)
{
    (void)data;
    if (!core->record.adopted) {
        done(ctx, ERR_REFUSED, PROBLEM(.code = "not_adopted", .message = "not adopted"));
        return;
    }
    if (fake.rival != NULL) {
        store(json_loads(fake.rival, 0, NULL));
        fake.rival = NULL;
    }
    if (proposal->based_on != BASED_ON_ANY && proposal->based_on != fake.version) {
        done(ctx, ERR_REFUSED, PROBLEM(.code = "settings_changed", .message = "changed"));
        return;
    }
    fake.last = *proposal;
    if (!proposal->is_dry_run) {
        store(json_deep_copy(proposal->declaration));
    }
    done(ctx, ERR_OK,
         PROBLEM(.message = PHRASE(
                     "{\"version\": %s, \"nodes\": [{\"node\": \"pg1\", \"checked\": true, \"parameters\":"
                     " [{\"name\": \"max_connections\", \"from\": \"100\", \"to\": \"200\", \"restart\":"
                     " true}]}, {\"node\": \"pg2\", \"checked\": false}]}",
                     proposal->is_dry_run ? "null" : PHRASE("%d", (int)fake.version))));
}

static void report_newest(struct reconciler_report *report)
{
    if (fake.version > 0) {
        (void)json_object_set(report->members, "settings",
                              json_array_get(fake.history, (size_t)fake.version - 1));
    }
}

static int open_world(void **state)
{
    int rv = world_open(state);
    struct world *world = *state;
    (void)memset(&fake, 0, sizeof fake);
    fake.history = json_array();
    fake.state = "applied";
    world->api->source.declare = declare;
    world->report = report_newest;
    /* The world leaves these zero, which no file may say. */
    struct settings *settings = &world->core.record.settings;
    settings->switchover_deadline_ms = settings->pause_deadline_ms = 5000;
    settings->storage_hung_after_ms = settings->postmaster_hung_after_ms = settings->promote_deadline_ms =
        5000;
    return rv;
}

static int close_world(void **state)
{
    json_decref(fake.declaration);
    json_decref(fake.history);
    return world_close(state);
}

static void expect_declared(struct world *world, const char *yaml)
{
    pgregent(world, EXIT_DONE, "config get");
    assert_string_equal(run.out.text, yaml);
}

static void test_set_get_and_unset(void **state)
{
    struct world *world = *state;
    expect_declared(world, "{}\n");
    pgregent(world, EXIT_DONE, "config set Work_Mem=64MB jit=off a.b= a.c=1 a.d=2");
    expect_text(run.out.text, "+ work_mem: 64MB\n");
    expect_text(run.out.text, "version 1 of the settings is in effect\n");
    pgregent(world, EXIT_DONE, "config set main work_mem=8MB --node pg2");
    pgregent(world, EXIT_DONE, "config get work_mem JIT --node pg2");
    assert_string_equal(run.out.text, "8MB\noff\n");
    pgregent(world, EXIT_DONE, "config unset a.c A.D");
    pgregent(world, EXIT_DONE, "config unset main work_mem --node pg2");
    expect_declared(world, "parameters:\n  work_mem: 64MB\n  jit: 'off'\n  a.b: ''\n");
    pgregent(world, EXIT_DONE, "config history");
    expect_text(run.out.text, "version 4 by ann at 2027-01-31 02:30:00 UTC: applied\n");
}

static void test_mistakes_change_nothing(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_DONE, "config set work_mem=64MB");
    pgregent(world, EXIT_USAGE, "config");
    expect_text(run.err.text, "config history");
    pgregent(world, EXIT_USAGE, "config set main work_mem 8MB");
    pgregent(world, EXIT_USAGE, "config set work_mem=8MB --node=");
    pgregent(world, EXIT_USAGE, "config set work_mem=8MB --at never");
    pgregent(world, EXIT_REFUSED, "config set work_mem=8MB --node pg9");
    pgregent(world, EXIT_REFUSED, "config set fsync=off --json");
    expect_text(run.out.text, "\"setting_reserved\"");
    pgregent(world, EXIT_REFUSED, "config unset staging work_mem");
    pgregent(world, EXIT_REFUSED, "config get jit");
    pgregent_as(world, "viewer", "", EXIT_REFUSED, "config set work_mem=8MB");
    pgregent_as(world, "operator", "# nothing\n", EXIT_USAGE, "config edit -f -");
    pgregent_as(world, "operator", "nodes: {pg9: {parameters: {a: 1}}}", EXIT_REFUSED, "config edit -f -");
    assert_int_equal(fake.version, 1);
}

static void test_no_key_of_the_specification_passes_for_a_parameter(void **state)
{
    struct world *world = *state;
    unsigned n_refused = 0;
    for (const struct key *section = spec_keys; section->name != NULL; section++) {
        for (const struct key *key = section->keys; section->shape == KEY_MAP && key->name != NULL; key++) {
            pgregent(world, EXIT_USAGE, PHRASE("config set work_mem=8MB %s.%s=1", section->name, key->name));
            expect_text(run.err.text, "pgregent apply");
            n_refused++;
        }
    }
    assert_true(n_refused > 0);
    assert_int_equal(fake.version, 0);
}

/* The arguments are split at spaces, so these rules have tabs. */
static void test_a_rule_is_added_at_the_top_and_only_once(void **state)
{
    struct world *world = *state;
    pgregent_as(world, "operator", "hba: [local all a peer, local all b peer]", EXIT_DONE,
                "config edit -f -");
    pgregent(world, EXIT_DONE, "config set --hba local\tall\tb\tpeer");
    pgregent(world, EXIT_DONE, "config set --hba local\tall\tc\tpeer");
    assert_string_equal(json_string_value(json_array_get(json_object_get(fake.declaration, "hba"), 0)),
                        "local\tall\tc\tpeer");
    pgregent(world, EXIT_DONE, "config unset --hba local\tall\tc\tpeer");
    pgregent(world, EXIT_DONE, "config unset --hba local\tall\ta\tpeer");
    pgregent(world, EXIT_REFUSED, "config unset --hba local\tall\ta\tpeer");
    expect_declared(world, "hba:\n  - local all b peer\n");
}

static void test_a_dry_run_shows_each_node(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_DONE, "config set max_connections=200 --dry-run");
    expect_text(run.out.text, "pg1   max_connections  100   200  restart\npg2   (not checked)");
    assert_int_equal(fake.version, 0);
}

static void test_the_exit_code_tells_the_outcome(void **state)
{
    struct world *world = *state;
    fake.state = "restart_pending";
    pgregent(world, EXIT_DONE, "config set max_connections=200");
    expect_text(run.out.text, "pgregent restart main --pending");
    assert_false(fake.last.restarts);
    fake.state = "scheduled";
    pgregent(world, EXIT_DONE, "config set max_connections=300 --at 2100-01-01T00:00Z");
    assert_true(fake.last.restarts && fake.last.at_ms == 4102444800000);
    fake.state = "restart_pending";
    fake.reason = "cancelled";
    pgregent(world, EXIT_FAILED, "config set max_connections=400 --restart");
    fake.state = "rolled_back";
    fake.reason = "could not map anonymous shared memory";
    pgregent(world, EXIT_FAILED, "config set shared_buffers=9TB --restart --json");
    expect_text(run.err.text, fake.reason);
    expect_text(run.out.text, "\"settings_rolled_back\"");
}

static void test_two_operators_lose_nothing(void **state)
{
    struct world *world = *state;
    fake.rival = "{\"parameters\": {\"a\": \"1\"}}";
    pgregent(world, EXIT_DONE, "config set b=1");
    expect_declared(world, "parameters:\n  a: 1\n  b: 1\n");
    fake.rival = "{\"parameters\": {\"a\": \"2\", \"b\": \"1\"}}";
    pgregent_on_terminal(world, "EDITOR=/bin/sed -i 's/b: 1/b: 3/'", "", EXIT_DONE, "config edit");
    expect_declared(world, "parameters:\n  a: 2\n  b: 3\n");
    fake.rival = "{\"parameters\": {\"a\": \"2\", \"b\": \"4\"}}";
    pgregent_on_terminal(world, "EDITOR=/bin/sed -i 's/b: 3/b: 5/'", "", EXIT_REFUSED, "config edit");
    char *kept = strstr(run.out.text, "/tmp/pgregent-");
    assert_non_null(kept);
    kept[strcspn(kept, "\r\n")] = '\0';
    assert_int_equal(remove(kept), 0);
    expect_declared(world, "parameters:\n  a: 2\n  b: 4\n");
}

static void test_the_specification_has_the_settings(void **state)
{
    struct world *world = *state;
    char plain[4096], whole[8192], before[REVISION_SIZE], after[REVISION_SIZE];
    pgregent(world, EXIT_DONE, "spec");
    (void)snprintf(plain, sizeof plain, "%.4000s", run.out.text);
    assert_null(strstr(plain, "postgresql:"));
    free(specification_text(&world->api->source, &world->core, before));

    (void)snprintf(whole, sizeof whole,
                   "%spostgresql:\n  nodes:\n    pg3:\n      parameters:\n        a: '010'\n", plain);
    pgregent_as(world, "operator", whole, EXIT_DONE, "apply -f - --dry-run");
    expect_text(run.out.text, "+ postgresql.nodes.pg3.parameters.a: 010\n");
    assert_int_equal(fake.version, 0);
    pgregent_as(world, "operator", whole, EXIT_DONE, "apply -f -");
    expect_text(run.out.text, "version 1 of the settings is in effect\n");
    pgregent(world, EXIT_DONE, "spec");
    assert_string_equal(run.out.text, whole);
    free(specification_text(&world->api->source, &world->core, after));
    assert_string_not_equal(before, after);

    pgregent_as(world, "operator", whole, EXIT_DONE, "apply -f -");
    pgregent_as(world, "operator", plain, EXIT_DONE, "apply -f -");
    pgregent(world, EXIT_DONE, "node remove pg3 --force --keep-controller --yes");
    assert_int_equal(world->request.spec.n_nodes, 2);
    assert_int_equal(fake.version, 1);
    world->core.record.nodes[PG3].leaving = true;
    expect_declared(world, "{}\n");
    world->core.record.nodes[PG3].leaving = false;

    (void)snprintf(whole, sizeof whole, "%spostgresql: {}\n", plain);
    fake.state = "rolled_back";
    pgregent_as(world, "operator", whole, EXIT_FAILED, "apply -f -");
    assert_int_equal(json_object_size(fake.declaration), 0);
}

static void adopt(uv_timer_t *timer)
{
    ((struct world *)timer->data)->core.record.adopted = true;
    uv_close((uv_handle_t *)timer, NULL);
}

static void adopt_soon(struct world *world)
{
    static uv_timer_t timer;
    assert_int_equal(uv_timer_init(&world->loop, &timer), 0);
    timer.data = world;
    assert_int_equal(uv_timer_start(&timer, adopt, 1, 0), 0);
}

static void test_a_new_cluster_gets_its_settings_after_the_adoption(void **state)
{
    struct world *world = *state;
    char whole[8192];
    pgregent(world, EXIT_DONE, "spec");
    (void)snprintf(whole, sizeof whole, "%.4000spostgresql: {parameters: {a: 1}}\n", run.out.text);
    world->core.record.adopted = false;
    world->on_request = adopt_soon;
    pgregent_as(world, "operator", whole, EXIT_DONE, "apply -f -");
    expect_declared(world, "parameters:\n  a: 1\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_set_get_and_unset, open_world, close_world),
        cmocka_unit_test_setup_teardown(test_mistakes_change_nothing, open_world, close_world),
        cmocka_unit_test_setup_teardown(test_no_key_of_the_specification_passes_for_a_parameter, open_world,
                                        close_world),
        cmocka_unit_test_setup_teardown(test_a_rule_is_added_at_the_top_and_only_once, open_world,
                                        close_world),
        cmocka_unit_test_setup_teardown(test_a_dry_run_shows_each_node, open_world, close_world),
        cmocka_unit_test_setup_teardown(test_the_exit_code_tells_the_outcome, open_world, close_world),
        cmocka_unit_test_setup_teardown(test_two_operators_lose_nothing, open_world, close_world),
        cmocka_unit_test_setup_teardown(test_the_specification_has_the_settings, open_world, close_world),
        cmocka_unit_test_setup_teardown(test_a_new_cluster_gets_its_settings_after_the_adoption, open_world,
                                        close_world),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
