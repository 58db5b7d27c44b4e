#include "api_world.h"

#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <cmocka.h>

#include "base/certificates.h"
#include "base/revoked.h"
#include "cluster/reasons.h"

static unsigned clusters(void *data, const struct core **ret_cores, unsigned max)
{
    struct world *world = data;
    assert_true(max > 0);
    ret_cores[0] = &world->core;
    return *world->core.cluster != '\0';
}

static const struct core *cluster(void *data, const char *name)
{
    struct world *world = data;
    return strcmp(name, world->core.cluster) == 0 ? &world->core : NULL;
}

static void raft(void *data, struct raftlog_status *ret_status)
{
    struct world *world = data;
    *ret_status = world->raft;
}

static void describe_member(uint32_t id, struct raftlog_member *ret_member)
{
    *ret_member = (struct raftlog_member){.id = id};
    (void)snprintf(ret_member->name, sizeof ret_member->name, "c%u", id);
    (void)snprintf(ret_member->peer, sizeof ret_member->peer, "10.0.0.1%u:7431", id);
    (void)snprintf(ret_member->api, sizeof ret_member->api, "10.0.0.1%u:7432", id);
}

static void readiness(void *data, const struct core *core, struct readiness *ret_readiness)
{
    const struct world *world = data;
    *ret_readiness = world->readiness;
    if (*world->readiness.reason == '\0') {
        readiness_ask_core(core, ret_readiness);
    }
}

static void report(void *data, const struct core *core, struct reconciler_report *ret_report)
{
    const struct world *world = data;
    (void)core;
    if (world->report != NULL) {
        world->report(ret_report);
    }
}

static unsigned members(void *data, struct raftlog_member *ret_members, unsigned max)
{
    const struct world *world = data;
    unsigned n = *world->core.cluster == '\0' ? 0 : 3; /* Before anything was decided: in no group. */
    for (unsigned i = 0; i < n && i < max; i++) {
        describe_member(i + 1, &ret_members[i]);
    }
    return n;
}

static void placement(void *data, const struct raftlog_member *member, struct placement *ret_placement)
{
    const struct world *world = data;
    *ret_placement = world->placements[member->id - 1];
}

/* Returns the rest of @list. */
static const char *take_site(const char *list, char ret_site[NAME_SIZE])
{
    const size_t length = strcspn(list, " ");
    (void)snprintf(ret_site, NAME_SIZE, "%.*s", (int)length, list);
    return list + length + (list[length] == ' ');
}

void world_place(struct world *world, const char *nodes, const char *controllers)
{
    for (unsigned i = 0; i < NODES; i++) {
        nodes = take_site(nodes, world->core.record.nodes[i].spec.site);
        controllers = take_site(controllers, world->placements[i].site);
    }
}

void world_reply(struct world *world)
{
    api_reply_cb done = world->done;
    world->done = NULL;
    if (world->code != ERR_OK || !world->is_dry_run) {
        done(world->ctx, world->code, PROBLEM(.message = world->text));
        return;
    }
    char text[4096];
    (void)snprintf(text, sizeof text,
                   "{\"message\":\"%s\",\"recovery\":null,\"candidate\":\"pg2\",\"problems\":[%s]}",
                   world->text, world->problems == NULL ? "" : world->problems);
    done(world->ctx, ERR_OK, PROBLEM(.message = text));
}

static void answer(struct world *world, api_reply_cb done, void *ctx)
{
    assert_null(world->done);
    world->done = done;
    world->ctx = ctx;
    if (!world->delays) {
        world_reply(world);
    }
}

static void answer_change(struct world *world, bool is_dry_run, api_reply_cb done, void *ctx)
{
    world->n_changes += !is_dry_run;
    if (world->refuses_changes && !is_dry_run) {
        done(ctx, ERR_REFUSED, PROBLEM(.code = "state_changed", .message = "this world stays as it is"));
    } else {
        answer(world, done, ctx);
    }
}

static bool has_hook(void *data, const char *cluster, const char *name, enum hook_event event)
{
    (void)data;
    return strcmp(cluster, "main") == 0 && strcmp(name, "vip") == 0 && event == HOOK_SWITCH;
}

static void request(void *data, const struct request *request, api_reply_cb done, void *ctx)
{
    struct world *world = data;
    world->request = *request;
    world->is_dry_run = request->kind == REQUEST_SWITCHOVER && request->flag;
    if (world->on_request != NULL) {
        world->on_request(world);
    }
    answer_change(world, world->is_dry_run || (request->kind == REQUEST_RESTART && request->flag), done, ctx);
}

static void order_backups(void *data, const struct core *core, json_t *order, api_reply_cb done, void *ctx)
{
    (void)core;
    answer_change(data, json_is_true(json_object_get(order, "dry_run")), done, ctx);
}

static void declare(void *data, const struct core *core, const struct settings_proposal *proposal,
                    api_reply_cb done, void *ctx)
{
    struct world *world = data;
    (void)core;
    world->n_changes += !proposal->is_dry_run;
    done(ctx, ERR_REFUSED, PROBLEM(.code = "agents_needed", .message = "this world has no agents"));
}

static void check(void *data, const struct spec *spec, executor_check_cb done, void *ctx)
{
    struct world *world = data;
    world->checked = *spec;
    done(ctx, world->findings, world->n_findings);
}

static void save_revocation(void *data, const char *name, int64_t until_s, api_reply_cb done, void *ctx)
{
    json_t *list = json_copy(revoked_list());
    (void)data;
    (void)json_object_set_new(list, name, json_integer(until_s));
    (void)revoked_replace(list);
    json_decref(list);
    done(ctx, ERR_OK, PROBLEM(.message = ""));
}

static int rotate_passwords(void *data, const struct core *core, int64_t *ret_generation, struct error *err)
{
    struct world *world = data;
    world->n_changes++;
    *ret_generation = core->record.epoch;
    return world->refuses_changes ? error_set(err, ERR_REFUSED, "this world stays as it is") : ERR_OK;
}

static void member_change(void *data, enum api_member_change change, const struct raftlog_member *member,
                          api_reply_cb done, void *ctx)
{
    struct world *world = data;
    world->is_dry_run = false;
    world->change = change;
    world->member = *member;
    answer_change(world, false, done, ctx);
}

static bool forward(void *data, const struct api_call *call, api_answer_cb done, void *ctx)
{
    struct world *world = data;
    if (world->leader_status == 0) {
        return false;
    }
    world->forwarded = *call;
    done(ctx, world->leader_status, world->leader_body);
    return true;
}

void world_stream(struct world *world, nodeset standbys)
{
    struct core *core = &world->core;
    const struct rule *rule = record_newest_rule(&core->record);
    struct observation *primary = &core->seen[core->record.primary].observation;
    core->attached = core->streaming = standbys;
    (void)rule_format(&core->record, rule, primary->sync_names, sizeof primary->sync_names);
    primary->n_senders = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        struct observation *seen = &core->seen[node].observation;
        (void)stamp_format("8bbf", &core->record, node, rule->epoch, rule->number, seen->stamp,
                           sizeof seen->stamp);
        seen->receiver_streaming = (standbys & NODE_BIT(node)) != 0;
        core->gone_since_ms[node] = seen->receiver_streaming || node == core->record.primary ? 0 : 1;
        if (seen->receiver_streaming) {
            struct sender *sender = &primary->senders[primary->n_senders++];
            *sender = (struct sender){.streaming = true,
                                      .sync_priority = (rule_members(rule) & NODE_BIT(node)) != 0,
                                      .flush_lsn = seen->position.lsn,
                                      .replay_lsn = seen->position.lsn};
            (void)standby_name_format(&core->record, node, rule->epoch, sender->name, sizeof sender->name);
            (void)memcpy(seen->receiver_name, sender->name, sizeof seen->receiver_name);
        }
    }
}

void world_see(struct world *world, uint32_t node, enum verdict verdict, uint64_t lsn)
{
    bool is_standby = node != world->core.record.primary;
    world->core.seen[node] = (struct seen){.at_ms = world->core.now_ms,
                                           .observation = {.answered = true,
                                                           .in_recovery = is_standby,
                                                           .position = {.timeline = 3, .lsn = lsn},
                                                           .receive_lsn = is_standby ? lsn + 16 : 0}};
    for (unsigned c = 0; c < world->core.n_controllers; c++) {
        struct opinion *opinion = &world->core.opinions[c][node];
        *opinion = (struct opinion){.at_ms = world->core.now_ms, .verdict = verdict};
        (void)snprintf(opinion->message, sizeof opinion->message, "%s",
                       verdict == VERDICT_UP ? "" : "connection refused");
    }
}

void world_silence(struct world *world, uint32_t node)
{
    for (unsigned c = 0; c < world->core.n_controllers; c++) {
        world->core.opinions[c][node] = (struct opinion){.at_ms = world->core.now_ms,
                                                         .verdict = VERDICT_DOWN,
                                                         .reason_code = REASON_NO_ANSWER,
                                                         .message = "no answer for 9000 ms"};
    }
}

static void fill_record(struct world *world)
{
    struct core *core = &world->core;
    struct record *record = &core->record;
    core_init(core, "main");
    record->adopted = true;
    record->timeline = 3;
    record->epoch = record->committed_epoch = 7;
    record->primary = PG1;
    record->settings = (struct settings){.cluster = "main",
                                         .login_user = "pgregent",
                                         .login_dbname = "postgres",
                                         .replication_user = "replicator",
                                         .acks = 1,
                                         .probe_interval_ms = 500,
                                         .probe_timeout_ms = 1000,
                                         .down_after_ms = 1500};
    record->n_rules = 1;
    record->rules[0] =
        (struct rule){.number = 12, .epoch = 7, .primary = PG1, .acks = 1, .n_names = 2, .names = {PG2, PG3}};
    for (unsigned i = 0; i < NODES; i++) {
        struct node_spec *spec = &record->nodes[i].spec;
        *spec = (struct node_spec){.port = 5432, .sync = true};
        (void)snprintf(spec->name, NAME_SIZE, "pg%u", i + 1);
        (void)snprintf(spec->host, HOST_SIZE, "10.0.1.%u", i + 1);
    }
    core->now_ms = 1000000;
    core->n_controllers = 3;
    core->n_slots = NODES;
    for (unsigned c = 0; c < 3; c++) {
        core->controllers[c] = c + 1;
    }
    world_see(world, PG1, VERDICT_UP, 0x5000000);
    world_see(world, PG2, VERDICT_UP, 0x5000000);
    world_see(world, PG3, VERDICT_UP, 0x4000000);
    core->attached = NODE_BIT(PG2) | NODE_BIT(PG3);
}

/* A port that was free a moment ago. */
static unsigned pick_port(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t length = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, length), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &length), 0);
    assert_int_equal(close(fd), 0);
    return ntohs(address.sin_port);
}

/* The strangers are of another group with the same names. */
static void make_certificates(const char *directory)
{
    char others[64];
    struct error err = {0};
    (void)snprintf(others, sizeof others, "%s/others", directory);
    if (certificates_init(directory, "c1=127.0.0.1", &err) != ERR_OK ||
        certificates_init(others, "c1=127.0.0.1", &err) != ERR_OK) {
        fail_msg("%s", err.message);
    }
}

static void remove_certificates(const struct world *world)
{
    char command[80];
    (void)snprintf(command, sizeof command, "rm -r %s", world->directory);
    assert_int_equal(system(command), 0);
}

int world_open(void **state)
{
    struct world *world = calloc(1, sizeof *world);
    struct error err = {0};
    char ca[64], certificate[64], key[64];
    assert_non_null(world);
    *state = world;
    (void)strcpy(world->directory, "/tmp/pgregent-test-api-XXXXXX");
    assert_non_null(mkdtemp(world->directory));
    make_certificates(world->directory);
    world->code = ERR_OK;
    world->text = "version 8";
    world->raft = (struct raftlog_status){
        .self_id = 1, .leader_id = 1, .is_leader = true, .term = 4, .commit_index = 90};
    world->raft.release = (struct raftlog_release){.version = "0.2.0", .format = 2};
    for (; world->raft.n_peers < 2; world->raft.n_peers++) {
        struct raftlog_peer_status *peer = &world->raft.peers[world->raft.n_peers];
        *peer =
            (struct raftlog_peer_status){.voter = true, .connected = true, .release = world->raft.release};
        describe_member(world->raft.n_peers + 2, &peer->member);
    }
    fill_record(world);
    world->feed = feed_new();
    (void)snprintf(world->address, sizeof world->address, "127.0.0.1:%u", pick_port());
    (void)snprintf(ca, sizeof ca, "%s/ca.crt", world->directory);
    (void)snprintf(certificate, sizeof certificate, "%s/c1.crt", world->directory);
    (void)snprintf(key, sizeof key, "%s/c1.key", world->directory);
    const struct api_options options = {
        .listen = world->address, .ca = ca, .certificate = certificate, .key = key};
    const struct api_source source = {.data = world,
                                      .feed = world->feed,
                                      .config = &world->config,
                                      .clusters = clusters,
                                      .cluster = cluster,
                                      .raft = raft,
                                      .members = members,
                                      .placement = placement,
                                      .has_hook = has_hook,
                                      .readiness = readiness,
                                      .report = report,
                                      .request = request,
                                      .declare = declare,
                                      .order_backups = order_backups,
                                      .check = check,
                                      .member_change = member_change,
                                      .revoke = save_revocation,
                                      .rotate_passwords = rotate_passwords,
                                      .forward = forward};
    assert_int_equal(uv_loop_init(&world->loop), 0);
    if (api_new(&world->loop, &options, &source, &world->api, &err) != ERR_OK) {
        fail_msg("%s", err.message);
    }
    return 0;
}

static void on_closed(void *data)
{
    struct world *world = data;
    world->is_closed = true;
}

int world_close(void **state)
{
    struct world *world = *state;
    api_close(world->api, on_closed);
    assert_int_equal(uv_run(&world->loop, UV_RUN_DEFAULT), 0);
    assert_true(world->is_closed);
    if (world->done != NULL) {
        world->code = ERR_UNKNOWN;
        world_reply(world);
    }
    assert_int_equal(uv_loop_close(&world->loop), 0);
    remove_certificates(world);
    feed_free(world->feed);
    free(world);
    return 0;
}

struct world *world_open_for_good(void)
{
    void *world;
    (void)world_open(&world);
    remove_certificates(world);
    return world;
}

static void on_deadline(uv_timer_t *timer)
{
    *(bool *)timer->data = true;
}

void world_wait(struct world *world, const bool *flag)
{
    uv_timer_t deadline;
    bool is_late = false;
    (void)uv_timer_init(&world->loop, &deadline);
    deadline.data = &is_late;
    (void)uv_timer_start(&deadline, on_deadline, 120000, 0);
    while (!*flag && !is_late) {
        (void)uv_run(&world->loop, UV_RUN_ONCE);
    }
    uv_close((uv_handle_t *)&deadline, NULL);
    (void)uv_run(&world->loop, UV_RUN_NOWAIT);
    assert_true(*flag);
}
