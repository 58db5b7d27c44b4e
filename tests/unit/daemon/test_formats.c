/* The daemon in a group of mixed releases, and with what an earlier or later release stored. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/memory.h"
#include "base/revoked.h"
#include "controller/core/schema.h"
#include "controller/service/daemon/daemon.h"
#include "controller/service/daemon/formats.h"
#include "controller/service/daemon/machine.h"
#include "controller/service/daemon/revocations.h"
#include "raftlog/library.h"
#include "raftlog/store.h"

/* The Raft log, as far as the daemon can tell. */
static struct {
    struct raftlog_status status;
    struct error halted;
    unsigned submitted, kept;
} raft;

/* NOLINTBEGIN: the linker's names for --wrap. */
void __wrap_health_forget(struct health *health, const char *cluster);
void __wrap_health_watch(struct health *health, const struct settings *settings,
                         const struct node_spec *nodes, unsigned n_nodes);
void __wrap_raftlog_halt(struct raftlog *raftlog, const struct error *why);
void __wrap_raftlog_keep(struct raftlog *raftlog);
void __wrap_raftlog_set_format(struct raftlog *raftlog, uint32_t format);
void __wrap_raftlog_status(struct raftlog *raftlog, struct raftlog_status *ret_status);
int __wrap_raftlog_submit_all(struct raftlog *raftlog, struct raftlog_submit *req,
                              const struct raftlog_command *commands, unsigned n,
                              void (*done)(struct raftlog_submit *req, int err));

void __wrap_health_forget(struct health *health, const char *cluster)
{
    (void)health, (void)cluster;
}

void __wrap_health_watch(struct health *health, const struct settings *settings,
                         const struct node_spec *nodes, unsigned n_nodes)
{
    (void)health, (void)settings, (void)nodes, (void)n_nodes;
}

void __wrap_raftlog_halt(struct raftlog *raftlog, const struct error *why)
{
    (void)raftlog;
    raft.halted = *why;
}

void __wrap_raftlog_keep(struct raftlog *raftlog)
{
    (void)raftlog;
    raft.kept++;
}

void __wrap_raftlog_set_format(struct raftlog *raftlog, uint32_t format)
{
    (void)raftlog;
    raft.status.group_format = format;
}

void __wrap_raftlog_status(struct raftlog *raftlog, struct raftlog_status *ret_status)
{
    (void)raftlog;
    *ret_status = raft.status;
}

int __wrap_raftlog_submit_all(struct raftlog *raftlog, struct raftlog_submit *req,
                              const struct raftlog_command *commands, unsigned n,
                              void (*done)(struct raftlog_submit *req, int err))
{
    (void)raftlog, (void)req, (void)commands, (void)n, (void)done;
    raft.submitted++;
    return ERR_NOT_LEADER;
}
/* NOLINTEND */

/* c1, with c2 of the same release and c3 of the first. */
static int start(void **state)
{
    static uv_loop_t loop;
    const struct raftlog_release release = {"0.2.0", 2};
    (void)memset(&raft, 0, sizeof raft);
    raft.status = (struct raftlog_status){
        .release = release,
        .group_format = 1,
        .n_peers = 2,
        .peers = {{.member = {.id = 2, .name = "c2"}, .connected = true, .release = release},
                  {.member = {.id = 3, .name = "c3"}, .connected = true, .release = {"0.1.0", 1}}}};
    struct daemon *daemon = allocate(sizeof *daemon);
    daemon_init(daemon, &loop);
    *state = daemon;
    return uv_loop_init(&loop);
}

static int stop(void **state)
{
    struct daemon *daemon = *state;
    daemon->membership.is_stopping = true;
    (void)uv_run(daemon->loop, UV_RUN_DEFAULT);
    int rv = uv_loop_close(daemon->loop);
    clusters_drop_all(&daemon->clusters);
    free(daemon);
    return rv;
}

static void apply(struct daemon *daemon, const char *text)
{
    machine_apply(&daemon->clusters, 1, text, strlen(text));
}

static void raise_to(struct daemon *daemon, uint32_t format)
{
    char *text = formats_entry(format);
    apply(daemon, text);
    free(text);
}

/* A new reference. */
static json_t *take_snapshot(struct daemon *daemon)
{
    size_t length = 0;
    char *text = machine_snapshot(&daemon->clusters, &length);
    json_t *json = json_loadb(text, length, 0, NULL);
    free(text);
    return json;
}

static void test_format_rises_only_when_all_members_are_there_and_support_it(void **state)
{
    (void)state;
    struct raftlog_peer_status *c3 = &raft.status.peers[1];
    assert_int_equal(formats_agreed(&raft.status), 1);
    c3->release.format = 3;
    assert_int_equal(formats_agreed(&raft.status), 2);
    c3->connected = false;
    assert_int_equal(formats_agreed(&raft.status), 1);
    raft.status.group_format = 2; /* A new leader that has never heard from c3 keeps what was committed. */
    c3->release.format = 0;
    assert_int_equal(formats_agreed(&raft.status), 2);
}

static void test_format_reaches_the_cores_and_survives_a_snapshot(void **state)
{
    struct daemon *daemon = *state;
    const struct core *core = clusters_add(&daemon->clusters, "main");
    raise_to(daemon, 2);
    raise_to(daemon, 1);
    assert_int_equal(core->format, 2);
    assert_int_equal(raft.kept, 1);

    size_t length = 0;
    void *snapshot = machine_snapshot(&daemon->clusters, &length);
    daemon->clusters.format = raft.status.group_format = 1;
    machine_restore(&daemon->clusters, 2, snapshot, length);
    free(snapshot);
    assert_int_equal(raft.status.group_format, 2);
    assert_int_equal(daemon->clusters.n_cores, 0);
    assert_false(daemon->clusters.is_outdated);
}

static void note_code(void *ctx, int code, struct problem answer)
{
    (void)answer;
    *(int *)ctx = code;
}

static void test_revocation_needs_format_3_and_survives_a_snapshot(void **state)
{
    struct daemon *daemon = *state;
    int code = ERR_OK;
    raise_to(daemon, 2);
    daemon->membership.is_leader = true;
    revocations_save(&daemon->clusters, "db3", 7, note_code, &code);
    assert_int_equal(code, ERR_REFUSED);
    assert_int_equal(raft.submitted, 0);

    raise_to(daemon, 3);
    apply(daemon, "{\"kind\":\"certificates\",\"name\":\"db3\",\"until\":7}");
    size_t length = 0;
    void *snapshot = machine_snapshot(&daemon->clusters, &length);
    apply(daemon, "{\"kind\":\"certificates\",\"name\":\"db2\",\"until\":8}");
    machine_restore(&daemon->clusters, 2, snapshot, length);
    free(snapshot);
    assert_int_equal(revoked_until_s("db3"), 7);
    assert_int_equal(revoked_until_s("db2"), 0);
    assert_int_equal(daemon->clusters.n_cores, 0);
    assert_false(daemon->clusters.is_outdated);

    apply(daemon, "{\"kind\":\"certificates\",\"name\":\"db3\",\"serial\":9}");
    assert_true(daemon->clusters.is_outdated);
    assert_true(revoked_replace(NULL));
}

static void test_snapshot_has_nothing_beyond_the_format_of_the_group(void **state)
{
    struct daemon *daemon = *state;
    apply(daemon, "{\"kind\":\"spec\",\"cluster\":\"main\"}");
    for (uint32_t format = 1; format <= 2; format++) {
        char pause[128];
        raise_to(daemon, format);
        (void)snprintf(pause, sizeof pause,
                       "{\"kind\":\"pause\",\"cluster\":\"main\",\"version\":%u,\"time_ms\":5}",
                       (unsigned)daemon->clusters.cores[0]->record.version);
        apply(daemon, pause);
        assert_true(daemon->clusters.cores[0]->record.paused);
        json_t *json = take_snapshot(daemon);
        assert_int_equal(json_object_size(json), format);
        assert_int_equal(json_object_get(json_object_get(json, "main"), "pause_time_ms") != NULL,
                         format == 2);
        json_decref(json);
    }
}

static void on_reply(void *ctx, int code, struct problem answer)
{
    (void)error_report(ctx, code, answer);
}

static const struct request *new_key_request(void)
{
    static const struct request request = {
        .id = 1,
        .kind = REQUEST_APPLY,
        .cluster = "main",
        .spec = {.settings.cluster = "main",
                 .n_nodes = 1,
                 .nodes = {{.name = "pg1", .host = "db1", .replication_host = "db1-wal"}}}};
    return &request;
}

static void test_request_with_a_new_key_is_refused_in_a_mixed_group(void **state)
{
    struct daemon *daemon = *state;
    struct error reply = {0};
    daemon->membership.is_leader = true;
    raft.status.peers[0].connected = false;
    requests_ask(&daemon->requests, new_key_request(), on_reply, &reply);
    assert_int_equal(reply.code, ERR_REFUSED);
    assert_non_null(strstr(reply.message, "replication_host cannot be used"));
    assert_non_null(strstr(reply.message, "c2 is unreachable, c3 runs 0.1.0"));
    assert_int_equal(daemon->clusters.n_cores, 0);
}

/* The core is told a format that the group does not have, as if it had forgotten to check. */
static void test_entry_beyond_the_format_is_never_submitted(void **state)
{
    struct daemon *daemon = *state;
    for (uint32_t format = 1; format <= 2; format++) {
        raise_to(daemon, format);
        struct core *core = clusters_add(&daemon->clusters, format == 1 ? "first" : "second");
        core->format = 2;
        clusters_feed(&daemon->clusters, core, &(struct event){.kind = EVENT_ROLE, .leads = true, .term = 1});
        clusters_feed(&daemon->clusters, core,
                      &(struct event){.kind = EVENT_REQUEST, .request = new_key_request()});
        assert_int_not_equal(core->proposal_id, 0);
        assert_int_equal(raft.submitted, format - 1);
    }
}

static void expect_halt(struct daemon *daemon, const char *words)
{
    assert_true(daemon->clusters.is_outdated);
    assert_non_null(strstr(raft.halted.message, "upgrade this controller"));
    assert_non_null(strstr(raft.halted.message, words));
    assert_int_equal(daemon->clusters.n_cores, 1);
    assert_int_equal(daemon->clusters.cores[0]->record.version, 0);
    daemon->clusters.is_outdated = false;
    raft.halted = (struct error){0};
}

static void test_what_a_later_release_wrote_stops_the_controller(void **state)
{
    static const char *const entries[][2] = {
        {"{\"kind\":\"teleport\",\"cluster\":\"main\"}", "teleport"},
        {"{\"kind\":\"hooks\",\"cluster\":\"main\",\"colour\":1}", "colour"},
        {"{\"kind\":\"hooks\",\"cluster\":\"main\",\"hooks\":[{},{\"colour\":1}]}", "colour"},
        {"{\"kind\":\"hooks\",\"cluster\":\"main\",\"hooks\":[{\"event\":\"dawn\"}]}", "dawn"},
        {"{\"kind\":\"format\",\"format\":99}", "format 99"},
        {"{\"kind\":\"format\",\"format\":2,\"colour\":1}", "format entry"},
        {"{\"kind\":\"begin\",\"cluster\":\"main\",\"recovery\":{\"skip_hooks\":\"a\"}}", "skip_hooks"},
        {"binary", "expected an object"},
    };
    static const char *const snapshots[][2] = {
        {"{\"a\":{\"version\":1},\"b\":{\"nodes\":[{\"spec\":{\"colour\":1}}]}}", "colour"},
        {"{\"" FORMATS_SNAPSHOT_KEY "\":99}", "format 99"},
        {"binary", "not a JSON object"},
    };
    struct daemon *daemon = *state;
    (void)clusters_add(&daemon->clusters, "main");
    for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
        apply(daemon, entries[i][0]);
        expect_halt(daemon, entries[i][1]);
    }
    for (size_t i = 0; i < sizeof snapshots / sizeof snapshots[0]; i++) {
        machine_restore(&daemon->clusters, 1, snapshots[i][0], strlen(snapshots[i][0]));
        expect_halt(daemon, snapshots[i][1]);
    }
}

/* --- The data directory of release 0.1.0. */

static void open_released(struct history *ret_history)
{
    struct store *store = NULL;
    struct vote vote;
    assert_int_equal(store_open(RELEASE_DATA_DIR, &store, &vote, ret_history, NULL), ERR_OK);
    store_close(store, NULL);
    assert_int_equal(ret_history->group.n, 3);
}

static void apply_range(struct daemon *daemon, const struct history *history, uint64_t first, uint64_t last)
{
    for (uint64_t index = first; index <= last; index++) {
        const struct history_entry *entry = history_get(history, index);
        assert_non_null(entry);
        if (entry->type == HISTORY_COMMAND) {
            machine_apply(&daemon->clusters, index, entry->bytes, entry->length);
        }
    }
    assert_false(daemon->clusters.is_outdated);
}

static void test_released_directory_opens_whole(void **state)
{
    struct daemon *daemon = *state;
    struct history history = {0};
    open_released(&history);
    const struct snapshot *snapshot = &history.snapshot;
    machine_restore(&daemon->clusters, snapshot->index, snapshot->state, snapshot->state_length);
    json_t *stored = json_loadb((const char *)snapshot->state, snapshot->state_length, 0, NULL);
    json_t *kept = take_snapshot(daemon);
    assert_true(json_equal(stored, kept));

    assert_false(clusters_find(&daemon->clusters, "main")->record.paused);
    apply_range(daemon, &history, snapshot->index + 1, history_last(&history));
    const struct record *record = &clusters_find(&daemon->clusters, "main")->record;
    assert_int_equal(record->version, 58);
    assert_int_equal(record->epoch, 3);
    assert_string_equal(record->nodes[record->primary].spec.name, "pg1");
    assert_true(record->nodes[record_find(record, "pg3")].drained);
    assert_string_equal(record->pause_reason, "new \"disks\"");
    assert_int_equal(record->n_history, 2);
    assert_int_equal(record->history[0].kind, RECOVERY_FAILOVER);
    assert_int_equal(record->history[1].kind, RECOVERY_SWITCHOVER);
    json_decref(stored);
    json_decref(kept);
    history_release(&history);
}

/* Otherwise the members of a mixed group would drift apart. */
static void test_released_entries_give_the_state_that_they_gave_then(void **state)
{
    struct daemon *daemon = *state;
    struct history history = {0};
    open_released(&history);
    apply_range(daemon, &history, 1, history.snapshot.index);
    json_t *then = json_loadb((const char *)history.snapshot.state, history.snapshot.state_length, 0, NULL);
    json_t *now = take_snapshot(daemon);
    assert_true(json_equal(then, now));
    json_decref(then);
    json_decref(now);
    history_release(&history);
}

static void start_over(struct daemon *daemon, const json_t *snapshot)
{
    char *text = snapshot == NULL ? strdup("{}") : json_dumps(snapshot, JSON_COMPACT);
    daemon->clusters.format = raft.status.group_format = 1;
    machine_restore(&daemon->clusters, 1, text, strlen(text));
    assert_false(daemon->clusters.is_outdated);
    free(text);
}

/* Raises the format, and checks what the conversion has to keep of the view. */
static void convert(struct daemon *daemon)
{
    const struct record *record = &clusters_find(&daemon->clusters, "main")->record;
    struct record *view = allocate_copy(record, sizeof *record);
    raise_to(daemon, 2);
    assert_int_equal(record->version, view->version + 1);
    assert_int_equal(record->epoch, view->epoch);
    assert_int_equal(record->primary, view->primary);
    assert_int_equal(record->rule_number, view->rule_number);
    assert_int_equal(record->n_rules, view->n_rules);
    assert_int_equal(record->recovery.step, view->recovery.step);
    assert_int_equal(record->recovery.candidate, view->recovery.candidate);
    assert_int_equal(record->n_history, view->n_history);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        assert_int_equal(record->nodes[i].duty, view->nodes[i].duty); /* No candidate was lost. */
    }
    if (record->adopted) {
        assert_int_equal(record->n_timelines, record->recovery.step == STEP_PROMOTED ? 2 : 1);
        assert_int_equal(record->timelines[0].number, view->timeline);
    }
    free(view);
}

/* One controller has applied every entry, one starts from a snapshot of format 1, and one from the converted one. */
static void test_conversion_gives_all_controllers_the_same_state_at_any_index(void **state)
{
    struct daemon *daemon = *state;
    struct history history = {0};
    unsigned steps = 0;
    open_released(&history);
    for (uint64_t last = 1; last <= history_last(&history); last++) {
        start_over(daemon, NULL);
        apply_range(daemon, &history, 1, last);
        if (daemon->clusters.n_cores == 0) {
            continue;
        }
        steps |= 1U << daemon->clusters.cores[0]->record.recovery.step;
        json_t *before = take_snapshot(daemon);
        convert(daemon);
        json_t *from_entries = take_snapshot(daemon);
        start_over(daemon, before);
        convert(daemon);
        json_t *from_snapshot = take_snapshot(daemon);
        start_over(daemon, from_entries);
        raise_to(daemon, 2); /* Two leaders in a row may each have proposed it. */
        json_t *restarted = take_snapshot(daemon);
        assert_true(json_equal(from_entries, from_snapshot));
        assert_true(json_equal(from_entries, restarted));
        json_decref(before);
        json_decref(from_entries);
        json_decref(from_snapshot);
        json_decref(restarted);
    }
    assert_int_equal(steps, (1U << STEP_NR) - 1);
    history_release(&history);
}

static void test_forgotten_cluster_keeps_its_numbers_through_the_conversion(void **state)
{
    struct daemon *daemon = *state;
    json_t *snapshot = json_pack("{s:{s:i, s:i, s:i}}", "main", "version", 5, "epoch", 7, "rule_number", 9);
    start_over(daemon, snapshot);
    apply(daemon, "{\"kind\":\"forget\",\"cluster\":\"main\",\"version\":5}");
    for (uint32_t format = 1; format <= 2; format++) {
        raise_to(daemon, format);
        json_t *kept = take_snapshot(daemon);
        start_over(daemon, kept);
        const struct record *record = &clusters_find(&daemon->clusters, "main")->record;
        assert_int_equal(record->version, 0);
        assert_int_equal(record->epoch, 7);
        assert_int_equal(record->rule_number, 9);
        json_decref(kept);
    }
    json_decref(snapshot);
}

/* The forced candidate of this failover has a stamp that counts nowhere, so the settled timeline cannot be trusted. */
static void test_void_stamp_reaches_the_conversion(void **state)
{
    struct daemon *daemon = *state;
    for (int void_rule = 0; void_rule <= 6; void_rule += 6) {
        json_t *snapshot =
            json_pack("{s:{s:i, s:b, s:i, s:i, s:[{s:i}], s:{s:s, s:i}}}", "main", "version", 5, "adopted",
                      true, "timeline", 2, "committed_rule_number", 4, "nodes", "void_rule_number", void_rule,
                      "recovery", "step", "begun", "rule_number", 6);
        start_over(daemon, snapshot);
        raise_to(daemon, 2);
        const struct record *record = &clusters_find(&daemon->clusters, "main")->record;
        assert_int_equal(record->n_timelines, void_rule == 0);
        assert_true(void_rule != 0 || record->timelines[0].rule_number == 4);
        json_decref(snapshot);
    }
}

static void test_linked_libraft_is_suitable(void **state)
{
    (void)state;
    assert_int_equal(library_check(NULL), ERR_OK);
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, start, stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_format_rises_only_when_all_members_are_there_and_support_it),
        TEST(test_format_reaches_the_cores_and_survives_a_snapshot),
        TEST(test_revocation_needs_format_3_and_survives_a_snapshot),
        TEST(test_snapshot_has_nothing_beyond_the_format_of_the_group),
        TEST(test_request_with_a_new_key_is_refused_in_a_mixed_group),
        TEST(test_entry_beyond_the_format_is_never_submitted),
        TEST(test_what_a_later_release_wrote_stops_the_controller),
        TEST(test_released_directory_opens_whole),
        TEST(test_released_entries_give_the_state_that_they_gave_then),
        TEST(test_conversion_gives_all_controllers_the_same_state_at_any_index),
        TEST(test_forgotten_cluster_keeps_its_numbers_through_the_conversion),
        TEST(test_void_stamp_reaches_the_conversion),
        cmocka_unit_test(test_linked_libraft_is_suitable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
