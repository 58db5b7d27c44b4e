/* Every controller checks the nodes for itself, so a new leader has a result at once. Each tells the others
 * what only it can know: whether its own logins work, and what its hooks say. */
#include "controller/service/daemon/monitor.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_stream.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/problem_json.h"
#include "cluster/reasons.h"
#include "controller/act/action/engine.h"
#include "controller/diagnosis/quorum.h"
#include "health/health.h"

enum {
    NODES_EVERY_MS = 10000,
    NODES_PER_CLUSTER_MS = 900, /* A larger group checks each cluster less often. */
    FOLLOWER_EVERY_MS = 60000,  /* The leader's result is the one in use, and a new leader checks at once. */
    HOOKS_EVERY_MS = 15000,
    /* While the cluster is at rest. */
    NODES_REST_MS = 120000,
    FOLLOWER_REST_MS = 300000,
    HOOKS_REST_MS = 300000,
    RETRY_MS = 3000, /* While something is wrong, so that a fix is noticed soon. */
    /* Between two checks of one kind, over all clusters. An overload makes verdicts change, and each change
     * asks for a check, which must not add to the overload. */
    LEAST_GAP_MS = 500,
    SLOW_CHECK_MS =
        3000, /* The next one waits so long for its end. A node that hangs must not hold up all. */
    REST_MAX_MS =
        1000, /* After a check, for as long as it took. A round of 32 clusters must end within the grace. */
    GRACE_MS = 50000,
    /* So late, a check runs even without the primary, or while another cluster fails over. */
    WITHOUT_PRIMARY_MS = 20000,
    OVERDUE_MS = 35000,
    PEER_LEEWAY_MS = HOOKS_EVERY_MS, /* `status` asks the other controllers only if their word is older. */
    CLIENTS_FIRST_MS = 1500,         /* After a recovery, while the pools of the new primary fill. */
};

/* One of the two periodic checks of a cluster. */
struct job {
    struct measurement measurement;
    bool is_failing; /* It has found something serious. */
    bool is_watched; /* Or something else that must not rest. */
    uint32_t epoch;  /* In which it was started. */
    struct problems problems;
};

struct watch {
    struct watch *next;
    struct monitor *monitor;
    char cluster[NAME_SIZE];
    struct job nodes, hooks;
    /* The state in which the nodes were last checked. */
    uint64_t version;
    nodeset checked, streaming;
    nodeset silent; /* These did not answer then. */
    struct trial_login logins[NODES_MAX];
    struct report {
        uint32_t from_id;
        struct measurement measurement;
        struct peer_problem problem;
    } reports[RAFTLOG_MEMBERS_MAX];
};

/* The checks of one kind, over all clusters. */
struct lane {
    uint64_t started_ms;       /* Of the latest. */
    const struct job *running; /* The latest, until it ends. */
    uint64_t rested_ms;        /* The next does not start before this. */
};

struct monitor {
    struct monitor_options options;
    struct watch *watches; /* Owned. */
    struct lane nodes, hooks;
};

static struct watch *find_watch(const struct monitor *monitor, const char *cluster)
{
    struct watch *watch = monitor->watches;
    while (watch != NULL && strcmp(watch->cluster, cluster) != 0) {
        watch = watch->next;
    }
    return watch;
}

static void free_watch(struct watch *watch)
{
    free(watch->nodes.problems.list);
    free(watch->hooks.problems.list);
    free(watch);
}

/* --- Other controllers */

static const struct finding *find_own_problem(const struct watch *watch, bool *ret_blocks)
{
    *ret_blocks = true;
    for (unsigned i = 0; i < watch->hooks.problems.n; i++) {
        if (watch->hooks.problems.list[i].level == FINDING_ERROR) {
            return &watch->hooks.problems.list[i];
        }
    }
    *ret_blocks = false; /* A failover needs the logins of the leader only, which judges its own. */
    for (unsigned i = 0; i < watch->nodes.problems.n; i++) {
        if ((watch->nodes.problems.list[i].effects & EFFECT_NO_LOGIN) != 0) {
            return &watch->nodes.problems.list[i];
        }
    }
    return NULL;
}

/* With @asks, they check at once and answer. */
static void tell_peers(const struct watch *watch, bool asks)
{
    const struct monitor_options *options = &watch->monitor->options;
    struct kept_problem kept = {0};
    bool blocks;
    const struct finding *finding = find_own_problem(watch, &blocks);
    if (finding != NULL && blocks) {
        readiness_explain_hook(finding, &kept);
    } else if (finding != NULL) {
        problem_keep(&kept, PROBLEM(.code = REASON_CANNOT_MANAGE, .subject = options->config->name,
                                    .message = PHRASE("controller %s cannot manage %s: %s",
                                                      options->config->name, finding->node, finding->what),
                                    .hint = PHRASE("Run \"pgregent check %s\".", watch->cluster)));
    }
    char text[READINESS_TEXT_SIZE]; /* For earlier releases. */
    (void)text_format(text, sizeof text, "%s%s%s", kept.message, kept.hint[0] == '\0' ? "" : ". ", kept.hint);
    const uint64_t taken_ms = watch->nodes.measurement.taken_ms; /* The hooks are checked more often. */
    const json_int_t age_ms = taken_ms == 0 ? 0 : (json_int_t)(clock_now_ms() - taken_ms);
    struct raftlog_status raft;
    raftlog_status(options->membership->raftlog, &raft);
    for (unsigned i = 0; i < raft.n_peers; i++) {
        (void)peers_send(options->peers, raft.peers[i].member.id,
                         json_pack("{s:s, s:b, s:s, s:b, s:o, s:s, s:o, s:I}", "kind", "check-report", "asks",
                                   asks, "cluster", watch->cluster, "blocks", blocks, "text",
                                   fields_encode_text(text, sizeof text), "node",
                                   finding == NULL ? "" : finding->node, "problem",
                                   problem_encode(problem_borrow(&kept)), "age_ms", age_ms));
    }
}

void monitor_take(struct monitor *monitor, uint32_t from_id, const json_t *json)
{
    const char *cluster = json_string_value(json_object_get(json, "cluster"));
    const char *text = json_string_value(json_object_get(json, "text"));
    struct watch *watch = cluster == NULL || text == NULL ? NULL : find_watch(monitor, cluster);
    if (watch == NULL) {
        return;
    }
    struct report *report = &watch->reports[0]; /* The sender's, or else the oldest. */
    for (unsigned i = 1; i < RAFTLOG_MEMBERS_MAX && report->from_id != from_id; i++) {
        struct report *other = &watch->reports[i];
        report = other->from_id == from_id || other->measurement.taken_ms < report->measurement.taken_ms
                     ? other
                     : report;
    }
    report->from_id = from_id;
    measurement_begin(&report->measurement);
    measurement_end(&report->measurement, true);
    const uint64_t age_ms = json_count_at(json, "age_ms");
    report->measurement.taken_ms -= age_ms < report->measurement.taken_ms ? age_ms : 0;
    report->measurement.grace_ms = GRACE_MS;
    if (json_is_true(json_object_get(json, "asks"))) {
        monitor_hurry(monitor, cluster);
    }
    report->problem.blocks = json_is_true(json_object_get(json, "blocks"));
    const char *node = json_string_value(json_object_get(json, "node"));
    (void)snprintf(report->problem.node, sizeof report->problem.node, "%s", node == NULL ? "" : node);
    struct problem problem = problem_decode(json_object_get(json, "problem"));
    if (problem.code[0] == '\0') { /* From an earlier release. */
        problem = PROBLEM(.code = REASON_CANNOT_MANAGE, .message = text);
        problem.code = report->problem.blocks ? REASON_HOOK_CHECK_FAILED : problem.code;
    }
    problem_keep(&report->problem.problem, problem);
}

/* --- Results */

static bool is_serious(const struct finding *finding)
{
    return finding->level == FINDING_ERROR || (finding->effects & ~(unsigned)EFFECT_SHOWN) != 0;
}

static bool has_finding(const struct problems *problems, const struct finding *finding)
{
    for (unsigned i = 0; i < problems->n; i++) {
        if (strcmp(problems->list[i].node, finding->node) == 0 &&
            strcmp(problems->list[i].what, finding->what) == 0) {
            return true;
        }
    }
    return false;
}

static void log_changes(const struct watch *watch, const struct problems *before, const struct problems *now)
{
    char text[READINESS_TEXT_SIZE];
    for (unsigned i = 0; i < now->n; i++) {
        if (is_serious(&now->list[i]) && !has_finding(before, &now->list[i])) {
            log_warning("check.failed", "cluster=%s reason_code=%s msg=\"%s\"", watch->cluster,
                        now->list[i].code, finding_format(&now->list[i], watch->cluster, text, sizeof text));
        }
    }
    for (unsigned i = 0; i < before->n; i++) {
        const struct finding *finding = &before->list[i];
        if (is_serious(finding) && !has_finding(now, finding)) {
            log_info("check.cleared", "cluster=%s reason_code=%s msg=\"no longer found: %s%s%s\"",
                     watch->cluster, finding->code, finding->node, finding->node[0] == '\0' ? "" : ": ",
                     finding->what);
        }
    }
}

static bool is_steady(const struct core *core)
{
    return core != NULL && core->record.adopted && !core->record.released &&
           !record_is_unsettled(&core->record);
}

/* Returns the cluster, or NULL if the result is void: a check that overlaps a failover sees its side effects. */
static const struct core *end_job(struct watch *watch, struct job *job, const struct finding *findings,
                                  unsigned n)
{
    const struct monitor_options *options = &watch->monitor->options;
    const struct core *core =
        options->membership->is_stopping ? NULL : clusters_find(options->clusters, watch->cluster);
    struct lane *lane = job == &watch->nodes ? &watch->monitor->nodes : &watch->monitor->hooks;
    if (lane->running == job) {
        const uint64_t now_ms = clock_now_ms(), took_ms = now_ms - job->measurement.began_ms;
        lane->rested_ms = now_ms + (took_ms < REST_MAX_MS ? took_ms : REST_MAX_MS);
        lane->running = NULL;
    }
    const bool is_void =
        !is_steady(core) || core->record.epoch != job->epoch || check_was_interrupted(findings, n);
    measurement_end(&job->measurement, !is_void);
    job->measurement.is_wanted |= is_void;
    return is_void ? NULL : core;
}

static bool has_refusal(const struct problems *problems)
{
    bool has = false;
    for (unsigned i = 0; i < problems->n; i++) {
        has |= (problems->list[i].effects & EFFECT_NO_LOGIN) != 0 &&
               strcmp(problems->list[i].code, REASON_LOGIN_REFUSED) == 0;
    }
    return has;
}

/* Takes over @problems. */
static void keep_result(struct watch *watch, struct job *job, struct problems problems)
{
    /* Whether the others are refused too decides who leads. */
    const bool asks = has_refusal(&problems) && !has_refusal(&job->problems);
    job->is_failing = job->is_watched = false;
    for (unsigned i = 0; i < problems.n; i++) {
        job->is_failing |= is_serious(&problems.list[i]);
        /* A hook's warning may be about a route that it has just corrected. */
        job->is_watched |= job == &watch->hooks && problems.list[i].level != FINDING_OK;
    }
    if (watch->monitor->options.membership->is_leader) {
        log_changes(watch, &job->problems, &problems);
    }
    free(job->problems.list);
    job->problems = problems;
    tell_peers(watch, asks);
}

static void on_nodes_checked(void *data, const struct finding *findings, unsigned n)
{
    struct watch *watch = data;
    const struct core *core = end_job(watch, &watch->nodes, findings, n);
    if (core == NULL) {
        return;
    }
    /* A node that does not answer is probably going down, which the probes report. It counts here only if it
     * refuses new connections twice in a row while the probes' old ones work. */
    struct problems problems = {.list = allocate((n + 1) * sizeof *findings)};
    nodeset silent = 0;
    for (unsigned i = 0; i < n; i++) {
        uint32_t node = findings[i].is_silent ? record_find(&core->record, findings[i].node) : NO_NODE;
        silent |= node == NO_NODE ? 0 : NODE_BIT(node);
        if (node == NO_NODE || (watch->silent & NODE_BIT(node)) != 0) {
            problems.list[problems.n++] = findings[i];
        }
    }
    watch->silent = silent;
    keep_result(watch, &watch->nodes, problems);
    watch->nodes.is_failing |= silent != 0;
}

static void on_hooks_checked(void *data, const struct finding *findings, unsigned n)
{
    struct watch *watch = data;
    if (end_job(watch, &watch->hooks, findings, n) != NULL) {
        keep_result(
            watch, &watch->hooks,
            (struct problems){.n = n, .list = n == 0 ? NULL : allocate_copy(findings, n * sizeof *findings)});
    }
}

/* --- Schedule */

/* A result lasts for @rest_ms if the cluster has been quiet since its check began. */
static bool is_due(struct job *job, uint64_t every_ms, uint64_t quiet_ms, uint64_t rest_ms)
{
    const bool rests = !job->is_watched && clock_now_ms() - job->measurement.began_ms < quiet_ms;
    return measurement_is_due(&job->measurement, job->is_failing ? RETRY_MS : rests ? rest_ms : every_ms);
}

/* An agent watches a guarded pooler, and the test of the path ends the rest when one fails. Nothing but its hook
 * watches any other frontend. */
static bool are_frontends_watched(const struct executor *executor, const struct core *core)
{
    bool are = core->record.settings.n_frontends > 0;
    for (unsigned i = 0; i < executor->options.n_hooks; i++) {
        const struct hook_config *hook = &executor->options.hooks[i];
        are &= hook->guarded || !hook_serves(hook, core->cluster, HOOK_SWITCH);
    }
    return are;
}

static bool start_job(struct job *job, struct lane *lane, const struct core *core)
{
    uint64_t now_ms = clock_now_ms();
    uint64_t gap_ms = lane->running != NULL ? SLOW_CHECK_MS : LEAST_GAP_MS;
    if (now_ms < lane->started_ms + gap_ms || now_ms < lane->rested_ms) {
        return false;
    }
    measurement_begin(&job->measurement);
    lane->started_ms = now_ms;
    lane->running = job;
    job->epoch = core->record.epoch;
    return true;
}

static nodeset find_streaming(const struct core *core, nodeset nodes)
{
    nodeset streaming = 0;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct node_status status = {0};
        if ((nodes & NODE_BIT(i)) != 0) {
            core_node_status(core, i, &status);
        }
        streaming |= status.streaming ? NODE_BIT(i) : 0;
    }
    return streaming;
}

static bool is_late(const struct watch *watch, uint64_t by_ms)
{
    const struct measurement *it = &watch->nodes.measurement;
    return it->taken_ms == 0 || clock_now_ms() > it->due_ms + by_ms;
}

/* Without the primary a failover may be about to begin, and must not compete for WAL senders or locks. */
static bool is_primary_up(const struct core *core)
{
    return (recheck_nodes(core) & NODE_BIT(core->record.primary)) != 0;
}

/* They are busy until a recovery is closed, and while a switchover is being prepared. */
static bool may_check_hooks(const struct core *core)
{
    return is_primary_up(core) && !record_is_recovering(&core->record) && core->waiting.id == 0;
}

static void ask_peers(struct watch *watch)
{
    bool asks = false;
    for (struct report *report = watch->reports; report < watch->reports + RAFTLOG_MEMBERS_MAX; report++) {
        if (report->from_id != 0 && measurement_is_due(&report->measurement, FOLLOWER_REST_MS) &&
            report->measurement.is_wanted) {
            measurement_begin(&report->measurement);
            measurement_end(&report->measurement, false); /* The message may get lost. */
            asks = true;
        }
    }
    if (asks) {
        tell_peers(watch, true);
    }
}

static void attend(struct watch *watch, const struct core *core)
{
    struct monitor *monitor = watch->monitor;
    const struct monitor_options *options = &monitor->options;
    nodeset nodes = recheck_nodes(core), streaming = find_streaming(core, nodes);
    watch->nodes.measurement.is_wanted |=
        core->record.version != watch->version || nodes != watch->checked || streaming != watch->streaming;
    const uint64_t quiet_ms = health_quiet_ms(options->health, core->cluster);
    uint64_t every_ms = (uint64_t)options->clusters->n_cores * NODES_PER_CLUSTER_MS;
    every_ms = !core->leads ? FOLLOWER_EVERY_MS : every_ms < NODES_EVERY_MS ? NODES_EVERY_MS : every_ms;
    if (is_due(&watch->nodes, every_ms, quiet_ms, core->leads ? NODES_REST_MS : FOLLOWER_REST_MS) &&
        (is_primary_up(core) || (is_late(watch, WITHOUT_PRIMARY_MS) && nodes != 0)) &&
        start_job(&watch->nodes, &monitor->nodes, core)) {
        watch->version = core->record.version;
        watch->checked = nodes;
        watch->streaming = streaming;
        executor_recheck(options->executor, core, watch->logins, on_nodes_checked, watch);
    }
    const uint64_t rest_ms = are_frontends_watched(options->executor, core) ? HOOKS_REST_MS : HOOKS_EVERY_MS;
    if (may_check_hooks(core) && is_due(&watch->hooks, HOOKS_EVERY_MS, quiet_ms, rest_ms) &&
        start_job(&watch->hooks, &monitor->hooks, core) &&
        !executor_recheck_hooks(options->executor, core, on_hooks_checked, watch)) {
        on_hooks_checked(watch, NULL, 0);
    }
    ask_peers(watch);
}

static void drop_forgotten(struct monitor *monitor)
{
    for (struct watch **at = &monitor->watches; *at != NULL;) {
        struct watch *watch = *at;
        const struct core *core = clusters_find(monitor->options.clusters, watch->cluster);
        if ((core == NULL || !core->record.adopted) && !watch->nodes.measurement.is_running &&
            !watch->hooks.measurement.is_running) {
            *at = watch->next;
            free_watch(watch);
        } else {
            at = &watch->next;
        }
    }
}

void monitor_tick(struct monitor *monitor)
{
    const struct monitor_options *options = &monitor->options;
    drop_forgotten(monitor);
    uint64_t first = clock_now_ms() / LEAST_GAP_MS; /* The clusters take turns at being asked first. */
    for (unsigned i = 0; i < options->clusters->n_cores && !options->membership->is_stopping; i++) {
        const struct core *core = options->clusters->cores[(first + i) % options->clusters->n_cores];
        bool is_new =
            core->record.recovery.id != 0 && clock_now_ms() < core->step_since_ms + CLIENTS_FIRST_MS;
        if (!is_steady(core) || is_new) {
            continue;
        }
        struct watch *watch = find_watch(monitor, core->cluster);
        if (watch == NULL) {
            watch = allocate(sizeof *watch);
            watch->monitor = monitor;
            watch->nodes.measurement.grace_ms = watch->hooks.measurement.grace_ms = GRACE_MS;
            watch->next = monitor->watches;
            monitor->watches = watch;
            (void)snprintf(watch->cluster, sizeof watch->cluster, "%s", core->cluster);
        }
        /* The clusters share the controller, and often their hosts. */
        bool is_overdue = is_late(watch, OVERDUE_MS) && !record_is_recovering(&core->record);
        if (is_overdue || !clusters_are_recovering(options->clusters, core)) {
            attend(watch, core);
        }
    }
}

void monitor_hurry(struct monitor *monitor, const char *cluster)
{
    struct watch *watch = find_watch(monitor, cluster);
    if (watch != NULL) {
        watch->nodes.measurement.is_wanted = watch->hooks.measurement.is_wanted = true;
    }
}

/* --- The rest of the interface */

struct monitor *monitor_new(const struct monitor_options *options)
{
    struct monitor *monitor = allocate(sizeof *monitor);
    monitor->options = *options;
    return monitor;
}

void monitor_free(struct monitor *monitor)
{
    while (monitor != NULL && monitor->watches != NULL) {
        struct watch *watch = monitor->watches;
        monitor->watches = watch->next;
        free_watch(watch);
    }
    free(monitor);
}

const struct finding *monitor_find_problem(const struct monitor *monitor, const struct core *core,
                                           uint32_t node, unsigned effects)
{
    const struct watch *watch = find_watch(monitor, core->cluster);
    for (unsigned i = 0; watch != NULL && i < watch->nodes.problems.n; i++) {
        const struct finding *finding = &watch->nodes.problems.list[i];
        if ((finding->effects & effects) != 0 && record_find(&core->record, finding->node) == node) {
            return finding;
        }
    }
    return NULL;
}

bool monitor_is_locked_out(const struct monitor *monitor, uint32_t id)
{
    bool is = false;
    for (const struct watch *watch = monitor->watches; watch != NULL; watch = watch->next) {
        is |= id == monitor->options.membership->self_id && has_refusal(&watch->nodes.problems);
        for (const struct report *it = watch->reports; it < watch->reports + RAFTLOG_MEMBERS_MAX; it++) {
            is |= it->from_id == id && *it->problem.problem.message != '\0' && !it->problem.blocks;
        }
    }
    return is;
}

/* NULL: it is not connected. */
static const char *find_peer(const struct raftlog_status *raft, uint32_t id)
{
    const struct raftlog_peer_status *peer = peer_find(raft, id);
    return peer != NULL && peer_is_up(raft, peer) ? peer->member.name : NULL;
}

void monitor_report(struct monitor *monitor, const struct core *core, struct reconciler_report *report)
{
    struct watch *watch = find_watch(monitor, core->cluster);
    if (watch == NULL || !is_steady(core)) {
        return;
    }
    (void)report_measurement(report,
                             (struct source){"check", NULL, "the check of the nodes", "failover",
                                             .is_explained = !is_primary_up(core)},
                             &watch->nodes.measurement);
    (void)report_measurement(report,
                             (struct source){"hooks", NULL, "the check of the hooks", .verdict = "failover"},
                             &watch->hooks.measurement);
    struct raftlog_status raft;
    raftlog_status(monitor->options.membership->raftlog, &raft);
    for (struct report *it = watch->reports; it < watch->reports + RAFTLOG_MEMBERS_MAX; it++) {
        const char *name = find_peer(&raft, it->from_id);
        if (name != NULL) {
            /* A controller of an earlier release does not answer when it is asked. */
            (void)report_measurement(
                report,
                (struct source){"controller", name, PHRASE("the check by controller %s", name),
                                .leeway_ms = PEER_LEEWAY_MS,
                                .is_explained = !is_primary_up(core) || core->format < 5},
                &it->measurement);
        }
    }
    report_date_problems(report, json_array_size(report->measurements));
}

static struct problems current_problems(const struct job *job)
{
    struct problems problems =
        measurement_is_current(&job->measurement) ? job->problems : (struct problems){0};
    problems.measured_ms = job->measurement.taken_ms;
    return problems;
}

void monitor_readiness(const struct monitor *monitor, const struct core *core,
                       struct readiness *ret_readiness)
{
    const struct config *config = monitor->options.config;
    const struct watch *watch = find_watch(monitor, core->cluster);
    const struct peer_problem *peer_problems[RAFTLOG_MEMBERS_MAX];
    struct raftlog_status raft;
    raftlog_status(monitor->options.membership->raftlog, &raft);
    struct readiness_input input = {
        .core = core, .raft = &raft, .own_peer_address = "", .peer_problems = peer_problems};
    for (unsigned i = 0; i < config->n_controllers; i++) {
        if (strcmp(config->controllers[i].name, config->name) == 0) {
            input.own_peer_address = config->controllers[i].peer;
        }
    }
    if (watch != NULL) {
        input.is_checked = measurement_is_current(&watch->nodes.measurement);
        input.nodes = current_problems(&watch->nodes);
        input.hooks = current_problems(&watch->hooks);
        for (unsigned i = 0; i < RAFTLOG_MEMBERS_MAX; i++) {
            const struct report *report = &watch->reports[i];
            if (report->problem.problem.message[0] != '\0' && measurement_is_current(&report->measurement) &&
                find_peer(&raft, report->from_id) != NULL) {
                peer_problems[input.n_peer_problems++] = &report->problem;
            }
        }
    }
    readiness_judge(&input, ret_readiness);
}
