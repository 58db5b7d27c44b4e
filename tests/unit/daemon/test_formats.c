/* The daemon in a group of mixed releases, and with what an earlier or later release stored. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/memory.h"
#include "controller/daemon/clusters.h"
#include "controller/core/schema.h"
#include "controller/daemon/daemon.h"
#include "controller/daemon/formats.h"
#include "raftlog/library.h"
#include "raftlog/store.h"

/* The Raft log, as far as the daemon can tell. */
static struct {
    struct raftlog_status status;
    struct error halted;
    unsigned submitted;
} raft;

/* NOLINTBEGIN: the linker's names for --wrap. */
void __wrap_health_forget(struct health *health, const char *cluster);
void __wrap_health_watch(struct health *health, const struct settings *settings,
                         const struct node_spec *nodes, unsigned n_nodes);
void __wrap_raftlog_halt(struct raftlog *raftlog, const struct error *why);
void __wrap_raftlog_keep(struct raftlog *raftlog);
void __wrap_raftlog_set_format(struct raftlog *raftlog, uint32_t format);
void __wrap_raftlog_status(struct raftlog *raftlog, struct raftlog_status *ret_status);
int __wrap_raftlog_submit(struct raftlog *raftlog, struct raftlog_submit *req, const void *bytes,
                          size_t length, void (*done)(struct raftlog_submit *req, int err));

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

int __wrap_raftlog_submit(struct raftlog *raftlog, struct raftlog_submit *req, const void *bytes,
                          size_t length, void (*done)(struct raftlog_submit *req, int err))
{
    (void)raftlog, (void)req, (void)bytes, (void)length, (void)done;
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
    clusters_apply(&daemon->clusters, 1, text, strlen(text));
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
    char *text = clusters_snapshot(&daemon->clusters, &length);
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

    size_t length = 0;
    void *snapshot = clusters_snapshot(&daemon->clusters, &length);
    daemon->clusters.format = raft.status.group_format = 1;
    clusters_restore(&daemon->clusters, 2, snapshot, length);
    free(snapshot);
    assert_int_equal(raft.status.group_format, 2);
    assert_int_equal(daemon->clusters.n_cores, 0);
    assert_false(daemon->clusters.is_outdated);
}

static void test_snapshot_has_nothing_beyond_the_format_of_the_group(void **state)
{
    struct daemon *daemon = *state;
    struct record *record = &clusters_add(&daemon->clusters, "main")->record;
    record->version = 1;
    record->pause_time_ms = 5;
    for (uint32_t format = 1; format <= 2; format++) {
        raise_to(daemon, format);
        json_t *json = take_snapshot(daemon);
        assert_int_equal(json_object_size(json), format);
        assert_int_equal(json_object_get(json_object_get(json, "main"), "pause_time_ms") != NULL,
                         format == 2);
        json_decref(json);
    }
}

static void on_reply(void *ctx, int code, const char *text)
{
    (void)error_set(ctx, code, "%s", text);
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
        clusters_restore(&daemon->clusters, 1, snapshots[i][0], strlen(snapshots[i][0]));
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
            clusters_apply(&daemon->clusters, index, entry->bytes, entry->length);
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
    clusters_restore(&daemon->clusters, snapshot->index, snapshot->state, snapshot->state_length);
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

/* Sentences for people may be reworded between releases. */
static void drop_wording(json_t *snapshot)
{
    json_t *record = json_object_get(snapshot, "main");
    const json_t *nodes = json_object_get(record, "nodes");
    assert_int_equal(json_object_del(record, "notices"), 0);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        (void)json_object_del(json_array_get(nodes, i), "duty_why");
    }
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
    drop_wording(then);
    drop_wording(now);
    assert_true(json_equal(then, now));
    json_decref(then);
    json_decref(now);
    history_release(&history);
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
        TEST(test_snapshot_has_nothing_beyond_the_format_of_the_group),
        TEST(test_request_with_a_new_key_is_refused_in_a_mixed_group),
        TEST(test_entry_beyond_the_format_is_never_submitted),
        TEST(test_what_a_later_release_wrote_stops_the_controller),
        TEST(test_released_directory_opens_whole),
        TEST(test_released_entries_give_the_state_that_they_gave_then),
        cmocka_unit_test(test_linked_libraft_is_suitable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
