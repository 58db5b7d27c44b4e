/* Whether the loss of each site is survived. The wording is in tests/unit/golden/. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "base/json_stream.h"
#include "tests/unit/api_world.h"

/* The primary pg1 and pg2 are in east, and pg3 in west. c1, c2 and c3 are in east, west and north. */
static int set_up(void **state)
{
    (void)world_open(state);
    world_place(*state, "east east west", "east west north");
    world_stream(*state, NODE_BIT(PG2) | NODE_BIT(PG3));
    return 0;
}

static void commit_in_other_site(struct world *world)
{
    struct record *record = &world->core.record;
    record->settings.commit_site = COMMIT_SITE_OTHER;
    record->rules[0].n_names = 1;
    record->rules[0].names[0] = PG3;
    world_stream(world, NODE_BIT(PG2) | NODE_BIT(PG3));
}

static json_t *read_status(struct world *world)
{
    char *text = api_describe(world->api, &world->core);
    json_t *status = json_loads(text, 0, NULL);
    free(text);
    assert_non_null(status);
    return status;
}

/* @expected: "east:pg3(code) west:yes() north:no(code) south:down" */
static void expect_sites(struct world *world, const char *expected)
{
    json_t *status = read_status(world), *sites = json_object_get(status, "sites");
    char outline[512] = "";
    for (size_t i = 0; i < json_array_size(sites); i++) {
        const json_t *site = json_array_get(sites, i);
        const char *successor = json_text_at(site, "fails_over_to");
        const char *verdict = !json_is_true(json_object_get(site, "loss_survived")) ? "no"
                              : *successor == '\0'                                  ? "yes"
                                                                                    : successor;
        size_t used = strlen(outline);
        (void)snprintf(
            outline + used, sizeof outline - used, "%s%s:%s", i == 0 ? "" : " ", json_text_at(site, "name"),
            json_is_true(json_object_get(site, "down"))
                ? "down"
                : PHRASE("%s(%s)", verdict, json_text_at(json_object_get(site, "problem"), "reason_code")));
    }
    json_decref(status);
    assert_string_equal(outline, expected);
}

static void on_metrics(void *ctx, int status, const char *body)
{
    assert_int_equal(status, 200);
    *(char **)ctx = strdup(body);
}

static bool has_metric(struct world *world, const char *line)
{
    char *metrics = NULL;
    api_handle(world->api, &(struct api_call){.method = "GET", .path = "/metrics"}, on_metrics,
               (void *)&metrics);
    assert_non_null(metrics);
    const bool has = strstr(metrics, line) != NULL;
    free(metrics);
    return has;
}

static void test_a_cluster_without_sites_shows_none_although_its_controllers_have_some(void **state)
{
    world_place(*state, "", "east west north");
    json_t *status = read_status(*state);
    assert_null(json_object_get(status, "sites"));
    json_decref(status);
    assert_false(has_metric(*state, "site"));
}

static void test_a_synchronous_standby_beside_the_primary_blocks_the_failover(void **state)
{
    expect_sites(*state, "east:no(commits_unreachable) west:yes() north:yes()");
    assert_true(has_metric(*state, "\npgregent_site_loss_survived{cluster=\"main\",site=\"east\"} 0\n"));
    assert_true(has_metric(*state, "\npgregent_site_loss_survived{cluster=\"main\",site=\"west\"} 1\n"));
    commit_in_other_site(*state);
    expect_sites(*state, "east:pg3(replication_degraded) west:yes(replication_degraded) north:yes()");
}

static void test_a_primary_that_could_not_commit_is_no_survival(void **state)
{
    struct world *world = *state;
    commit_in_other_site(world);
    world->core.record.settings.on_shortage = ON_SHORTAGE_BLOCK;
    expect_sites(world, "east:no(commits_waiting) west:no(commits_waiting) north:yes()");
}

static void test_only_controllers_that_are_up_count(void **state)
{
    struct world *world = *state;
    commit_in_other_site(world);
    world->raft.peers[1].connected = false;
    expect_sites(world, "east:no(quorum_in_site) west:no(quorum_in_site) north:down");
    world->raft.peers[1].connected = true;
    world->raft.peers[1].voter = false; /* It is still catching up. */
    expect_sites(world, "east:no(quorum_in_site) west:no(quorum_in_site) north:yes()");
}

static void test_commits_need_no_leader_while_their_standbys_stream(void **state)
{
    world_place(*state, "east east west", "east west west");
    expect_sites(*state, "east:no(commits_unreachable) west:yes(quorum_in_site)");
    world_see(*state, PG2, VERDICT_DOWN, 0);
    expect_sites(*state, "east:no(commits_unreachable) west:no(quorum_in_site)");
}

static void test_a_controller_is_in_the_site_of_the_node_on_its_host(void **state)
{
    struct world *world = *state;
    commit_in_other_site(world);
    world_place(world, "east east west", "");
    expect_sites(world, "east:pg3(replication_degraded) west:yes(replication_degraded)");
    (void)strcpy(world->core.record.nodes[PG1].spec.host, "10.0.0.11");
    (void)strcpy(world->core.record.nodes[PG2].spec.host, "10.0.0.12");
    expect_sites(world, "east:no(quorum_in_site) west:yes(replication_degraded)");
}

static void test_a_failover_needs_a_candidate_and_permission(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    commit_in_other_site(world);
    record->nodes[PG3].spec.promote = PROMOTE_NEVER;
    expect_sites(world, "east:no(no_candidate) west:yes(replication_degraded) north:yes()");
    record->nodes[PG3].spec.promote = PROMOTE_NEUTRAL;
    record->paused = true;
    expect_sites(world, "east:no(cluster_paused) west:no(cluster_paused) north:yes()");
    record->settings.failover_mode = FAILOVER_MANUAL;
    record->paused = false;
    expect_sites(world, "east:no(failover_manual) west:yes(replication_degraded) north:yes()");
    world_see(world, PG1, VERDICT_DOWN, 0); /* Then there is nothing to go on. */
    expect_sites(world, "east:no(failover_manual) west:no(failover_manual) north:no(failover_manual)");
}

static void test_nothing_is_promised_before_the_adoption(void **state)
{
    struct world *world = *state;
    struct record *record = &world->core.record;
    record->adopted = false;
    record->primary = NO_NODE;
    record->n_rules = 0;
    expect_sites(world, "east:no(not_adopted) west:no(not_adopted) north:no(not_adopted)");
}

static void expect_only_cause(struct world *world, const char *code)
{
    json_t *status = read_status(world), *problems = json_object_get(status, "problems");
    assert_string_equal(json_text_at(json_array_get(problems, 0), "reason_code"), code);
    for (size_t i = 1; i < json_array_size(problems); i++) {
        assert_string_equal(
            json_text_at(json_object_get(json_array_get(problems, i), "cause"), "reason_code"), code);
    }
    json_decref(status);
}

static void test_a_site_is_down_only_if_nothing_in_it_answers(void **state)
{
    struct world *world = *state;
    world->core.leads = true;
    world_silence(world, PG3);
    expect_only_cause(world, "standby_down");
    world->raft.peers[0].connected = false;
    expect_only_cause(world, "site_down");
    (void)strcpy(world->core.record.nodes[PG3].spec.host, "10.0.0.12");
    expect_only_cause(world, "host_down");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_cluster_without_sites_shows_none_although_its_controllers_have_some),
        TEST(test_a_synchronous_standby_beside_the_primary_blocks_the_failover),
        TEST(test_a_primary_that_could_not_commit_is_no_survival),
        TEST(test_only_controllers_that_are_up_count),
        TEST(test_commits_need_no_leader_while_their_standbys_stream),
        TEST(test_a_controller_is_in_the_site_of_the_node_on_its_host),
        TEST(test_a_failover_needs_a_candidate_and_permission),
        TEST(test_nothing_is_promised_before_the_adoption),
        TEST(test_a_site_is_down_only_if_nothing_in_it_answers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
