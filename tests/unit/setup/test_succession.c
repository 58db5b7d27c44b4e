/* What `site takeover` promises, and whom it would force. db1, the primary, and db2 are in the east. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "cluster/stamp.h"
#include "setup/succession/succession.h"

#define FORMER "0123456789ab"

static json_t *cluster, *spec, *servers;

static int reset(void **state)
{
    (void)state;
    cluster = keep_json(json_pack("{s:s, s:i, s:i, s:{s:i, s:i, s:[s, s]}, s:[]}", "primary", "db1", "epoch",
                                  4, "committed_epoch", 4, "rule", "acks", 1, "in_force", 1, "names", "db3",
                                  "db4", "nodes"));
    spec = keep_json(
        json_pack("{s:{s:s, s:s}, s:[]}", "durability", "site", "other", "on_shortage", "block", "nodes"));
    servers = keep_json(json_object());
    for (int i = 1; i <= 4; i++) {
        json_t *node =
            json_pack("{s:s, s:s}", "name", text_printf("db%d", i), "site", i <= 2 ? "east" : "west");
        (void)json_array_append_new(json_object_get(cluster, "nodes"), node);
        (void)json_array_append(json_object_get(spec, "nodes"), node);
    }
    return 0;
}

static json_t *answer(const char *name, bool is_primary, int timeline, const char *lsn)
{
    json_t *server = json_pack("{s:s, s:b, s:i, s:s, s:i}", "name", name, "is_primary", is_primary,
                               "timeline", timeline, "lsn", lsn, "epoch", 4);
    (void)json_object_set_new(servers, name, server);
    return server;
}

static void answer_in_the_west(void)
{
    (void)answer("db3", false, 1, "0/100");
    (void)answer("db4", false, 1, "0/200");
}

static void set_node(size_t number, const char *key, const char *value)
{
    (void)json_object_set_new(json_array_get(json_object_get(cluster, "nodes"), number - 1), key,
                              json_string(value));
}

static void set_durability(const char *key, const char *value)
{
    (void)json_object_set_new(json_object_get(spec, "durability"), key, json_string(value));
}

/* @words of the first doubt; NULL: there is none. */
static struct forecast expect(const char *words, const char *to)
{
    struct forecast forecast = succession_forecast(cluster, spec, servers);
    const char *first = json_string_value(json_array_get(forecast.doubts, 0));
    assert_true(words == NULL ? first == NULL : first != NULL && strstr(first, words) != NULL);
    assert_string_equal(forecast.to == NULL ? "" : forecast.to, to);
    return forecast;
}

static void test_only_block_in_the_other_site_loses_nothing(void **state)
{
    (void)state;
    answer_in_the_west();
    assert_string_equal(expect(NULL, "").silent, "db1, db2");
    set_durability("on_shortage", "degrade");
    (void)expect("db1, db2 may commit alone", "");
    set_durability("on_shortage", "block");
    set_durability("site", "any");
    (void)expect("may commit alone", "");
    set_durability("acks", "0");
    (void)expect("wait for no standby", "");
}

static void test_every_node_of_this_site_that_may_matter_has_to_answer(void **state)
{
    (void)state;
    (void)answer("db3", false, 1, "0/100");
    (void)expect("different sites", "");
    set_node(4, "sync", "false");
    (void)expect("different sites", "");
    set_node(4, "promote", "never");
    (void)expect(NULL, "");
}

static void test_a_rule_from_before_the_policy_is_a_doubt(void **state)
{
    (void)state;
    answer_in_the_west();
    (void)json_array_append_new(json_object_get(json_object_get(cluster, "rule"), "names"),
                                json_string("db2"));
    (void)expect("not yet proven", "");
}

static void test_a_missed_failover_forces_the_latest_timeline(void **state)
{
    (void)state;
    answer_in_the_west();
    (void)json_object_set_new(answer("db3", false, 2, "0/150"), "epoch", json_integer(5));
    (void)expect("has not heard of", "db3");
}

static void test_a_primary_of_this_site_is_kept_unless_it_was_replaced(void **state)
{
    (void)state;
    (void)answer("db1", true, 1, "0/100");
    (void)answer("db2", false, 1, "0/108");
    assert_true(expect(NULL, "db1").keeps_primary);
    (void)json_object_set_new(answer("db2", false, 2, "0/108"), "epoch", json_integer(5));
    assert_false(expect("has not heard of", "db2").keeps_primary);
}

static void test_any_policy_will_do_if_only_controllers_are_lost(void **state)
{
    (void)state;
    set_durability("on_shortage", "degrade");
    answer_in_the_west();
    (void)answer("db1", true, 1, "0/200");
    (void)answer("db2", false, 1, "0/200");
    assert_true(expect(NULL, "db1").keeps_primary);
}

static void test_an_abandoned_candidate_is_not_forced(void **state)
{
    (void)state;
    (void)answer("db3", true, 2, "0/900");
    (void)answer("db4", false, 2, "0/200");
    set_node(3, "duty", "reclone");
    (void)expect("db3 runs as a primary", "");
}

static void test_the_stamp_of_a_rival_is_refused(void **state)
{
    (void)state;
    const char *group = succession_draw_group(FORMER);
    const struct {
        const char *its, *code;
    } cases[] = {{FORMER, ""}, {group, ""}, {"6789abgggggg", "taken_over"}, {"", "foreign_stamp"}};
    assert_true(group_succeeds(group, FORMER));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct error err = {0};
        const json_t *server = keep_json(json_pack("{s:s, s:s}", "name", "db3", "group", cases[i].its));
        assert_int_equal(succession_check_stamp(server, FORMER, group, &err),
                         *cases[i].code == '\0' ? ERR_OK : ERR_REFUSED);
        assert_string_equal(err.reason_code, cases[i].code);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_only_block_in_the_other_site_loses_nothing, reset),
        cmocka_unit_test_setup(test_every_node_of_this_site_that_may_matter_has_to_answer, reset),
        cmocka_unit_test_setup(test_a_rule_from_before_the_policy_is_a_doubt, reset),
        cmocka_unit_test_setup(test_a_missed_failover_forces_the_latest_timeline, reset),
        cmocka_unit_test_setup(test_a_primary_of_this_site_is_kept_unless_it_was_replaced, reset),
        cmocka_unit_test_setup(test_any_policy_will_do_if_only_controllers_are_lost, reset),
        cmocka_unit_test_setup(test_an_abandoned_candidate_is_not_forced, reset),
        cmocka_unit_test(test_the_stamp_of_a_rival_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
