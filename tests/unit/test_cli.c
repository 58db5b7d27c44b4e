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

#include "cli_run.h"

static void expect_nothing_asked(const struct world *world)
{
    assert_int_equal(world->request.kind, REQUEST_NONE);
}

/* --- Looking */

static void test_status_is_a_table_for_people_and_json_for_scripts(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_DONE, "status");
    expect_text(run.out.text, "main: accepting writes on primary pg1\n");
    pgregent(world, EXIT_DONE, "status main --output json");
    expect_text(run.out.text, "  \"cluster\": \"main\",\n");
    pgregent(world, EXIT_DONE, "explain main");
    expect_text(run.out.text, "a forced failover would lose: ");
    assert_null(strstr(run.out.text, "lose: 0 bytes"));
    pgregent(world, EXIT_DONE, "controller list");
    expect_text(run.out.text, "c1          1   leader");
    expect_text(run.out.text, "yes  0       0.2.0    2\n");
    pgregent(world, EXIT_DONE, "history main");
    expect_text(run.out.text, "there has been no failover or switchover\n");

    world->core.record.nodes[PG3].duty = DUTY_REJOIN;
    (void)strcpy(world->core.record.nodes[PG3].duty_why, "was the primary before");
    pgregent(world, EXIT_DONE, "status");
    expect_text(run.out.text,
                "pg3 has yet to rejoin as a standby of pg1\n  DETAIL: was the primary before\n");
}

static void test_history_tells_a_recovery_whole(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    record->n_history = 1;
    record->history[0] = (struct recovery){
        .id = 3,
        .step = STEP_CLOSED,
        .epoch = 7,
        .attempts = 1,
        .cause = "pg3 is down",
        .n_witnesses = 1,
        .witnesses = {{1, VERDICT_DOWN, "connection refused"}},
        .began_ms = 1000,
        .old_primary_name = "pg3",
        .candidate_name = "pg1",
        .n_frozen = 1,
        .frozen = {{"pg2", 7, {3, 0x4000000}}},
        .step_time_ms = {[STEP_BEGUN] = 1000, [STEP_REVOKED] = 1120, [STEP_COMMITTED] = 1450}};
    record->n_ledger = 1;
    record->ledger[0] = (struct hook_result){
        .name = "vip", .event = HOOK_SWITCH, .epoch = 7, .output = "a\nlast", .time_ms = 1100};
    record->n_notices = 1;
    record->notices[0] = (struct notice){.time_ms = 900, .text = "pg2 is drained by ann"};
    pgregent(world, EXIT_DONE, "history main");
    expect_text(run.out.text, "failover 3 from pg3 to pg1, at 1970-01-01 00:00:01 UTC\n  cause: pg3 is down\n"
                              "  writes stopped: at least 0.4 s\n  acknowledged commits lost: none\n");
    record->history[0].down_ms = 1520;
    record->history[0].is_asynchronous = true;
    record->history[0].old_primary = 2;
    pgregent(world, EXIT_DONE, "history main");
    expect_text(
        run.out.text,
        "  writes stopped: at most 2.0 s\n  acknowledged commits lost: possibly some (asynchronous)\n");
    pgregent(world, EXIT_DONE, "history main 3");
    expect_text(run.out.text, "cause           pg3 is down\n");
    expect_text(run.out.text, "down    connection refused\n");
    expect_text(run.out.text, "revoked    120ms  1970-01-01T00:00:01.120Z  standbys detached\n");
    expect_text(run.out.text, "pg2      7      3         0/4000000\n");
    pgregent(world, EXIT_DONE, "hooks main");
    expect_text(run.out.text, "last\n");
    pgregent(world, EXIT_DONE, "hooks main run vip switch");
    assert_int_equal(world->request.event, HOOK_SWITCH);
    pgregent(world, EXIT_USAGE, "hooks main run vip");
    pgregent(world, EXIT_DONE, "events");
    expect_text(run.out.text, "00.900Z  main  pg2 is drained by ann\n"
                              "1970-01-01T00:00:01.000Z  main  failover 3: started\n"
                              "1970-01-01T00:00:01.100Z  main  hook vip switch retrying, epoch 7\n"
                              "1970-01-01T00:00:01.120Z  main  failover 3: standbys detached\n");
    pgregent(world, EXIT_DONE, "events --output json");
    expect_text(run.out.text, "\"what\":\"failover 3 revoked\"");
}

/* --- Exit codes */

#define FIFTY "01234567890123456789012345678901234567890123456789"

static void test_wrong_usage_is_told_before_anything_is_asked(void **state)
{
    struct world *world = *state;
    static const struct {
        const char *arguments, *message;
    } cases[] = {
        {"", ""},
        {"stats", "there is no command \"stats\""},
        {"switchover main pg2", "usage: pgregent switchover [CLUSTER]"},
        {"switchover main --reason x", "\"switchover\" has no option --reason"},
        {"switchover main --tow pg2", "--tow"},
        {"switchover Main", "\"Main\" is not a name"},
        {"pause main", "--reason TEXT is missing"},
        {"node break main pg1",
         "usage: pgregent node rejoin|reclone|fence|unfence|drain|release [CLUSTER] NODE"},
        {"apply -f /nowhere", "/nowhere: No such file or directory"},
        {"status --output xml", "output: expected text or json, not \"xml\""},
        {"status --timeout 5", "timeout: expected a duration such as 30s, not \"5\""},
        {"switchover main --deadline 5", "--deadline: expected a duration"},
        {"pause main --reason x --for 2months", "--for: expected a duration"},
        {"controller add c4 --peer 10.0.0.14 --api 10.0.0.14:7432", "--peer: expected host:port"},
        {"status --endpoints 10.0.0.11",
         "endpoints: expected host:port or [address]:port, not \"10.0.0.11\""},
        {"controller remove c2 --peer a:1", "only \"controller add\" has"},
        {"node fence main pg2 --undo", "Only drain has"},
        {"hooks main --wait", "usage: pgregent hooks"},
        {"status main --wait --watch", "usage: pgregent status [CLUSTER] --wait"},
        {"switchover main --to pg2 --to pg3", "--to is given twice"},
        {"switchover main --dry-run --wait", "cannot be combined"},
        {"switchover main --skip-hook a,b", "is not a name"},
        {"failover main --dry-run", "has no option --dry-run"},
        {"pause main --reason x --for soon", "expected a duration"},
        {"pause main --reason a\nb", "single line"},
        {"pause main --reason " FIFTY FIFTY FIFTY FIFTY FIFTY FIFTY, "300 bytes, and the limit is 255"},
        {"resume " FIFTY, "the limit for a name is 40"},
        {"switchover main --at noon", "--at: expected a time such as"},
        {"switchover main --at 03:30UTC+1", "--at: \"03:30UTC+1\" is ambiguous"},
        {"backup setup main --full-every 1M", "M could mean minutes or months"},
        {"switchover main --at 2001-01-01T00:00Z", "is in the past"},
        {"switchover main --at +1h --dry-run", "cannot be combined"},
        {"switchover main --cancel --to pg2", "without other options"},
        {"restart main --cancel --dry-run", "without other options"},
        {"restart main --node=", "--node needs a name"},
        {"ui --port 70000", "expected a number up to 65535"},
        {"archive main", "usage: pgregent archive acknowledge [CLUSTER]"},
        {"controller add c4", "usage: pgregent controller add NAME --peer HOST:PORT --api HOST:PORT"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        pgregent(world, EXIT_USAGE, cases[i].arguments);
        expect_text(run.err.text, cases[i].message);
    }
    expect_nothing_asked(world);
    pgregent(world, EXIT_DONE, "help");
    pgregent(world, EXIT_DONE, "switchover --help");
    expect_text(run.out.text, "Usage: pgregent switchover [CLUSTER]\n");
}

static void test_a_refusal_exits_with_3(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_REFUSED, "explain other");
    expect_text(run.err.text, "pgregent: there is no cluster other\n");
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
    pgregent(world, EXIT_UNKNOWN, TEXT("check main --endpoints %s,127.0.0.1:1", world->address));
    expect_text(run.err.text, "there is no leader");
    pgregent(world, EXIT_UNKNOWN, "status");
    expect_text(run.out.text, "no leader");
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
                                         .epoch = record->epoch,
                                         .step = STEP_BEGUN,
                                         .attempts = 1,
                                         .rolled_back = id == 2,
                                         .kind = RECOVERY_SWITCHOVER,
                                         .old_primary_name = "pg1",
                                         .began_ms = 1000,
                                         .step_time_ms[STEP_BEGUN] = 1000};
    (void)snprintf(record->recovery.candidate_name, NAME_SIZE, "%s", id == 2 ? "pg1" : "pg2");
    (void)snprintf(record->recovery.again, TEXT_SIZE, "%s",
                   id == 2 ? "hook pooler did not pause in time" : "");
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
    expect_text(run.out.text, "     0ms  begun      stopping writes on pg1\n"
                              "    10ms  revoked    the standbys are detached from pg1\n"
                              "    20ms  chosen     pg2 is to be the primary\n"
                              "    30ms  promoting  promoting pg2\n"
                              "    40ms  promoted   pg2 runs as a primary and waits for its standbys\n"
                              "    50ms  committed  pg2 accepts writes\n"
                              "    60ms  closed     finished\n"
                              "pg2 is the primary of main\n");
    assert_string_equal(world->request.node, "pg2");
    assert_int_equal(world->request.duration_ms, 20000);
    pgregent(world, EXIT_FAILED, "switchover main");
    expect_text(run.err.text,
                "rolled back: pg1 is the primary, as before\n  DETAIL: hook pooler did not pause in time\n");
    world->on_request = NULL;
    pgregent(world, EXIT_DONE, "switchover main --dry-run --skip-hook vip --skip-hook vip");
    assert_string_equal(world->request.skip_hooks, "vip,vip");
    assert_true(world->request.flag);
}

static void test_a_move_is_over_although_a_hook_never_succeeds(void **state)
{
    struct world *world = *state;
    world->on_request = on_move;
    world->core.record.recovery.id = 2;
    pgregent(world, EXIT_DONE, "switchover main");
    expect_text(run.out.text, "pg2 accepts writes\npg2 is the primary of main\n");
    expect_text(run.err.text, "hook vip@c2 has not succeeded yet for the event switch\n");
    expect_text(run.err.text, "new primary yet\n  DETAIL: vip@c2: no route to host\n");
    pgregent(world, EXIT_DONE, "switchover main");
    expect_text(run.out.text, "pg2 accepts writes\npg2 was the primary of main until another failover");
}

static void test_data_loss_has_a_price_tag_and_a_question(void **state)
{
    struct world *world = *state;
    pgregent_as(world, "operator", "n\n", EXIT_REFUSED, "failover main --accept-data-loss");
    expect_text(run.err.text, "This may lose commits: ");
    assert_null(strstr(run.err.text, "commits: 0 bytes"));
    expect_text(run.err.text, "nothing was changed");
    world->core.record.nodes[PG3].spec.promote = PROMOTE_NEVER;                 /* Taken as it is, then. */
    pgregent(world, EXIT_REFUSED, "failover main --to pg3 --accept-data-loss"); /* Nobody there to answer. */
    expect_text(run.err.text, "16777216 bytes");
    expect_nothing_asked(world);
    pgregent(world, EXIT_DONE, "failover main --to pg3 --accept-data-loss --yes");
    assert_int_equal(world->request.kept_lsn, 0x4000000);
    world->on_request = on_move;
    world->core.record.committed_epoch = 7;
    pgregent_on_terminal(world, NULL, "y\n", EXIT_DONE, "failover main --accept-data-loss");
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
    pgregent(world, EXIT_DONE, "forget main --yes");
    assert_string_equal(run.err.text, "");
    world->core.record.nodes[PG2].duty = DUTY_RECLONE;
    world->core.attached = world->core.streaming = NODE_BIT(PG2);
    pgregent(world, EXIT_DONE, "forget main --yes");
    expect_text(run.err.text, "warning: pg2 was waiting for a rewind or re-clone");
    expect_text(run.err.text, "warning: pg3 was not streaming from the primary");
    world->code = ERR_REFUSED;
    pgregent(world, EXIT_REFUSED, "forget main --release --yes");
    assert_null(strstr(run.err.text, "warning"));
}

/* --- Terminals */

static void test_destructive_commands_ask_on_a_terminal(void **state)
{
    struct world *world = *state;
    static const char *const commands[] = {
        "switchover main",     "failover main", "node reclone main pg2", "node rejoin main pg2",
        "node fence main pg2", "forget main",   "controller remove c2"};
    world_see(world, PG1, VERDICT_DOWN, 0x5000000);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        char with_yes[80];
        (void)snprintf(with_yes, sizeof with_yes, "%s --yes", commands[i]);
        world->request.kind = REQUEST_NONE;
        pgregent_on_terminal(world, NULL, "\n", EXIT_REFUSED, commands[i]);
        expect_text(run.out.text, "Continue? [y/N]");
        assert_true(world->request.kind == REQUEST_NONE || world->is_dry_run);
        assert_string_equal(world->member.name, "");
        pgregent_on_terminal(world, NULL, "y\n", EXIT_DONE, commands[i]);
        pgregent_on_terminal(world, NULL, "n\n", EXIT_DONE, with_yes);
    }
    pgregent_on_terminal(world, NULL, "n\n", EXIT_DONE, "switchover main --dry-run");
    pgregent_on_terminal(world, NULL, "n\n", EXIT_DONE, "node drain main pg2");
}

static void test_a_switchover_shows_its_impact_before_it_asks(void **state)
{
    struct world *world = *state;
    world->problems = "{\"level\":\"warning\",\"message\":\"a backup\",\"hint\":\"Wait.\"}";
    pgregent(world, EXIT_DONE, "switchover main --dry-run");
    expect_text(run.out.text, "warning: a backup\n  HINT: Wait.\n");
    pgregent_on_terminal(world, "NO_COLOR=1", "n\n", EXIT_REFUSED, "switchover main --to pg3");
    expect_text(run.out.text, "warning: a backup");
    expect_text(strstr(run.out.text, "warning: a backup"), "Continue? [y/N]");
    assert_true(world->is_dry_run);
    assert_string_equal(world->request.node, "pg3");

    world->code = ERR_REFUSED;
    pgregent_on_terminal(world, NULL, "y\n", EXIT_REFUSED, "switchover main");
    assert_null(strstr(run.out.text, "Continue?"));
    assert_true(world->is_dry_run);
}

static void test_color_needs_a_terminal_and_yields_to_no_color(void **state)
{
    struct world *world = *state;
    pgregent_on_terminal(world, NULL, "", EXIT_DONE, "status");
    expect_text(run.out.text, "\033[32maccepting writes\033[0m");
    pgregent_on_terminal(world, "NO_COLOR=1", "", EXIT_DONE, "status");
    expect_text(run.out.text, "main: accepting writes");
    assert_null(strchr(run.out.text, '\033'));
}

static void test_user_text_cannot_control_the_terminal(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    static const char text[] = "\033[31mr\xc3\xa9\r\xc2\x9b HINT: end";
    static const char *const commands[] = {"status", "explain main", "events", "hooks main"};
    record->paused = true;
    record->n_notices = record->n_ledger = 1;
    record->notices[0].time_ms = record->ledger[0].time_ms = 1;
    (void)memcpy(record->pause_reason, text, sizeof text);
    (void)memcpy(record->notices[0].text, text, sizeof text);
    (void)memcpy(record->ledger[0].output, text, sizeof text);
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        pgregent(world, EXIT_DONE, commands[i]);
        expect_text(run.out.text, "\\x1b[31mr\xc3\xa9\\x0d\\u009b HINT: end");
        assert_null(strpbrk(run.out.text, "\033\r\x9b"));
    }
    pgregent(world, EXIT_DONE, "status --output json");
    assert_null(strpbrk(run.out.text, "\033\r\x9b"));
}

/* --- Waiting */

static void on_cloned(uv_timer_t *timer)
{
    struct world *world = timer->data;
    struct record *record = &world->core.record;
    if (record->n_ledger == 0) {
        record->nodes[PG3].duty = DUTY_NONE;
        world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
    } else {
        record->ledger[0].final = true;
    }
    uv_close((uv_handle_t *)timer, NULL);
}

/* The clone ends a little later: badly if the ledger has an attempt at it. */
static void on_reclone(struct world *world)
{
    world->core.record.nodes[PG3].duty = DUTY_RECLONE;
    world->core.tasks[COMMAND_REJOIN][PG3].state = TASK_RUNNING;
    world_stream(world, NODE_BIT(PG2));
    assert_int_equal(uv_timer_init(&world->loop, &steps), 0);
    steps.data = world;
    assert_int_equal(uv_timer_start(&steps, on_cloned, 300, 0), 0);
}

static void test_a_long_operation_starts_and_can_be_waited_for(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    pgregent(world, EXIT_DONE, "node reclone main pg3 --yes");
    expect_text(run.out.text,
                "does that in the background\n  HINT: Follow it with \"pgregent status main --wait\".\n");
    world->on_request = on_reclone;
    pgregent(world, EXIT_DONE, "node reclone main pg3 --yes --wait");
    assert_int_equal(record->nodes[PG3].duty, DUTY_NONE);
    expect_text(run.out.text, "pg3 is re-cloned and streaming");
    record->ledger[record->n_ledger++] = (struct hook_result){
        .name = "node", .event = HOOK_RECLONE, .epoch = 7, .node = "pg3", .output = "disk full"};
    pgregent(world, EXIT_FAILED, "node reclone main pg3 --yes --wait");
    expect_text(run.err.text, "pg3 could not be re-cloned\n  DETAIL: disk full\n");
    pgregent(world, EXIT_FAILED, "status main --wait");
}

/* The cluster as release 0.1.0 shows it. */
static void test_status_reads_an_older_controller(void **state)
{
    struct world *world = *state;
    world->raft.is_leader = false;
    world->raft.leader_id = 2;
    world->leader_status = 200;
    world->leader_body =
        "{\"cluster\": \"main\", \"phase\": \"steady\", \"primary\": \"pg1\", \"leader\": \"c2\","
        "\"rule\": {\"acks\": 1, \"list\": \"ANY 1 (a)\"}, \"warnings\": [\"paused: x\"],"
        "\"failover_ready\": {\"ready\": true, \"reason\": \"yes, unless\"},"
        "\"nodes\": [{\"name\": \"pg1\", \"role\": \"primary\", \"health\": \"up\"}]}";
    pgregent(world, EXIT_DONE, "status main");
    expect_text(run.out.text,
                "main: may not be accepting writes: a controller of release 0.1.0 does not test that\n"
                "protected: yes, each commit waits for 1 standby\n"
                "can fail over now: yes, unless\n");
    expect_text(run.out.text, "warning: paused: x\n");
}

/* --- Problems */

static void answer_as_leader(struct world *world, int status, const char *body)
{
    world->raft.is_leader = false;
    world->raft.leader_id = 2;
    world->leader_status = status;
    world->leader_body = body;
}

static void test_an_error_is_printed_in_its_parts(void **state)
{
    struct world *world = *state;
    answer_as_leader(
        world, 409,
        "{\"code\": \"REFUSED\", \"reason_code\": \"x\", \"message\": \"a HINT: b\", \"detail\": \"c\","
        "\"hint\": \"d\"}");
    pgregent(world, EXIT_REFUSED, "resume main");
    assert_string_equal(run.err.text, "pgregent: a HINT: b\n  DETAIL: c\n  HINT: d\n");
    pgregent(world, EXIT_REFUSED, "resume main --json");
    expect_text(run.out.text, "\"reason_code\": \"x\"");
    pgregent(world, EXIT_UNKNOWN, "resume main --json --endpoints 127.0.0.1:1");
    expect_text(run.out.text, "\"reason_code\": \"no_controller_answers\",\n  \"subject\": \"127.0.0.1:1\"");
    expect_text(run.err.text, "HINT: No controller answered.");
    pgregent(world, EXIT_USAGE, "pause main --json");
    assert_string_equal(run.out.text, "");
}

static void test_what_an_older_controller_says_is_not_lost(void **state)
{
    struct world *world = *state;
    answer_as_leader(world, 400,
                     "{\"code\": \"INVALID\", \"message\": \"unknown argument\", \"hint\": null}");
    pgregent(world, EXIT_REFUSED, "resume main");
    expect_text(run.err.text, "unknown argument\n  HINT: A controller runs an older release.");
    answer_as_leader(world, 200, "{\"message\": \"version 9; warning: no primary\", \"recovery\": null}");
    pgregent(world, EXIT_DONE, "resume main");
    expect_text(run.err.text, "warning: no primary\n");
    answer_as_leader(world, 200,
                     "{\"message\": \"version 9\", \"recovery\": null, \"warning\": {\"message\": \"a\"}}");
    pgregent(world, EXIT_DONE, "resume main");
    assert_string_equal(run.err.text, "warning: a\n");
}

static void test_consequences_stand_briefly_under_their_cause(void **state)
{
    struct world *world = *state;
    answer_as_leader(world, 200,
                     "{\"leader\": \"c2\", \"controllers\": [], \"problems\": ["
                     "{\"level\": \"error\", \"message\": \"a\", \"hint\": \"A\", \"cause\": null},"
                     "{\"level\": \"error\", \"message\": \"b\", \"hint\": \"B\", \"cause\": {}},"
                     "{\"level\": \"warning\", \"message\": \"c\", \"hint\": \"C\", \"cause\": {}},"
                     "{\"level\": \"notice\", \"message\": \"d\", \"cause\": null}]}");
    pgregent(world, EXIT_DONE, "status main");
    expect_text(run.out.text,
                "error: a\n  HINT: A\n  CONSEQUENCES:\n  - error: b\n    HINT: B\n  - c\nnotice: d\n");
    pgregent(world, EXIT_DONE, "explain main");
    expect_text(run.out.text, "  - c\n    HINT: C\nnotice: d\n");
}

#define NOT_READY(state)                                                                                                \
    "{\"leader\": \"c2\", \"controllers\": [], \"writes\": {\"acks\": 1}, \"failover_ready\": {\"ready\": false," state \
    "}}"

static void test_only_a_blocked_failover_leaves_the_primary_unreplaced(void **state)
{
    struct world *world = *state;
    answer_as_leader(world, 200,
                     NOT_READY("\"state\": \"blocked\", \"problem\": {\"message\": \"a\", \"hint\": \"A\"}"));
    pgregent(world, EXIT_DONE, "status main");
    expect_text(
        run.out.text,
        "would not be replaced (commits are still synchronous)\ncan fail over now: no: a\n  HINT: A\n");
    answer_as_leader(world, 200, NOT_READY("\"state\": \"limited\", \"problem\": {\"message\": \"a\"}"));
    pgregent(world, EXIT_DONE, "status main");
    expect_text(run.out.text, "but a failover may have problems\ncan fail over now: partly: a\n");
    answer_as_leader(world, 200, NOT_READY("\"reason\": \"a\""));
    pgregent(world, EXIT_DONE, "status main");
    expect_text(run.out.text,
                "might not be replaced (commits are still synchronous)\ncan fail over now: no: a\n");
}

#define REJOINING(phase)                                                                                     \
    "{\"leader\": \"c2\", \"controllers\": [], \"nodes\": [{\"name\": \"pg1\", \"duty\": \"rejoin\","        \
    "\"repair\": \"running\", \"progress\": {\"operation\": \"rewind\", \"phase\": \"" phase "\"}}]}"

static void test_a_rejoin_is_a_rewind_only_while_pg_rewind_runs(void **state)
{
    struct world *world = *state;
    answer_as_leader(world, 200, REJOINING("starting"));
    pgregent(world, EXIT_DONE, "status main");
    expect_text(run.out.text, "rejoining\n\npg1: rejoin: starting\n");
    assert_null(strstr(run.out.text, "rewind"));
    answer_as_leader(world, 200, REJOINING("rewinding"));
    pgregent(world, EXIT_DONE, "status main");
    expect_text(run.out.text, "rewinding\n\npg1: rewind: rewinding\n");
}

/* --- Without the name of the cluster */

static void test_a_single_cluster_needs_no_name(void **state)
{
    struct world *world = *state;
    static const char *const queries[] = {"explain", "history", "hooks", "spec", "check", "status --wait"};
    static const struct {
        const char *arguments;
        enum request_kind kind;
        const char *node;
    } changes[] = {
        {"switchover --to pg2", REQUEST_SWITCHOVER, "pg2"},
        {"failover --yes", REQUEST_FAILOVER, ""},
        {"pause --reason x", REQUEST_PAUSE, ""},
        {"resume", REQUEST_RESUME, ""},
        {"node drain pg3", REQUEST_DRAIN, "pg3"},
        {"forget --yes", REQUEST_FORGET, ""},
    };
    for (size_t i = 0; i < sizeof queries / sizeof queries[0]; i++) {
        pgregent(world, EXIT_DONE, queries[i]);
    }
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        pgregent(world, EXIT_DONE, changes[i].arguments);
        assert_int_equal(world->request.kind, changes[i].kind);
        assert_string_equal(world->request.node, changes[i].node);
    }
    pgregent(world, EXIT_DONE, "hooks run vip switch");
    assert_int_equal(world->request.event, HOOK_SWITCH);
    pgregent(world, EXIT_DONE, "hooks retry vip");
    expect_text(run.out.text, "hook vip has started");
    pgregent(world, EXIT_REFUSED, "node remove pg9");
    expect_text(run.err.text, "main has no node pg9");
    world->core.record.n_history = 1;
    world->core.record.history[0] = (struct recovery){.id = 4, .step = STEP_CLOSED, .epoch = 7};
    pgregent(world, EXIT_DONE, "history 4");
    expect_text(run.out.text, "failover 4, epoch 7: finished\n");
}

static void test_the_name_of_a_cluster_means_that_cluster(void **state)
{
    struct world *world = *state;
    pgregent(world, EXIT_REFUSED, "history other");
    expect_text(run.err.text, "there is no cluster other");
    (void)strcpy(world->core.cluster, "pg3"); /* Like one of its nodes. */
    pgregent(world, EXIT_USAGE, "node reclone pg3");
    pgregent(world, EXIT_USAGE, "node remove pg3");
    (void)strcpy(world->core.cluster, "retry");
    pgregent(world, EXIT_USAGE, "hooks retry vip");
    expect_nothing_asked(world);
    (void)strcpy(world->core.cluster, "4");
    pgregent(world, EXIT_DONE, "history 4");
    expect_text(run.out.text, "there has been no failover or switchover\n");
    (void)strcpy(world->core.cluster, "run");
    pgregent(world, EXIT_DONE, "hooks run retry vip");
    expect_text(run.out.text, "hook vip has started");
}

static void test_no_cluster_is_guessed(void **state)
{
    struct world *world = *state;
    static const char *const commands[] = {"explain",
                                           "history 4",
                                           "hooks",
                                           "hooks retry vip",
                                           "spec",
                                           "check",
                                           "status --wait",
                                           "switchover",
                                           "failover",
                                           "resume",
                                           "restart",
                                           "stop",
                                           "start",
                                           "forget",
                                           "node drain pg3",
                                           "node remove pg3",
                                           "node add pg4 --address a",
                                           "pause --reason x",
                                           "rotate passwords",
                                           "archive acknowledge"};
    answer_as_leader(
        world, 200,
        "[{\"cluster\": \"main\", \"leader\": \"c2\"}, {\"cluster\": \"shop\", \"leader\": \"c2\"}]");
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        pgregent(world, EXIT_USAGE, commands[i]);
        expect_text(run.err.text, "pgregent: there are several clusters: main, shop\n");
    }
    world->leader_body = "[]";
    pgregent(world, EXIT_REFUSED, "resume");
    expect_text(run.err.text, "manages no clusters");
    world->raft.leader_id = 0;
    world->leader_status = 0;
    pgregent(world, EXIT_UNKNOWN, "resume");
    expect_text(run.err.text, "there is no leader, so nothing was changed");
    pgregent(world, EXIT_DONE, "explain");
    expect_nothing_asked(world);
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
    expect_text(
        run.out.text,
        "error: pg4: no replication role\n  HINT: Fix it as follows.\n    CREATE ROLE a;\n    GRANT b;\n");
    world->findings[0] = (struct finding){.node = "pg1", .level = FINDING_OK, .what = "wal_level is replica"};
    pgregent(world, EXIT_DONE, "check main");
    assert_string_equal(run.out.text, "cluster main: 1 check passed, 0 warnings, 0 errors\n");
    pgregent(world, EXIT_DONE, "check main --verbose");
    expect_text(run.out.text, "ok: pg1: wal_level is replica\n");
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
    expect_text(run.out.text, "main: accepting writes");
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

static void test_a_scheduled_switchover_reaches_the_leader_whole(void **state)
{
    struct world *world = *state;
    world->code = ERR_OK;
    world->text = "version 9";
    pgregent_on_terminal(world, NULL, "n\n", EXIT_REFUSED, "switchover main --at 2999-01-31T02:30+01");
    expect_text(run.out.text, "to the best standby at 2999-01-31 01:30:00 UTC, in ");
    expect_nothing_asked(world);
    pgregent(world, EXIT_DONE, "switchover main --at +50s --to pg2 --deadline 20s --skip-hook vip");
    assert_int_equal(world->request.kind, REQUEST_SCHEDULE);
    assert_string_equal(world->request.schedule.node, "pg2");
    assert_string_equal(world->request.schedule.skip_hooks, "vip");
    assert_int_equal(world->request.schedule.deadline_ms, 20000);
    pgregent(world, EXIT_DONE, "switchover main --cancel");
    assert_int_equal(world->request.schedule.at_ms, 0);
}

static void test_a_restart_that_is_not_confirmed_stays_a_plan(void **state)
{
    struct world *world = *state;
    world->code = ERR_OK;
    world->text =
        "{\"plan\": \"pg1.1\", \"steps\": [{\"node\": \"pg2\", \"role\": \"standby\"}], \"warnings\": [\"w\"]}";
    pgregent_on_terminal(world, "NO_COLOR=1", "n\n", EXIT_REFUSED, "restart main --node pg2 --pending");
    expect_text(run.out.text, "1. standby pg2\r\nwarning: w");
    assert_int_equal(world->request.kind, REQUEST_RESTART);
    assert_true(world->request.flag && world->request.pending_only);
    assert_string_equal(world->request.node, "pg2");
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
        TEST(test_destructive_commands_ask_on_a_terminal),
        TEST(test_a_switchover_shows_its_impact_before_it_asks),
        TEST(test_color_needs_a_terminal_and_yields_to_no_color),
        TEST(test_user_text_cannot_control_the_terminal),
        TEST(test_a_long_operation_starts_and_can_be_waited_for),
        TEST(test_status_reads_an_older_controller),
        TEST(test_an_error_is_printed_in_its_parts),
        TEST(test_what_an_older_controller_says_is_not_lost),
        TEST(test_consequences_stand_briefly_under_their_cause),
        TEST(test_only_a_blocked_failover_leaves_the_primary_unreplaced),
        TEST(test_a_rejoin_is_a_rewind_only_while_pg_rewind_runs),
        TEST(test_a_single_cluster_needs_no_name),
        TEST(test_the_name_of_a_cluster_means_that_cluster),
        TEST(test_no_cluster_is_guessed),
        TEST(test_apply_shows_the_difference_first),
        TEST(test_a_file_at_home_spares_the_options),
        TEST(test_certificates_take_no_controller),
        TEST(test_a_scheduled_switchover_reaches_the_leader_whole),
        TEST(test_a_restart_that_is_not_confirmed_stays_a_plan),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
