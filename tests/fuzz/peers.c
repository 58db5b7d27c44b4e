#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/core/schema.h"
#include "controller/service/daemon/clusters.h"
#include "controller/service/daemon/daemon.h"
#include "controller/service/daemon/everywhere.h"
#include "controller/service/daemon/peers.h"
#include "controller/service/daemon/preflight.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/api_world.h"

/* Two controllers hear the same messages from a third: one that follows, and has passed a call on; and one that leads, and
 * waits for hooks and for a check. The linker leads their calls of raftlog here (--wrap): there is no group. */

enum { SELF = 1, OTHER };

static bool has_sent;

int __wrap_raftlog_send(struct raftlog *raftlog, uint32_t to_id, const void *bytes, size_t length);
int __wrap_raftlog_send(struct raftlog *raftlog, uint32_t to_id, const void *bytes, size_t length)
{
    (void)raftlog;
    assert(to_id == OTHER && bytes != NULL && length > 0);
    has_sent = true;
    return ERR_OK;
}

void __wrap_raftlog_status(struct raftlog *raftlog, struct raftlog_status *ret_status);
void __wrap_raftlog_status(struct raftlog *raftlog, struct raftlog_status *ret_status)
{
    (void)raftlog;
    *ret_status = (struct raftlog_status){
        .self_id = SELF, .n_peers = 1, .peers = {{.member = {.id = OTHER, .name = "c2"}, .voter = true}}};
}

int __wrap_raftlog_submit(struct raftlog *raftlog, struct raftlog_submit *req, const void *bytes,
                          size_t length, void (*done)(struct raftlog_submit *req, int err));
int __wrap_raftlog_submit(struct raftlog *raftlog, struct raftlog_submit *req, const void *bytes,
                          size_t length, void (*done)(struct raftlog_submit *req, int err))
{
    (void)raftlog, (void)req, (void)done;
    static struct entry entry; /* What the others could not read would end them. */
    struct error err = {0};
    assert(length == 0 || fields_from_text(&entry_schema, bytes, length, &entry, &err) == ERR_OK);
    return ERR_NOT_LEADER;
}

int __wrap_raftlog_submit_all(struct raftlog *raftlog, struct raftlog_submit *req,
                              const struct raftlog_command *commands, unsigned n,
                              void (*done)(struct raftlog_submit *req, int err));
int __wrap_raftlog_submit_all(struct raftlog *raftlog, struct raftlog_submit *req,
                              const struct raftlog_command *commands, unsigned n,
                              void (*done)(struct raftlog_submit *req, int err))
{
    for (unsigned i = 0; i < n; i++) {
        (void)__wrap_raftlog_submit(raftlog, req, commands[i].bytes, commands[i].length, done);
    }
    return ERR_NOT_LEADER;
}

/* All that messages have at their top, for mutate.c. */
#define MEMBER(text, kind, ...)                                                                              \
    {                                                                                                        \
        .name = text, .type = FIELD_TYPE_##kind, .size = 600, __VA_ARGS__                                    \
    }
static const char *const kinds[] = {"observation", "clock", "call",    "answer",        "hooks",
                                    "hooks-done",  "check", "checked", "hooks-prepare", "hooks-prepared",
                                    GRANT_MESSAGE, "turn",  NULL};
static const struct field message_fields[] = {
    MEMBER("kind", ENUM, .names = kinds),
    MEMBER("id", I64, ),
    MEMBER("clock_ms", I64, ),
    MEMBER("version", I64, ),
    MEMBER("epoch", I64, ),
    MEMBER("status", I64, ),
    MEMBER("code", I64, ),
    MEMBER("cluster", TEXT, ),
    MEMBER("node", TEXT, ),
    MEMBER("probe", I64, ),
    MEMBER("path", TEXT, ),
    MEMBER("query", TEXT, ),
    MEMBER("caller", TEXT, ),
    MEMBER("body", TEXT, ),
    MEMBER("observation", STRUCT, .schema = &observation_schema),
    MEMBER("command", STRUCT, .schema = &command_schema),
    MEMBER("header", STRUCT, .schema = &grant_header_schema),
    MEMBER("record", STRUCT, .schema = &record_schema),
    MEMBER("result", STRUCT, .schema = &result_schema),
    MEMBER("spec", STRUCT, .schema = &spec_schema),
    MEMBER("findings", STRUCT, .schema = &finding_schema, .count_max = 8),
    FIELD_END,
};
const struct schema fuzz_peers_schema = {.name = "message", .fields = message_fields};

static void on_answer(void *ctx, int status, const char *body)
{
    (void)ctx, (void)status, (void)body;
}

static void on_checked(void *data, const struct finding *findings, unsigned n_findings)
{
    (void)data;
    assert(n_findings > 0 && findings[n_findings - 1].level <= FINDING_ERROR);
}

static void on_done(void *data, const char *cluster, uint64_t id, int code, const struct result *result)
{
    const struct daemon *daemon = data;
    (void)everywhere_done(daemon->everywhere, cluster, id, code, result);
}

static void on_closed(void *data)
{
    ((struct daemon *)data)->executor = NULL;
}

/* Everything that waits for an answer has the number 1. */
static void ask(struct daemon *daemon, struct core *core)
{
    static const struct spec spec = {.n_nodes = 1, .nodes = {{.name = "pg1", .host = "10.0.1.1"}}};
    if (!core->leads) {
        (void)peers_forward(daemon->peers, &(struct api_call){.method = "GET"}, on_answer, NULL);
        return;
    }
    has_sent = false;
    preflight_start(&daemon->preflights, &spec, on_checked, NULL);
    while (!has_sent) {
        servers_go_on(daemon->loop);
    }
    const struct command command = {
        .kind = COMMAND_HOOKS, .id = 1, .hook = HOOK_SWITCH, .deadline_ms = 60000};
    everywhere_ask(daemon->everywhere, core, &command);
    (void)everywhere_done(daemon->everywhere, "main", 1, ERR_OK, &(struct result){0});
}

static void stop(struct daemon *daemon)
{
    daemon->membership.is_stopping = true;
    preflight_stop(&daemon->preflights);
    executor_close(daemon->executor, on_closed);
    while (daemon->executor != NULL) {
        servers_go_on(daemon->loop);
    }
    delegation_forget(&daemon->delegation, "main");
    monitor_free(daemon->monitor);
    reconcilers_free(daemon->reconcilers);
    everywhere_free(daemon->everywhere);
    peers_free(daemon->peers);
    health_close(daemon->health, NULL);
    while (uv_loop_alive(daemon->loop)) {
        servers_go_on(daemon->loop);
    }
    free(daemon->clusters.cores[0]);
    free(daemon->clusters.cores);
    free(daemon);
}

static void hear(const struct world *world, uv_loop_t *loop, bool leads, const uint8_t *bytes, size_t length)
{
    struct daemon *daemon = allocate(sizeof *daemon);
    daemon_init(daemon, loop);
    daemon->api = world->api;
    daemon->membership.self_id = SELF;
    daemon->membership.leader_id = leads ? SELF : OTHER;
    daemon->config.n_hooks = 1; /* The executor has none: no program is run. */
    (void)strcpy(daemon->config.hooks[0].name, "vip");
    daemon->config.hooks[0].run_on = RUN_ON_EVERY;
    daemon->config.hooks[0].events = 1U << HOOK_SWITCH;
    const struct executor_options options = {
        .loop = loop, .controller = "c1", .group = "g", .passfile = "", .data = daemon, .done = on_done};
    int rv = executor_new(&options, &daemon->executor);
    assert(rv == ERR_OK);
    rv = health_new(&(struct health_options){.loop = loop, .controller = "c1", .passfile = "", .sslmode = ""},
                    &daemon->health);
    assert(rv == ERR_OK);
    rv = daemon_open_parts(daemon);
    assert(rv == ERR_OK);
    struct core *core = clusters_add(&daemon->clusters, "main");
    *core = world->core;
    core->leads = leads;
    delegate_note_leader(&daemon->delegate, leads ? 0 : OTHER, 1);
    ask(daemon, core);
    for (size_t at = 0, end; at < length; at = end + 1) {
        const uint8_t *newline = memchr(bytes + at, '\n', length - at);
        end = newline == NULL ? length : (size_t)(newline - bytes);
        peers_take(daemon->peers, OTHER, bytes + at, end - at);
    }
    servers_go_on(loop);
    stop(daemon);
}

void fuzz_peers(const uint8_t *bytes, size_t length)
{
    static struct world *world;
    static uv_loop_t loop;
    if (world == NULL) {
        world = world_open_for_good();
        (void)uv_loop_init(&loop);
    }
    hear(world, &loop, false, bytes, length);
    hear(world, &loop, true, bytes, length);
}
