/* What each command does about consent: with a no, with silence, and on a terminal. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <cmocka.h>

#include "base/names.h"
#include "base/text.h"
#include "cli_run.h"
#include "cluster/agent_protocol.h"
#include "controller/reconcilers/report.h"

#define SPEC                                                                                                 \
    "cluster: main\n"                                                                                        \
    "nodes: [{name: pg1, host: 10.0.1.1}, {name: pg2, host: 10.0.1.2}, {name: pg3, host: 10.0.1.3}]\n"

enum stakes {
    READS,   /* A no does not concern it. */
    CHANGES, /* It loses nothing, and never asks. */
    ASKS,    /* It loses nothing, and asks on a terminal. */
    LOSES,   /* It deletes data or discards commits. */
    APART,   /* It works on the host itself, or does not end. The integration tests run it. */
};

static void stop_primary(struct world *world)
{
    world_see(world, PG1, VERDICT_DOWN, 0x5000000);
}

static void plan_restart(struct world *world)
{
    world->text = "{\"plan\": \"pg1.1\", \"steps\": [{\"node\": \"pg2\", \"role\": \"standby\"}]}";
}

static void hold_standby(struct world *world)
{
    struct record *record = &world->core.record;
    record->settings.on_loss = ON_LOSS_HOLD;
    record->nodes[PG2].duty = DUTY_REJOIN;
    record->n_ledger = 1;
    record->ledger[0] = (struct hook_result){
        .node = "pg2", .event = HOOK_REJOIN, .epoch = record->epoch, .exit_code = AGENT_HELD, .final = true};
}

static void fill_repository(struct world *world)
{
    world->text = "{\"backups\": 3, \"is_new\": true, \"expiring_backups\": 2}";
}

/* Each command of --help needs a row, and so does each option that changes the stakes. */
static const struct row {
    const char *command, *arguments;
    enum stakes stakes;
    void (*prepare)(struct world *world);
} rows[] = {
    {"status", "", READS, NULL},
    {"explain", "", READS, NULL},
    {"history", "", READS, NULL},
    {"events", "", READS, NULL},
    {"check", "", READS, NULL},
    {"spec", "", READS, NULL},
    {"config get", "", READS, NULL},
    {"config diff", "", READS, NULL},
    {"config history", "", READS, NULL},
    {"backup list", "", READS, NULL},
    {"controller", "list", READS, NULL},
    {"switchover", "--dry-run", READS, NULL},

    {"pause", "--reason x", CHANGES, NULL},
    {"resume", "", CHANGES, NULL},
    {"start", "", CHANGES, NULL},
    {"switchover", "--cancel", CHANGES, NULL},
    {"restart", "--cancel", CHANGES, NULL},
    {"node", "unfence pg2", CHANGES, NULL},
    {"node", "drain pg2", CHANGES, NULL},
    {"node add", "pg4 --address 10.0.1.4", CHANGES, NULL},
    {"hooks", "run vip switch", CHANGES, NULL},
    {"controller", "transfer c2", CHANGES, NULL},
    {"apply", "-f main.yaml", CHANGES, NULL},
    {"config set", "work_mem=1MB", CHANGES, NULL},
    {"config unset", "work_mem", CHANGES, NULL},
    {"config edit", "-f main.yaml", CHANGES, NULL},
    {"config adopt", "", CHANGES, NULL},
    {"backup now", "", CHANGES, NULL},
    {"backup prove", "", CHANGES, NULL},
    {"restore", "--to latest", CHANGES, NULL}, /* It asks when the copy is ready. */
    {"restore", "--to latest --staging", CHANGES, NULL},
    {"restore", "--to latest --beside", CHANGES, NULL},
    {"restore", "--cancel", CHANGES, NULL},
    {"upgrade", "--to 18", CHANGES, NULL}, /* It asks after the rehearsal. */
    {"upgrade", "--cancel", CHANGES, NULL},
    {"tls", "init new --controllers c1=10.0.0.1", CHANGES, NULL},

    {"switchover", "", ASKS, NULL},
    {"switchover", "--at +1h", ASKS, NULL},
    {"failover", "", ASKS, stop_primary},
    {"restart", "", ASKS, plan_restart},
    {"stop", "", ASKS, NULL},
    {"node", "fence pg2", ASKS, NULL},
    {"node", "rejoin pg2", ASKS, NULL},
    {"node remove", "pg3", ASKS, NULL},
    {"controller", "remove c2", ASKS, NULL},
    {"apply", "-f main.yaml --force", ASKS, NULL},
    {"archive acknowledge", "", ASKS, NULL},
    {"rotate passwords", "", ASKS, NULL},
    {"backup setup", "", ASKS, NULL},
    {"backup off", "", ASKS, NULL},

    {"failover", "--accept-data-loss", LOSES, stop_primary},
    {"node", "reclone pg2", LOSES, NULL},
    {"node", "release pg2", LOSES, NULL},
    {"node", "rejoin pg2", LOSES, hold_standby},
    {"apply", "-f main.yaml", LOSES, hold_standby},
    {"forget", "", LOSES, NULL},
    {"forget", "--release", LOSES, NULL},
    {"backup setup", "", LOSES, fill_repository},
    {"restore", "--confirm", LOSES, NULL},
    {"restore", "--to latest --in-place", LOSES, NULL},
    {"restore", "--release", LOSES, NULL},
    {"upgrade", "--revert", LOSES, NULL},
    {"upgrade", "--finish", LOSES, NULL},

    {"ui", "", APART, NULL},
    {"init", "", APART, NULL},
    {"join", "", APART, NULL},
    {"leave", "", APART, NULL},
    {"invite", "", APART, NULL},
    {"container", "", APART, NULL},
    {"site takeover", "", APART, NULL},
    {"rotate certificates", "", APART, NULL},
};

enum { N_ROWS = sizeof rows / sizeof rows[0] };

static void report_backups(struct reconciler_report *report)
{
    (void)json_object_update_new(report->members, json_pack("{s:{}, s:{s:i, s:s, s:s}}", "backups", "restore",
                                                            "id", 1, "state", "ready", "target", "latest"));
    (void)json_object_set_new(report->members, "upgrade",
                              json_pack("{s:s, s:{s:s}}", "state", "upgraded", "roles", "pg3", "kept"));
}

static void open_world(struct world *world)
{
    assert_int_equal(chdir(world->directory), 0);
    FILE *file = fopen("main.yaml", "we");
    assert_non_null(file);
    assert_true(fputs(SPEC, file) >= 0 && fclose(file) == 0);
    world->text = "{}";
    world->report = report_backups;
    world->refuses_changes = true; /* So that no command waits for an outcome. */
}

static void expect_outcome(struct world *world, const struct row *row, const char *how, bool goes_on)
{
    const bool is_stopped =
        strstr(run.err.text, "not confirmed") != NULL || strstr(run.out.text, "not confirmed") != NULL;
    const bool is_right = goes_on ? !is_stopped && (row->stakes < ASKS || world->n_changes > 0)
                                  : is_stopped && run.exit_code == EXIT_REFUSED && world->n_changes == 0;
    if (!is_right) {
        fail_msg("pgregent %s %s, %s: exit code %d after %u changes\n%s%s", row->command, row->arguments, how,
                 (int)run.exit_code, world->n_changes, run.out.text, run.err.text);
    }
    world->n_changes = 0;
}

static void check_row(struct world *world, const struct row *row)
{
    const char *line = PHRASE("%s %s", row->command, row->arguments);
    pgregent_as(world, "operator", "n\n", EXIT_ANY, line);
    expect_outcome(world, row, "with a no as its input", row->stakes == READS);
    pgregent_as(world, "operator", "", EXIT_ANY, line);
    expect_outcome(world, row, "without input", row->stakes != LOSES);
    if (row->stakes == LOSES) {
        expect_text(run.err.text, "--yes");
        pgregent_as(world, "operator", "y\n", EXIT_ANY, PHRASE("%s --json", line));
        expect_text(run.out.text, "\"not_confirmed\"");
        expect_outcome(world, row, "with a yes as its input", false);
        pgregent(world, EXIT_ANY, PHRASE("%s --yes", line));
        expect_outcome(world, row, "with --yes", true);
    }
    if (row->stakes >= ASKS) {
        pgregent_on_terminal(world, NULL, "n\n", EXIT_ANY, line);
        expect_outcome(world, row, "with a no on a terminal", false);
        pgregent_on_terminal(world, "PGREGENT_OUTPUT=json", "n\n", EXIT_ANY, line);
        expect_outcome(world, row, "with a no on a terminal, for JSON", false);
        pgregent_on_terminal(world, NULL, "y\n", EXIT_ANY, line);
        expect_outcome(world, row, "with a yes on a terminal", true);
    }
}

static void test_each_command_acts_as_its_stakes_demand(void **state)
{
    struct world *world = *state;
    struct core *healthy = malloc(sizeof *healthy);
    assert_non_null(healthy);
    open_world(world);
    pgregent(world, EXIT_REFUSED, "apply -f main.yaml");
    world->core.record.settings = world->request.spec.settings; /* `node remove` needs valid ones. */
    world->n_changes = 0;
    *healthy = world->core;
    for (const struct row *row = rows; row < rows + N_ROWS; row++) {
        world->core = *healthy;
        open_world(world);
        if (row->prepare != NULL) {
            row->prepare(world);
        }
        if (row->stakes != APART) {
            check_row(world, row);
        }
    }
    free(healthy);
    assert_int_equal(chdir("/"), 0);
}

static void test_each_command_has_its_stakes(void **state)
{
    unsigned n = 0;
    pgregent(*state, EXIT_DONE, "help");
    *strstr(run.out.text, "\nRun \"") = '\0';
    for (char *line = strtok(run.out.text, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        bool is_listed = !starts_with(line, "  ");
        for (const struct row *row = rows; row < rows + N_ROWS; row++) {
            is_listed |= starts_with(line, PHRASE("  %s  ", row->command));
        }
        if (!is_listed) {
            fail_msg("add a row to this test's table for: %s", line);
        }
        n++;
    }
    assert_true(n > 40);
}

static void test_only_y_and_yes_are_a_yes(void **state)
{
    struct world *world = *state;
    for (const char *const *it = ARGUMENTS("y\n", "Y\n", " yes \n", "YES\n"); *it != NULL; it++) {
        pgregent_on_terminal(world, NULL, *it, EXIT_DONE, "forget");
    }
    for (const char *const *it =
             ARGUMENTS("\n", "\4", "no\n", "ye\n", "yikes\n", "yes, but\n", "y               n\n", "y.\n");
         *it != NULL; it++) {
        pgregent_on_terminal(world, NULL, *it, EXIT_REFUSED, "forget");
    }
}

enum channel { PIPE, SOCKET, REGULAR_FILE };

/* The channel stays open, as under ssh. Afterwards it must still have all of @input. */
static void run_with_input(struct world *world, enum channel channel, const char *input, int exit_code,
                           const char *arguments)
{
    char left[80] = "";
    int ends[2];
    if (channel == REGULAR_FILE) {
        ends[1] = open("input", O_WRONLY | O_CREAT | O_TRUNC, 0600);
        ends[0] = open("input", O_RDONLY);
    } else {
        assert_int_equal(channel == PIPE ? pipe(ends) : socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    }
    assert_true(dprintf(ends[1], "past\n%s", input) > 0); /* The shell has read that line. */
    assert_int_equal(read(ends[0], left, strlen("past\n")), strlen("past\n"));
    pgregent_reading(world, ends[0], exit_code, arguments);
    assert_int_equal(close(ends[1]), 0);
    assert_int_equal(read(ends[0], left, sizeof left), strlen(input));
    assert_int_equal(close(ends[0]), 0);
}

static void test_a_script_keeps_its_input(void **state)
{
    struct world *world = *state;
    assert_int_equal(chdir(world->directory), 0);
    for (enum channel channel = PIPE; channel <= REGULAR_FILE; channel++) {
        for (const char *const *it = ARGUMENTS("", "nohup x\n", "n=1\n", "ls\nn\n"); *it != NULL; it++) {
            run_with_input(world, channel, *it, EXIT_DONE, "node fence pg2");
            run_with_input(world, channel, *it, EXIT_REFUSED, "forget");
        }
        for (const char *const *it = ARGUMENTS("n", "No\r\n", "\n \"n\" \nls\n"); *it != NULL; it++) {
            run_with_input(world, channel, *it, EXIT_REFUSED, "node fence pg2");
        }
        /* This one asks even a script, since the primary is up. */
        run_with_input(world, channel, "yum update\n", EXIT_REFUSED, "failover");
    }
    assert_int_equal(chdir("/"), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_each_command_has_its_stakes),
        TEST(test_each_command_acts_as_its_stakes_demand),
        TEST(test_only_y_and_yes_are_a_yes),
        TEST(test_a_script_keeps_its_input),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
