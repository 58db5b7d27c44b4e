/* What the daemon does with the core's commands when the others do not take them. */
#include "controller/service/daemon/daemon.h"

#include "base/log.h"
#include "controller/core/schema.h"
#include "controller/service/daemon/formats.h"
#include "controller/service/daemon/machine.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

enum { PROPOSALS = 10, AT_LEAST_MS = 100 };

static unsigned proposed;

int __wrap_raftlog_submit_all(struct raftlog *raftlog, struct raftlog_submit *req,
                              const struct raftlog_command *commands, unsigned n,
                              void (*done)(struct raftlog_submit *req, int err));

static char complaint[64]; /* The event of the last error in the log. */

void __wrap_log_line(enum log_level level, const char *event, const char *format, ...);

void __wrap_log_line(enum log_level level, const char *event, const char *format, ...)
{
    (void)format;
    if (level == LOG_LEVEL_ERROR) {
        (void)snprintf(complaint, sizeof complaint, "%s", event);
    }
}

/* As while leadership is handed over. */
int __wrap_raftlog_submit_all(struct raftlog *raftlog, struct raftlog_submit *req,
                              const struct raftlog_command *commands, unsigned n,
                              void (*done)(struct raftlog_submit *req, int err))
{
    (void)raftlog, (void)req, (void)commands, (void)n, (void)done;
    proposed++;
    return ERR_NOT_LEADER;
}

static struct daemon *new_daemon(uv_loop_t *loop)
{
    struct daemon *daemon = calloc(1, sizeof *daemon);
    assert_non_null(daemon);
    daemon_init(daemon, loop);
    daemon->clusters.format = FORMAT_NEWEST;
    return daemon;
}

/* One without a health room: nobody watched its clusters. */
static void free_daemon(struct daemon *daemon)
{
    while (daemon->clusters.n_cores > 0) {
        free(daemon->clusters.cores[--daemon->clusters.n_cores]);
    }
    free(daemon->clusters.cores);
    free(daemon);
}

static void test_entry_that_cannot_be_proposed_is_tried_again_after_a_pause(void **state)
{
    (void)state;
    uv_loop_t loop;
    assert_int_equal(uv_loop_init(&loop), 0);
    struct daemon *daemon = new_daemon(&loop);
    struct core *core = clusters_add(&daemon->clusters, "main");
    clusters_feed(&daemon->clusters, core, &(struct event){.kind = EVENT_ROLE, .leads = true, .term = 1});
    assert_int_equal(proposed, 0);

    core->record.paused = true; /* For a time that is over by now: the leader has to write that down. */
    core->record.pause_for_ms = 1;
    core->pause_since_ms = 0;
    uint64_t start_ms = uv_now(&loop);
    clusters_feed(&daemon->clusters, core, &(struct event){.kind = EVENT_TICK});
    while (proposed < PROPOSALS) {
        assert_true(uv_run(&loop, UV_RUN_ONCE) != 0);
    }
    assert_true(uv_now(&loop) - start_ms >= AT_LEAST_MS);

    daemon->membership.is_stopping = true;
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    free_daemon(daemon);
}

/* Hooks refuse an epoch that is over. */
static void test_cluster_that_was_let_go_goes_on_with_its_next_epoch(void **state)
{
    (void)state;
    uv_loop_t loop;
    assert_int_equal(uv_loop_init(&loop), 0);
    struct daemon *daemon = new_daemon(&loop);
    struct entry *entry = calloc(1, sizeof *entry);
    assert_non_null(entry);
    const struct health_options options = {.loop = &loop, .controller = "c1", .passfile = "", .sslmode = ""};
    assert_int_equal(health_new(&options, &daemon->health), 0);
    struct record *record = &clusters_add(&daemon->clusters, "main")->record;
    record->version = entry->version = 5;
    record->epoch = 7;
    record->rule_number = 9;
    entry->kind = ENTRY_FORGET;
    (void)snprintf(entry->cluster, sizeof entry->cluster, "main");
    char *text = fields_to_text(&entry_schema, entry);
    machine_apply(&daemon->clusters, 1, text, strlen(text));
    free(text);

    size_t length;
    void *snapshot = machine_snapshot(&daemon->clusters, &length);
    machine_restore(&daemon->clusters, 2, snapshot, length);
    free(snapshot);
    assert_int_equal(daemon->clusters.n_cores, 1);
    assert_int_equal(daemon->clusters.cores[0]->record.version, 0); /* Nobody is shown it. */
    assert_int_equal(daemon->clusters.cores[0]->record.epoch, 7);
    assert_int_equal(daemon->clusters.cores[0]->record.rule_number, 9);

    clusters_drop_all(&daemon->clusters);
    health_close(daemon->health, NULL);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    free(entry);
    free(daemon);
}

/* The log goes on until the group is left, which may take seconds, and what its snapshot lacks is lost here for good. */
static void test_controller_that_stops_takes_entries_in_and_acts_on_nothing(void **state)
{
    (void)state;
    struct daemon *daemon = new_daemon(NULL);
    struct entry *entry = calloc(1, sizeof *entry);
    assert_non_null(entry);
    struct core *core = clusters_add(&daemon->clusters, "main");
    clusters_feed(&daemon->clusters, core, &(struct event){.kind = EVENT_ROLE, .leads = true, .term = 1});
    core->record.paused = true; /* For a time that is over: there would be something to do. */
    core->record.pause_for_ms = 1;
    core->pause_since_ms = 0;
    entry->kind = ENTRY_HOOKS;
    (void)snprintf(entry->cluster, sizeof entry->cluster, "main");
    char *text = fields_to_text(&entry_schema, entry);
    proposed = 0;
    daemon->membership.is_stopping = true;
    machine_apply(&daemon->clusters, 1, text, strlen(text));
    free(text);
    assert_int_equal(core->record.version, 1);
    assert_int_equal(proposed, 0);
    free(entry);
    free_daemon(daemon);
}

/* Whoever proposed an entry had applied all before it. */
static void test_record_that_lacks_entries_does_not_pass_in_silence(void **state)
{
    (void)state;
    struct daemon *daemon = new_daemon(NULL);
    struct entry *entry = calloc(1, sizeof *entry);
    assert_non_null(entry);
    struct core *core = clusters_add(&daemon->clusters, "main");
    core->record.version = 5;
    entry->kind = ENTRY_HOOKS;
    (void)snprintf(entry->cluster, sizeof entry->cluster, "main");
    for (entry->version = 4; entry->version <= 6; entry->version += 2) {
        char *text = fields_to_text(&entry_schema, entry);
        machine_apply(&daemon->clusters, 1, text, strlen(text));
        free(text);
        assert_int_equal(core->record.version, 5);
        assert_string_equal(complaint, entry->version == 4 ? "" : "record.incomplete");
    }
    free(entry);
    free_daemon(daemon);
}

static void on_reply(void *ctx, int code, struct problem answer)
{
    (void)answer;
    *(int *)ctx = code;
}

static void test_one_cluster_too_many_is_refused_and_what_the_log_says_is_not(void **state)
{
    (void)state;
    struct daemon *daemon = new_daemon(NULL);
    struct request *request = calloc(1, sizeof *request);
    assert_non_null(request);
    for (unsigned i = 0; i <= CLUSTERS_MAX; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "c%u", i);
        clusters_add(&daemon->clusters, name)->record.version = 1;
    }
    int code = ERR_OK;
    request->kind = REQUEST_APPLY;
    (void)snprintf(request->cluster, sizeof request->cluster, "another");
    requests_ask(&daemon->requests, request, on_reply, &code);
    assert_int_equal(code, ERR_REFUSED);
    free(request);
    free_daemon(daemon);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_entry_that_cannot_be_proposed_is_tried_again_after_a_pause),
        cmocka_unit_test(test_cluster_that_was_let_go_goes_on_with_its_next_epoch),
        cmocka_unit_test(test_controller_that_stops_takes_entries_in_and_acts_on_nothing),
        cmocka_unit_test(test_record_that_lacks_entries_does_not_pass_in_silence),
        cmocka_unit_test(test_one_cluster_too_many_is_refused_and_what_the_log_says_is_not),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
