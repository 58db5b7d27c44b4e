/* What `init` and `join` make of --site and --witness. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "base/json_stream.h"
#include "setup/files/spec_edit.h"
#include "setup/survey/layout.h"

static struct setup setup;

/* Each letter of @hosts is the site of a host that joins, in capitals for a witness; "-" is none. Returns the letters of
 * those that run a controller. @setup is then that of the last. */
static const char *join_all(const char *hosts)
{
    json_t *controllers = keep_json(json_array());
    const char *chosen = "";
    for (const char *host = hosts; *host != '\0'; host++) {
        setup_init(&setup);
        setup.bundle.name = text_printf("h%d", (int)(host - hosts));
        setup.host.is_witness = *host >= 'A' && *host <= 'Z';
        setup.host.site = *host == '-' ? "" : text_printf("%c", *host | 0x20);
        setup.host.is_controller =
            setup.host.is_witness || layout_wants_controller(controllers, setup.host.site);
        layout_warn(&setup, controllers);
        if (setup.host.is_controller) {
            (void)json_array_append_new(
                controllers, json_pack("{s:s, s:s}", "name", setup.bundle.name, "site", setup.host.site));
            chosen = text_printf("%s%c", chosen, *host);
        }
    }
    return chosen;
}

static void expect(const char *hosts, const char *controllers, const char *code)
{
    assert_string_equal(join_all(hosts), controllers);
    assert_string_equal(json_text_at(json_array_get(setup.problems, 0), "reason_code"), code);
}

static void test_three_sites_end_without_a_majority_in_one_whatever_the_order(void **state)
{
    (void)state;
    expect("ewN", "ewN", "");
    expect("ewNew", "ewN", "");
    expect("eNwwe", "eNw", "");
    expect("eewwN", "eewwN", "");
    expect("ewewN", "ewewN", "");
    expect("eeNww", "eeNww", "");
    expect("eewwnn", "eewwn", "");
    expect("eeewwwN", "eeewwwN", "");
}

static void test_one_site_is_like_none(void **state)
{
    (void)state;
    expect("----", "---", "");
    expect("eeee", "eee", "");
    expect("--N", "--N", "site_not_given");
}

static void test_the_plan_warns_of_a_site_that_the_others_need(void **state)
{
    (void)state;
    expect("ew", "ew", "controllers_uneven");
    expect("eew", "eew", "controllers_uneven");
    expect("eewN", "eewN", "controllers_uneven");
    expect("ewE", "ewE", "controllers_uneven");
    expect("eeww", "eeww", "controllers_uneven");
    assert_non_null(strstr(json_text_at(json_array_get(setup.problems, 0), "hint"), "--no-controller"));
    expect("ew-", "ew-", "site_not_given");
    expect("---w", "---", "site_not_given");
}

static void test_a_node_gets_another_site(void **state)
{
    (void)state;
    static const char form[] = "nodes:\n  - {name: db1, host: a, site: x}\n  - {name: db2, %s}\n";
    assert_string_equal(spec_set_site(text_printf(form, "host: b"), "db2", "west"),
                        text_printf(form, "site: \"west\", host: b"));
    assert_string_equal(spec_set_site(text_printf(form, "host: b, site: east"), "db2", "west"),
                        text_printf(form, "host: b, site: \"west\""));
    assert_string_equal(spec_set_site(text_printf(form, "site: \"on\", no_reads: true"), "db2", "west"),
                        text_printf(form, "site: \"west\", no_reads: true"));
    assert_string_equal(spec_set_site(text_printf(form, "host_ops: {ssh: \"a, site: b\"}"), "db2", "west"),
                        text_printf(form, "site: \"west\", host_ops: {ssh: \"a, site: b\"}"));
}

static void test_only_the_policy_counts_as_other(void **state)
{
    (void)state;
    assert_true(spec_commits_elsewhere("cluster: a\ndurability: {acks: 1, site: other}\n"));
    assert_true(spec_commits_elsewhere("durability:\n  acks: 1\n  site: other\nnodes:\n"));
    assert_false(spec_commits_elsewhere("durability: {acks: 1}\nnodes:\n  - {name: a, site: other}\n"));
}

static void test_the_read_pools_and_a_witness_follow_the_site(void **state)
{
    (void)state;
    static const char hook[] = "name: a\n    env:\n      PGBOUNCER_READONLY_SUFFIX: _ro\n%s      X: y\n";
    const char *east = controller_file_set_site(text_printf(hook, ""), "east", false);
    assert_string_equal(east, text_printf(hook, "      PGBOUNCER_SITE: \"east\"\n"));
    assert_string_equal(controller_file_set_site(east, "west", false),
                        text_printf(hook, "      PGBOUNCER_SITE: \"west\"\n"));
    const char *north = controller_file_set_site("name: a\nwitness: true\n", "north", true);
    assert_string_equal(north, "name: a\nwitness: true\nsite: \"north\"\n");
    assert_string_equal(controller_file_set_site(north, "south", true),
                        "name: a\nwitness: true\nsite: \"south\"\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_three_sites_end_without_a_majority_in_one_whatever_the_order),
        cmocka_unit_test(test_one_site_is_like_none),
        cmocka_unit_test(test_the_plan_warns_of_a_site_that_the_others_need),
        cmocka_unit_test(test_a_node_gets_another_site),
        cmocka_unit_test(test_only_the_policy_counts_as_other),
        cmocka_unit_test(test_the_read_pools_and_a_witness_follow_the_site),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
