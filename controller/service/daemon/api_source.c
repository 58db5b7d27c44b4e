#include "controller/service/daemon/api_source.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/act/steps/rollout.h"
#include "controller/service/daemon/formats.h"
#include "controller/service/daemon/precheck.h"
#include "controller/service/daemon/memos.h"
#include "controller/service/daemon/revocations.h"
#include "health/health.h"

/* The daemon as the API sees it. The API is closed last: while the daemon stops, most
 * of what it could ask is gone. */

static unsigned list_clusters(void *data, const struct core **ret_cores, unsigned max)
{
    const struct api_parts *parts = data;
    unsigned n = 0;
    for (unsigned i = 0; i < parts->clusters->n_cores; i++) {
        if (parts->clusters->cores[i]->record.version > 0) { /* Others were asked for, but never specified. */
            if (n < max) {
                ret_cores[n] = parts->clusters->cores[i];
            }
            n++;
        }
    }
    return n;
}

static const struct core *find_cluster(void *data, const char *name)
{
    const struct api_parts *parts = data;
    const struct core *core = clusters_find(parts->clusters, name);
    return core != NULL && core->record.version > 0 ? core : NULL;
}

static void get_raft(void *data, struct raftlog_status *ret_status)
{
    const struct api_parts *parts = data;
    if (parts->membership->is_stopping) {
        (void)memset(ret_status, 0, sizeof *ret_status);
    } else {
        raftlog_status(parts->membership->raftlog, ret_status);
        ret_status->is_leader &= parts->clusters->format >= FORMAT_OF_CORE;
        peers_add_hearsay(parts->peers, ret_status);
    }
}

static unsigned list_members(void *data, struct raftlog_member *ret_members, unsigned max)
{
    const struct api_parts *parts = data;
    return parts->membership->is_stopping ? 0 : raftlog_members(parts->membership->raftlog, ret_members, max);
}

static void get_placement(void *data, const struct raftlog_member *member, struct placement *ret_placement)
{
    const struct api_parts *parts = data;
    placements_find(parts->placements, member, ret_placement);
}

static uint32_t id_of(const struct api_parts *parts, const char *name)
{
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    unsigned n = raftlog_members(parts->membership->raftlog, members, RAFTLOG_MEMBERS_MAX);
    for (unsigned i = 0; i < n && i < RAFTLOG_MEMBERS_MAX; i++) {
        if (strcmp(members[i].name, name) == 0) {
            return members[i].id;
        }
    }
    return 0;
}

/* Is @name a controller that runs the hooks with `run_on: every`? */
static bool has_own_hooks(const struct api_parts *parts, const char *name)
{
    struct members members;
    members.n = raftlog_members(parts->membership->raftlog, members.list, RAFTLOG_MEMBERS_MAX);
    const struct raftlog_member *member = members_find(&members, name);
    return member != NULL && !placements_is_witness(parts->placements, member);
}

static bool has_hook(void *data, const char *cluster, const char *name, enum hook_event event)
{
    const struct api_parts *parts = data;
    const struct config *config = parts->config;
    size_t length = strcspn(name, "@");
    if (event == HOOK_VETO && reconcilers_include(name)) {
        return true; /* It can bar a switchover, and is skipped in the same way. */
    }
    if (name[length] == '@' && (parts->membership->is_stopping || !has_own_hooks(parts, name + length + 1))) {
        return false;
    }
    for (unsigned i = 0; i < config->n_hooks; i++) {
        const struct hook_config *hook = &config->hooks[i];
        bool is_own = name[length] == '@'; /* Each controller's run has a line of its own in the ledger. */
        if (strlen(hook->name) == length && strncmp(hook->name, name, length) == 0 &&
            hook_serves(hook, cluster, event) && is_own == (hook->run_on == RUN_ON_EVERY)) {
            return true;
        }
    }
    return false;
}

/* A specification whose replication settings are being tried. */
struct application {
    struct api_parts *parts;
    struct request request;
    api_reply_cb done;
    void *ctx;
};

static void on_rolled_out(void *data, int code, struct problem answer)
{
    struct application *it = data;
    if (code == ERR_OK) {
        requests_ask(it->parts->requests, &it->request, it->done, it->ctx);
    } else {
        it->done(it->ctx, code, answer);
    }
    free(it);
}

/* Returns false if this controller does not lead; requests_ask() then says so. */
static bool roll_out(struct api_parts *parts, const struct request *asked, api_reply_cb done, void *ctx)
{
    struct raftlog_status status;
    get_raft(parts, &status);
    if (!status.is_leader) {
        return false;
    }
    struct application *it = allocate(sizeof *it);
    *it = (struct application){.parts = parts, .request = *asked, .done = done, .ctx = ctx};
    executor_roll_out(parts->executor, find_cluster(parts, asked->cluster), status.term, &asked->spec,
                      on_rolled_out, it);
    return true;
}

static void request(void *data, const struct request *asked, api_reply_cb done, void *ctx)
{
    struct api_parts *parts = data;
    const struct core *core = parts->membership->is_stopping ? NULL : find_cluster(parts, asked->cluster);
    if (core != NULL && reconcilers_take_request(parts->reconcilers, core, asked, done, ctx)) {
        return;
    }
    if (asked->kind == REQUEST_APPLY && roll_out(parts, asked, done, ctx)) {
        return;
    }
    if (asked->kind == REQUEST_SWITCHOVER) {
        const struct precheck_options precheck = {.membership = parts->membership,
                                                  .clusters = parts->clusters,
                                                  .requests = parts->requests,
                                                  .executor = parts->executor,
                                                  .reconcilers = parts->reconcilers};
        precheck_switchover(&precheck, asked, done, ctx);
        return;
    }
    requests_ask(parts->requests, asked, done, ctx);
}

static const struct problem stopping = {.code = "controller_stopping",
                                        .message = "this controller is shutting down",
                                        .hint = "Run the command again."};

static void order_backups(void *data, const struct core *core, json_t *order, api_reply_cb done, void *ctx)
{
    const struct api_parts *parts = data;
    if (parts->membership->is_stopping) {
        done(ctx, ERR_REFUSED, stopping);
    } else {
        reconcilers_order_backups(parts->reconcilers, core, order, done, ctx);
    }
}

static void declare(void *data, const struct core *core, const struct settings_proposal *proposal,
                    api_reply_cb done, void *ctx)
{
    const struct api_parts *parts = data;
    if (parts->membership->is_stopping) {
        done(ctx, ERR_REFUSED, stopping);
    } else {
        reconcilers_declare(parts->reconcilers, core, proposal, done, ctx);
    }
}

static void get_readiness(void *data, const struct core *core, struct readiness *ret_readiness)
{
    const struct api_parts *parts = data;
    if (parts->membership->is_stopping) {
        *ret_readiness = (struct readiness){0};
        readiness_set_obstacle(ret_readiness, READINESS_BLOCKED,
                               PROBLEM(.code = "controller_stopping",
                                       .message = "this controller is shutting down; ask another one"));
    } else {
        monitor_readiness(parts->monitor, core, ret_readiness);
    }
}

static void report(void *data, const struct core *core, struct reconciler_report *ret_report)
{
    const struct api_parts *parts = data;
    if (!parts->membership->is_stopping) {
        monitor_report(parts->monitor, core, ret_report);
        reconcilers_report(parts->reconcilers, core, ret_report);
    }
}

static void find_drift(void *data, const struct core *core, void (*done)(void *ctx, const json_t *drift),
                       void *ctx)
{
    const struct api_parts *parts = data;
    if (parts->membership->is_stopping) {
        done(ctx, NULL);
    } else {
        reconcilers_find_drift(parts->reconcilers, core, done, ctx);
    }
}

static void check(void *data, const struct spec *spec, executor_check_cb done, void *ctx)
{
    struct api_parts *parts = data;
    if (parts->membership->is_stopping) {
        const struct finding failed = {.level = FINDING_ERROR,
                                       .what = "this controller is shutting down, so nothing was checked",
                                       .mend = "Run the command again."};
        done(ctx, &failed, 1);
        return;
    }
    monitor_hurry(parts->monitor, spec->settings.cluster);
    preflight_start(parts->preflights, spec, done, ctx);
}

/* --- Changes of the Raft group. */

struct member_change {
    struct raftlog_change change;
    api_reply_cb done;
    void *ctx;
};

static void end_change(struct member_change *it, int err)
{
    it->done(it->ctx, err,
             err == ERR_OK ? PROBLEM(.message = it->change.member.name) : error_problem(&it->change.error));
    free(it);
}

static void on_changed(struct raftlog_change *change, int err)
{
    end_change(change->data, err);
}

static void change_member(void *data, enum api_member_change what, const struct raftlog_member *member,
                          api_reply_cb done, void *ctx)
{
    const struct api_parts *parts = data;
    struct member_change *it = parts->membership->is_stopping ? NULL : calloc(1, sizeof *it);
    if (it == NULL) {
        done(ctx, ERR_UNKNOWN,
             PROBLEM(.code = "controller_stopping", .message = "this controller is shutting down",
                     .hint = "Run the command again."));
        return;
    }
    it->change.data = it;
    it->done = done;
    it->ctx = ctx;
    uint32_t id = id_of(parts, member->name);
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    int rv;
    if (what != API_MEMBER_ADD && id == 0 && member->name[0] != '\0') {
        rv = error_report(&it->change.error, ERR_NOT_FOUND,
                          PROBLEM(.code = "unknown_controller", .subject = member->name,
                                  .message = PHRASE("there is no controller named %s", member->name),
                                  .hint = "Run \"pgregent controller list\"."));
    } else if (what == API_MEMBER_ADD && id == 0 &&
               raftlog_members(parts->membership->raftlog, members, RAFTLOG_MEMBERS_MAX) >= CONTROLLERS_MAX) {
        rv = error_report(&it->change.error, ERR_REFUSED,
                          PROBLEM(.code = "limit_reached",
                                  .message = PHRASE("a group has at most %d controllers", CONTROLLERS_MAX),
                                  .hint = "Remove one first."));
    } else if (what == API_MEMBER_ADD) {
        rv = raftlog_add(parts->membership->raftlog, &it->change, member, on_changed);
    } else if (what == API_MEMBER_REMOVE) {
        rv = raftlog_remove(parts->membership->raftlog, &it->change, id, on_changed);
    } else {
        rv = raftlog_transfer(parts->membership->raftlog, &it->change, id, on_changed);
    }
    if (rv != ERR_OK) {
        end_change(it, rv);
    }
}

static void save_revocation(void *data, const char *name, int64_t until_s, api_reply_cb done, void *ctx)
{
    const struct api_parts *parts = data;
    revocations_save(parts->clusters, name, until_s, done, ctx);
}

static int rotate_passwords(void *data, const struct core *core, int64_t *ret_generation, struct error *err)
{
    const struct api_parts *parts = data;
    return parts->membership->is_stopping
               ? error_report(err, ERR_NOT_LEADER,
                              PROBLEM(.code = "not_leader", .message = error_text(ERR_NOT_LEADER)))
               : reconcilers_rotate_passwords(parts->reconcilers, core, ret_generation, err);
}

static bool forward(void *data, const struct api_call *call, api_answer_cb done, void *ctx)
{
    const struct api_parts *parts = data;
    return !parts->membership->is_stopping && peers_forward(parts->peers, call, done, ctx);
}

static const json_t *get_memo(void *data, const char *cluster, const char *name)
{
    const struct api_parts *parts = data;
    return memos_get(parts->clusters, cluster, name);
}

static void save_memo(void *data, const char *cluster, const char *name, json_t *value,
                      reconciler_reply_cb done, void *ctx)
{
    const struct api_parts *parts = data;
    memos_save(parts->clusters, cluster, name, value, done, ctx);
}

struct api_source api_source_of(struct api_parts *parts)
{
    return (struct api_source){.data = parts,
                               .feed = parts->clusters->feed,
                               .config = parts->config,
                               .clusters = list_clusters,
                               .cluster = find_cluster,
                               .raft = get_raft,
                               .members = list_members,
                               .placement = get_placement,
                               .has_hook = has_hook,
                               .readiness = get_readiness,
                               .report = report,
                               .memo = get_memo,
                               .save_memo = save_memo,
                               .drift = find_drift,
                               .order_backups = order_backups,
                               .request = request,
                               .declare = declare,
                               .check = check,
                               .member_change = change_member,
                               .revoke = save_revocation,
                               .rotate_passwords = rotate_passwords,
                               .forward = forward};
}

static void set_stopping(void *data, const char *cluster, nodeset nodes)
{
    const struct api_parts *parts = data;
    struct core *core = clusters_find(parts->clusters, cluster);
    if (core != NULL && core->stopping != nodes) {
        clusters_feed(parts->clusters, core, &(struct event){.kind = EVENT_STOPPING, .nodes = nodes});
    }
}

static void set_replaying(void *data, const char *cluster, nodeset nodes)
{
    const struct api_parts *parts = data;
    struct core *core = clusters_find(parts->clusters, cluster);
    if (core != NULL && core->replaying != nodes) {
        clusters_feed(parts->clusters, core, &(struct event){.kind = EVENT_REPLAYING, .nodes = nodes});
    }
}

static void set_locked_out(void *data, const char *cluster, nodeset nodes)
{
    const struct api_parts *parts = data;
    struct core *core = clusters_find(parts->clusters, cluster);
    if (core != NULL && core->locked_out != nodes) {
        clusters_feed(parts->clusters, core, &(struct event){.kind = EVENT_LOCKED_OUT, .nodes = nodes});
    }
}

static void set_fitness(void *data, const char *cluster, uint32_t node, const struct fitness *fitness)
{
    const struct api_parts *parts = data;
    clusters_feed(parts->clusters, clusters_find(parts->clusters, cluster),
                  &(struct event){.kind = EVENT_FITNESS, .nodes = NODE_BIT(node), .fitness = fitness});
}

static const struct finding *find_problem(void *data, const struct core *core, uint32_t node,
                                          unsigned effects)
{
    const struct api_parts *parts = data;
    return monitor_find_problem(parts->monitor, core, node, effects);
}

static const json_t *get_agent_settings(void *data, const struct core *core, uint32_t node,
                                        uint64_t *ret_asked_ms)
{
    const struct api_parts *parts = data;
    return reconcilers_agent_settings(parts->reconcilers, core, node, ret_asked_ms);
}

static const json_t *get_agent_backup(void *data, const struct core *core, uint32_t node)
{
    const struct api_parts *parts = data;
    return reconcilers_agent_backup(parts->reconcilers, core, node);
}

static const struct agent_status *get_agent_status(void *data, const struct core *core, uint32_t node)
{
    const struct api_parts *parts = data;
    return reconcilers_agent_status(parts->reconcilers, core, node);
}

static bool is_other_recovering(void *data, const struct core *core)
{
    const struct api_parts *parts = data;
    return clusters_are_recovering(parts->clusters, core);
}

static bool has_leader(void *data)
{
    const struct api_parts *parts = data;
    return parts->membership->leader_id != 0;
}

static void tell_controllers(void *data, const char *cluster, json_t *message)
{
    const struct api_parts *parts = data;
    const struct membership *membership = parts->membership;
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    unsigned n = list_members(data, members, RAFTLOG_MEMBERS_MAX);
    for (unsigned i = 0; i < n && i < RAFTLOG_MEMBERS_MAX; i++) {
        if (members[i].id != membership->self_id &&
            (membership->is_leader || members[i].id == membership->leader_id)) {
            (void)peers_send(parts->peers, members[i].id,
                             json_pack("{s:s, s:s, s:O}", "kind", RECONCILER_MESSAGE, "cluster", cluster,
                                       "message", message));
        }
    }
    json_decref(message);
}

void reconciler_host_hear(struct api_parts *parts, uint32_t from_id, const json_t *json)
{
    const char *cluster = json_string_value(json_object_get(json, "cluster"));
    const struct core *core = cluster != NULL ? find_cluster(parts, cluster) : NULL;
    struct raftlog_member members[RAFTLOG_MEMBERS_MAX];
    unsigned n = core != NULL ? list_members(parts, members, RAFTLOG_MEMBERS_MAX) : 0;
    for (unsigned i = 0; i < n && i < RAFTLOG_MEMBERS_MAX; i++) {
        if (members[i].id == from_id) {
            reconcilers_hear(parts->reconcilers, core, members[i].name, json_object_get(json, "message"));
        }
    }
}

static uint64_t quiet_ms(void *data, const char *cluster)
{
    return health_quiet_ms(((const struct api_parts *)data)->health, cluster);
}

static void end_rest(void *data, const char *cluster)
{
    health_end_rest(((const struct api_parts *)data)->health, cluster);
}

struct reconciler_host reconciler_host_of(struct api_parts *parts, uv_loop_t *loop)
{
    return (struct reconciler_host){.loop = loop,
                                    .config = parts->config,
                                    .executor = parts->executor,
                                    .data = parts,
                                    .request = request,
                                    .memo = get_memo,
                                    .save_memo = save_memo,
                                    .set_stopping = set_stopping,
                                    .set_replaying = set_replaying,
                                    .set_locked_out = set_locked_out,
                                    .set_fitness = set_fitness,
                                    .find_problem = find_problem,
                                    .agent_settings = get_agent_settings,
                                    .agent_backup = get_agent_backup,
                                    .agent_status = get_agent_status,
                                    .list_controllers = list_members,
                                    .placement = get_placement,
                                    .tell_controllers = tell_controllers,
                                    .is_other_recovering = is_other_recovering,
                                    .quiet_ms = quiet_ms,
                                    .end_rest = end_rest,
                                    .has_leader = has_leader};
}
