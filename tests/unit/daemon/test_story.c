/* The leader's log at the info level in typical states, compared with the files in logs/. The real core decides,
 * in the world of core_world.h. CONTRIBUTING.md says how to regenerate the files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"
#include "controller/service/daemon/story.h"
#include "tests/unit/core_world.h"
#include "tests/unit/daemon/golden.h"

static struct story story;
static FILE *captured;
static int standard_error;

/* NOLINTBEGIN(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp): the linker's names for --wrap. */
void __real_core_step(struct core *core, const struct event *event, uint64_t now_ms,
                      struct commands *ret_commands);
void __wrap_core_step(struct core *core, const struct event *event, uint64_t now_ms,
                      struct commands *ret_commands);

/* As daemon_feed() does. Standard error is redirected only meanwhile, because cmocka reports there. */
void __wrap_core_step(struct core *core, const struct event *event, uint64_t now_ms,
                      struct commands *ret_commands)
{
    __real_core_step(core, event, now_ms, ret_commands);
    (void)dup2(fileno(captured), STDERR_FILENO);
    story_step(&story, core, event, ret_commands, (int64_t)now_ms);
    (void)dup2(standard_error, STDERR_FILENO);
}
/* NOLINTEND(bugprone-reserved-identifier, cert-dcl37-c, cert-dcl51-cpp) */

/* The lines since the last call, without their times. */
static const char *take_log(void)
{
    static char text[1 << 15];
    char line[4096];
    size_t used = 0;
    text[0] = '\0';
    assert_int_equal(fseek(captured, 0, SEEK_SET), 0);
    while (fgets(line, sizeof line, captured) != NULL) {
        used += (size_t)snprintf(text + used, sizeof text - used, "%s", strchr(line, ' ') + 1);
        assert_true(used < sizeof text);
    }
    (void)fclose(captured);
    captured = tmpfile();
    return text;
}

static const char *expect_log(const char *name)
{
    char path[64];
    const char *text = take_log();
    (void)snprintf(path, sizeof path, "logs/%s.log", name);
    golden_expect_or_update(path, text);
    return text;
}

static struct world *adopt(void)
{
    (void)memset(&story, 0, sizeof story);
    return new_world();
}

static struct world *healthy_world(void)
{
    struct world *w = adopt();
    (void)take_log();
    return w;
}

static void test_healthy(void **state)
{
    (void)state;
    struct world *w = adopt();
    assert_null(strstr(expect_log("healthy"), "warning"));
    pass(w, 120000);
    assert_string_equal(take_log(), "");
}

static void test_one_standby_down(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    w->servers[PG2].alive = false;
    pass(w, 40000);
    w->servers[PG2].alive = true;
    pass(w, 10000);
    assert_non_null(strstr(expect_log("standby-down"), "warning standby.down cluster=main node=pg2"));
}

static void test_repair_starts_when_the_host_is_back(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    w->stuck = COMMAND_REJOIN;
    w->servers[PG1].alive = false;
    w->servers[PG1].is_off = true;
    pass(w, 20000);
    assert_int_equal(w->ran[COMMAND_REJOIN], 1);
    assert_null(strstr(take_log(), "rewind.started"));
    w->servers[PG1].is_off = false;
    pass(w, 100);
    assert_non_null(strstr(take_log(), "rewind.started cluster=main node=pg1"));
}

static void test_degraded(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    w->servers[PG2].alive = w->servers[PG3].alive = false;
    pass(w, 40000);
    w->servers[PG3].alive = true;
    pass(w, 10000);
    assert_non_null(strstr(expect_log("degraded"), "warning replication.degraded"));
}

static void test_degraded_to_a_local_standby(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    struct spec spec = the_spec();
    spec.settings.commit_site = COMMIT_SITE_OTHER;
    for (unsigned i = 0; i < spec.n_nodes; i++) {
        (void)snprintf(spec.nodes[i].site, NAME_SIZE, i == PG3 ? "west" : "east");
    }
    apply(w, spec);
    pass(w, 3000);
    w->servers[PG3].alive = false;
    pass(w, 40000);
    w->servers[PG3].alive = true;
    pass(w, 10000);
    assert_non_null(strstr(expect_log("degraded-local"), "warning replication.degraded"));
}

static void test_failover_blocked_then_forced(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    w->servers[PG1].alive = w->servers[PG2].alive = false;
    pass(w, 30000);
    assert_non_null(strstr(expect_log("failover-blocked"), "warning failover.blocked"));
    w->stuck = COMMAND_REJOIN;
    ask(w, REQUEST_FAILOVER, "", true);
    pass(w, 40000);
    const char *text = expect_log("failover-forced");
    assert_non_null(strstr(text, "may have been lost"));
    assert_null(strstr(text, "no acknowledged commit was lost"));
}

static void test_no_quorum(void **state)
{
    (void)state;
    struct quorum_story quorum = {0};
    struct raftlog_status status = {.n_peers = 2, .peers = {{.member.name = "c2"}, {.member.name = "c3"}}};
    (void)dup2(fileno(captured), STDERR_FILENO);
    for (uint64_t now_ms = 1000; now_ms < 40000; now_ms += TICK_MS) {
        bool is_election = now_ms<3000, is_outage = now_ms> 10000 && now_ms < 30000;
        status.leader_id = is_election || is_outage ? 0 : 2;
        story_quorum(&quorum, &status, now_ms, 3000);
    }
    (void)dup2(standard_error, STDERR_FILENO);
    assert_non_null(strstr(expect_log("no-quorum"), "warning raft.no_quorum"));
}

static void test_paused(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    ask(w, REQUEST_PAUSE, "", false);
    pass(w, 30000);
    w->servers[PG1].alive = false;
    pass(w, 10000);
    w->servers[PG1].alive = true;
    pass(w, 3000);
    ask(w, REQUEST_RESUME, "", false);
    assert_non_null(strstr(expect_log("paused"), "warning failover.blocked"));
}

static void test_recloning(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    ask(w, REQUEST_RECLONE, "pg3", false);
    pass(w, 15000);
    assert_non_null(strstr(expect_log("recloning"), "clone.completed"));
}

static void test_failover(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    w->servers[PG3].position.lsn = w->servers[PG1].position.lsn = 0x6000;
    w->servers[PG1].alive = false;
    pass(w, 15000);
    assert_non_null(
        strstr(expect_log("failover"), "pg3 replaced pg1 as the primary; no acknowledged commit was lost"));
}

static void test_asynchronous_failover_promises_nothing(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    struct spec spec = the_spec();
    spec.settings.acks = 0;
    apply(w, spec);
    pass(w, 5000);
    w->servers[PG1].alive = false;
    pass(w, 15000);
    const char *text = take_log();
    assert_non_null(strstr(text, "warning failover.completed"));
    assert_null(strstr(text, "no acknowledged commit was lost"));
    assert_null(strstr(text, "can no longer acknowledge"));
}

static void test_switchover(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 15000);
    assert_null(strstr(expect_log("switchover"), "warning"));
}

static void test_rollback(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    w->failing = COMMAND_FREEZE;
    ask(w, REQUEST_SWITCHOVER, "pg2", false);
    pass(w, 30000);
    assert_non_null(strstr(expect_log("rollback"), "warning switchover.rolled_back"));
}

static void test_replayed_entries_are_not_news(void **state)
{
    (void)state;
    struct world *w = healthy_world();
    feed(w, &(struct event){.kind = EVENT_ROLE, .leads = false, .term = 7});
    struct entry entry = {.kind = ENTRY_PAUSE, .version = w->core.record.version, .time_ms = 1};
    feed(w, &(struct event){.kind = EVENT_APPLIED, .entry = &entry});
    assert_true(w->core.record.paused);
    assert_string_equal(take_log(), "");
    entry = (struct entry){
        .kind = ENTRY_RESUME, .version = w->core.record.version, .time_ms = (int64_t)w->now_ms};
    feed(w, &(struct event){.kind = EVENT_APPLIED, .entry = &entry});
    assert_non_null(strstr(take_log(), "cluster.resumed"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_healthy),
        cmocka_unit_test(test_one_standby_down),
        cmocka_unit_test(test_repair_starts_when_the_host_is_back),
        cmocka_unit_test(test_degraded),
        cmocka_unit_test(test_degraded_to_a_local_standby),
        cmocka_unit_test(test_failover_blocked_then_forced),
        cmocka_unit_test(test_no_quorum),
        cmocka_unit_test(test_paused),
        cmocka_unit_test(test_recloning),
        cmocka_unit_test(test_failover),
        cmocka_unit_test(test_asynchronous_failover_promises_nothing),
        cmocka_unit_test(test_switchover),
        cmocka_unit_test(test_rollback),
        cmocka_unit_test(test_replayed_entries_are_not_news),
    };
    standard_error = dup(STDERR_FILENO);
    captured = tmpfile();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
