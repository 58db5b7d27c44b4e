/* What a controller knows of the others' sites, also of one that it has never heard. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "controller/service/daemon/memos.h"
#include "controller/service/daemon/placements.h"

static const struct raftlog_member group[] = {{.id = 1, .name = "db1"}, {.id = 7, .name = "witness"}};
static struct core core, *cores[] = {&core};
static struct config config;
static struct membership membership;
static struct clusters clusters;
static struct placements placements;
static unsigned n_entries;
static uint64_t now_ms;

unsigned __wrap_raftlog_members(struct raftlog *raftlog, struct raftlog_member *ret_members, unsigned max);
int __wrap_raftlog_submit(struct raftlog *raftlog, struct raftlog_submit *req, const void *bytes,
                          size_t length, void (*done)(struct raftlog_submit *req, int err));
int __wrap_peers_send(struct peers *peers, uint32_t to_id, json_t *json);

unsigned __wrap_raftlog_members(struct raftlog *raftlog, struct raftlog_member *ret_members, unsigned max)
{
    (void)raftlog, (void)max;
    (void)memcpy(ret_members, group, sizeof group);
    return sizeof group / sizeof group[0];
}

int __wrap_raftlog_submit(struct raftlog *raftlog, struct raftlog_submit *req, const void *bytes,
                          size_t length, void (*done)(struct raftlog_submit *req, int err))
{
    (void)raftlog;
    json_t *entry = json_loadb(bytes, length, 0, NULL);
    assert_int_equal(memos_apply(&clusters, entry, NULL), ERR_OK);
    json_decref(entry);
    n_entries++;
    done(req, ERR_OK);
    return ERR_OK;
}

int __wrap_peers_send(struct peers *peers, uint32_t to_id, json_t *json)
{
    (void)peers, (void)to_id;
    json_decref(json);
    return ERR_OK;
}

static void restart(void)
{
    placements = (struct placements){.membership = &membership, .config = &config, .clusters = &clusters};
}

static int start(void **state)
{
    (void)state;
    core_init(&core, "main");
    core.record.version = 1;
    (void)snprintf(core.record.nodes[0].spec.name, NAME_SIZE, "db1");
    (void)snprintf(core.record.nodes[0].spec.site, NAME_SIZE, "east");
    config.site[0] = '\0';
    membership = (struct membership){.self_id = 1, .is_leader = true};
    clusters = (struct clusters){.membership = &membership, .cores = cores, .n_cores = 1, .format = 3};
    n_entries = 0;
    restart();
    return 0;
}

static int end(void **state)
{
    (void)state;
    json_decref(clusters.memos);
    return 0;
}

static void hear(const char *site, bool is_witness)
{
    json_t *message = json_pack("{s:s, s:b}", "site", site, "witness", is_witness);
    placements_take(&placements, group[1].id, message, now_ms);
    json_decref(message);
    for (int i = 0; i < 3; i++) {
        placements_tick(&placements, now_ms += 1000);
    }
}

static void expect(const struct raftlog_member *member, const char *site, bool is_witness)
{
    struct placement placement;
    placements_find(&placements, member, &placement);
    assert_string_equal(placement.site, site);
    assert_int_equal(placement.is_witness, is_witness);
}

static void test_a_controller_has_the_site_of_its_node_unless_it_names_one(void **state)
{
    (void)state;
    hear("", false);
    expect(&group[0], "east", false);
    assert_int_equal(n_entries, 0);
    (void)snprintf(config.site, sizeof config.site, "rack-2");
    expect(&group[0], "rack-2", false);
}

static void test_the_memo_outlasts_a_restart_but_not_the_controller(void **state)
{
    (void)state;
    hear("north", true);
    assert_int_equal(n_entries, 1);
    restart();
    placements_tick(&placements, now_ms += 1000);
    expect(&group[1], "north", true);
    expect(&(struct raftlog_member){.id = 8, .name = "witness"}, "", false);
    hear("", false);
    restart();
    expect(&group[1], "", false);
}

static void test_nothing_is_stored_before_format_3(void **state)
{
    (void)state;
    clusters.format = 2;
    hear("north", true);
    expect(&group[1], "north", true);
    assert_int_equal(n_entries, 0);
}

static void test_a_site_that_is_no_name_is_unknown(void **state)
{
    (void)state;
    hear("a\"b", true);
    expect(&group[1], "", true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_controller_has_the_site_of_its_node_unless_it_names_one, start,
                                        end),
        cmocka_unit_test_setup_teardown(test_the_memo_outlasts_a_restart_but_not_the_controller, start, end),
        cmocka_unit_test_setup_teardown(test_nothing_is_stored_before_format_3, start, end),
        cmocka_unit_test_setup_teardown(test_a_site_that_is_no_name_is_unknown, start, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
