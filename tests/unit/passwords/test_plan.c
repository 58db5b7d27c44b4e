/* When a rotation goes on, and what it waits for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "controller/reconcilers/passwords/plan.h"

enum { OLD = 1000, NEW = 2000, HOSTS = 3 };

#define CONTROLLER(facts, host) ((facts).holders[(host)-1])
#define AGENT(facts, host)      ((facts).holders[HOSTS + (host)-1])

/* Every host is up, and has NEW as a spare. */
static struct rotation_facts distributed(int64_t generation)
{
    struct rotation_facts facts = {
        .newest = NEW, .generation = generation, .knows_roles = true, .applied = OLD, .n_holders = 2 * HOSTS};
    for (unsigned i = 0; i < facts.n_holders; i++) {
        facts.holders[i] = (struct holder){.is_controller = i < HOSTS,
                                           .is_needed = i >= HOSTS,
                                           .is_heard = true,
                                           .holds = true,
                                           .generation = generation};
        (void)text_format(facts.holders[i].name, NAME_SIZE, "db%u", i % HOSTS + 1);
    }
    return facts;
}

static void lose_host(struct rotation_facts *facts, unsigned host)
{
    CONTROLLER(*facts, host).is_heard = AGENT(*facts, host).is_heard = AGENT(*facts, host).is_needed = false;
}

static void expect_wait(const struct rotation_facts *facts, enum rotation_step step, const char *text)
{
    const struct rotation_plan plan = rotation_decide(facts);
    assert_int_equal(plan.step, step);
    assert_false(plan.activates);
    assert_non_null(strstr(plan.waits_for, text));
}

static void test_passwords_come_into_force_once_every_running_host_has_them(void **state)
{
    struct rotation_facts facts = distributed(OLD);
    (void)state;
    assert_true(rotation_decide(&facts).activates);
    AGENT(facts, 2).holds = false;
    expect_wait(&facts, ROTATION_DISTRIBUTE, "the agent of db2 has not stored");
    CONTROLLER(facts, 3).holds = false;
    expect_wait(&facts, ROTATION_DISTRIBUTE, "the controller of db3 has not stored");
}

static void test_a_host_that_is_down_is_left_out_if_a_majority_remains(void **state)
{
    struct rotation_facts facts = distributed(OLD);
    (void)state;
    lose_host(&facts, 3);
    assert_true(rotation_decide(&facts).activates);
    facts.is_leader_new = true;
    expect_wait(&facts, ROTATION_DISTRIBUTE, "db3");
    facts.is_leader_new = false;
    lose_host(&facts, 2);
    expect_wait(&facts, ROTATION_DISTRIBUTE, "only 1 of 3");
}

static void test_a_running_server_whose_passfile_cannot_change_is_an_obstacle(void **state)
{
    struct rotation_facts facts = distributed(OLD);
    char why[PHRASE_SIZE];
    (void)state;
    assert_false(rotation_find_obstacle(&facts, why));
    AGENT(facts, 3).is_heard = false;
    expect_wait(&facts, ROTATION_DISTRIBUTE, "the agent of db3 does not answer");
    (void)text_format(CONTROLLER(facts, 2).trouble, PHRASE_SIZE, "disk full");
    expect_wait(&facts, ROTATION_DISTRIBUTE, "disk full");
    facts.is_paused = true;
    assert_true(rotation_find_obstacle(&facts, why));
    assert_string_equal(why, "the cluster is paused");
}

static void test_it_is_done_when_the_roles_and_the_consoles_have_changed(void **state)
{
    struct rotation_facts facts = distributed(NEW);
    (void)state;
    expect_wait(&facts, ROTATION_APPLY, "has not changed the roles");
    facts.applied = NEW;
    AGENT(facts, 2).generation = OLD;
    CONTROLLER(facts, 3).console = CONSOLE_DUE;
    expect_wait(&facts, ROTATION_FINISH, "PgBouncer on db3");
    CONTROLLER(facts, 3).console = CONSOLE_KEPT;
    expect_wait(&facts, ROTATION_FINISH, "the agent of db2 still uses");
    lose_host(&facts, 2);
    assert_int_equal(rotation_decide(&facts).step, ROTATION_DONE);
    facts.knows_roles = false; /* A failover, */
    expect_wait(&facts, ROTATION_UNKNOWN, "primary");
    facts.knows_roles = true; /* which has discarded the change. */
    facts.applied = OLD;
    expect_wait(&facts, ROTATION_APPLY, "has not changed the roles");
}

static void test_a_cluster_that_has_never_rotated_waits_for_nothing(void **state)
{
    (void)state;
    assert_int_equal(rotation_decide(&(struct rotation_facts){.is_paused = true}).step, ROTATION_DONE);
}

static void test_a_generation_is_later_than_any_other_whatever_the_clock_says(void **state)
{
    struct rotation_facts facts = distributed(NEW);
    (void)state;
    assert_int_equal(rotation_choose_generation(&facts, 5000), 5000);
    assert_int_equal(rotation_choose_generation(&facts, OLD), NEW + 2);
    facts.applied = 3000;
    AGENT(facts, 2).generation = INT64_MAX;
    assert_int_equal(rotation_choose_generation(&facts, OLD), 3002);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_passwords_come_into_force_once_every_running_host_has_them),
        cmocka_unit_test(test_a_host_that_is_down_is_left_out_if_a_majority_remains),
        cmocka_unit_test(test_a_running_server_whose_passfile_cannot_change_is_an_obstacle),
        cmocka_unit_test(test_it_is_done_when_the_roles_and_the_consoles_have_changed),
        cmocka_unit_test(test_a_cluster_that_has_never_rotated_waits_for_nothing),
        cmocka_unit_test(test_a_generation_is_later_than_any_other_whatever_the_clock_says),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
