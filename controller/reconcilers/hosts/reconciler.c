/* The leader keeps the facts of each node in a memo. Every controller compares them for itself, so a new leader knows
 * the result before it chooses a primary. A node that was down or has restarted is pending until it has reported. */
#include "controller/reconcilers/hosts/reconciler.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "base/problem_json.h"
#include "cluster/host_facts.h"
#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/reconcilers/hosts/compare.h"

enum {
    WAIT_MS = 3000,      /* A command waits so long for fresh facts. */
    PATIENCE_MS = 10000, /* For a silent agent. */
    VISIT_MS = 5000,
    VISIT_EVERY_MS = 60000,
};

struct waiter {
    struct waiter *next;
    uint64_t until_ms;
    void (*done)(void *ctx);
    void *ctx;
};

/* Where no agent reports, the leader asks about the database that it logs in to. */
struct visit {
    bool is_running;
    uint64_t at_ms, survey, unheard_ms;
    json_t *facts;
};

struct watch {
    const struct reconciler_host *host;
    const char *cluster;
    bool is_saving;
    uint64_t survey;   /* The least that the memo should have. */
    uint64_t surveyed; /* The last that all nodes have answered. */
    uint64_t asked_ms; /* When `check` last asked for one. */
    struct waiter *waiters;
    struct visit visits[NODES_MAX];
    /* The last comparison, and what it was made of. */
    json_t *memo, *problems;
    uint64_t version;
};

/* --- Collecting, at the leader */

static void run_visit(struct action *action, int step)
{
    enum { START, ASK, SEEN };
    if (step == START) {
        action_open(action, action->spec, ASK);
    } else if (step == ASK) {
        action_ask(action, action->look, SEEN, HOST_FACTS_SCOPE("shared") "%s", host_facts_sql);
    } else {
        ((struct visit *)action->data)->facts = host_facts_read(action_text(action, 0, 0), "", NULL);
        action_return(action);
    }
}

/* The checks report a node that cannot be asked. */
static void conclude_visit(struct action *action, int code)
{
    struct visit *visit = action->data;
    visit->is_running = false;
    visit->facts = code == ERR_OK || visit->facts != NULL ? visit->facts : json_object();
    executor_leave(action);
}

/* Returns the node's new entry, or NULL. */
static json_t *visit_node(struct watch *watch, const struct core *core, uint32_t node, const json_t *entry)
{
    struct visit *visit = &watch->visits[node];
    json_t *facts = visit->is_running ? NULL : visit->facts;
    if (facts != NULL) {
        visit->facts = NULL;
        if (json_count_at(entry, "server") != 0) { /* An agent has seen more. */
            (void)json_object_update_missing(facts, json_object_get(entry, "facts"));
        }
        return json_pack("{s:O*, s:o}", "server", json_object_get(entry, "server"), "facts", facts);
    }
    const uint64_t age_ms = core->now_ms - visit->at_ms;
    if (!visit->is_running && !record_is_unsettled(&core->record) &&
        (visit->at_ms == 0 || visit->survey != watch->survey ||
         (age_ms >= VISIT_EVERY_MS && watch->host->quiet_ms(watch->host->data, core->cluster) < age_ms))) {
        const struct command command = {.node = node, .deadline_ms = VISIT_MS};
        struct action *action = action_new(watch->host->executor, &core->record, &command, run_visit);
        action->is_probing = true;
        action->data = visit;
        action->conclude = conclude_visit;
        *visit = (struct visit){true, core->now_ms, watch->survey, visit->unheard_ms, NULL};
        executor_enter(action);
    }
    return NULL;
}

/* The same. Lowers @ret_surveyed to the last survey that the entry covers. */
static json_t *collect_node(struct watch *watch, const struct core *core, uint32_t node, const json_t *entry,
                            uint64_t *ret_surveyed)
{
    const struct agent_status *agent = watch->host->agent_status(watch->host->data, core, node);
    const struct host_status *told = &agent->host;
    struct visit *visit = &watch->visits[node];
    struct node_status status;
    core_node_status(core, node, &status);
    const bool is_pending = json_object_get(entry, "pending") != NULL, is_up = status.verdict == VERDICT_UP;
    const bool is_new = agent->has_host && entry != NULL && told->server != json_count_at(entry, "server");
    const bool is_silent = config_has_agents(watch->host->config, core->cluster) &&
                           watch->host->agent_backup(watch->host->data, core, node) == NULL;
    visit->unheard_ms = is_silent && is_up && visit->unheard_ms != 0 ? visit->unheard_ms : core->now_ms;
    visit->at_ms = is_up ? visit->at_ms : 0;
    const bool is_unread = is_new && told->digest == 0;
    *ret_surveyed = is_up && (is_pending || is_unread) ? 0 : *ret_surveyed;
    if (status.verdict == VERDICT_DOWN || is_unread) {
        if (is_pending || node == core->record.primary) { /* Its failover must not queue up behind a memo. */
            return NULL;
        }
        return json_pack("{s:b, s:O*, s:O*}", "pending", true, "server", json_object_get(entry, "server"),
                         "facts", json_object_get(entry, "facts"));
    }
    if (!is_up || (is_silent && core->now_ms - visit->unheard_ms < PATIENCE_MS)) {
        return NULL;
    }
    const uint64_t surveyed = agent->has_host ? told->survey : visit->is_running ? 0 : visit->survey;
    *ret_surveyed = surveyed < *ret_surveyed ? surveyed : *ret_surveyed;
    if (!agent->has_host) {
        return visit_node(watch, core, node, entry);
    }
    if (told->digest == 0 || told->digest == json_count_at(entry, "digest") || !json_is_object(told->facts)) {
        return NULL;
    }
    return json_pack("{s:I, s:I, s:O}", "server", (json_int_t)told->server, "digest",
                     (json_int_t)told->digest, "facts", told->facts);
}

static void on_saved(void *ctx, int code, struct problem answer)
{
    (void)code; /* After a failure the memo still differs, and is saved again. */
    (void)answer;
    ((struct watch *)ctx)->is_saving = false;
}

/* Returns the last survey that all nodes which are up have in the memo. */
static uint64_t collect(struct watch *watch, const struct core *core)
{
    const json_t *known = json_object_get(watch->memo, "nodes");
    const uint64_t survey = json_count_at(watch->memo, "survey");
    uint64_t surveyed = survey;
    json_t *changes = NULL;
    watch->survey = watch->survey > survey ? watch->survey : survey + (survey == 0);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const char *name = core->record.nodes[i].spec.name;
        const json_t *old = json_object_get(known, name);
        json_t *entry = *name != '\0' ? collect_node(watch, core, i, old, &surveyed) : NULL;
        if (entry != NULL && !json_equal(entry, old)) {
            changes = changes != NULL ? changes : json_object();
            (void)json_object_set(changes, name, entry);
            /* The standbys replay whatever has changed the needs of the primary. */
            watch->survey += i == core->record.primary && old != NULL &&
                             !json_equal(json_object_get(entry, "facts"), json_object_get(old, "facts"));
        }
        json_decref(entry);
    }
    if (changes == NULL && watch->survey == survey) {
        return surveyed;
    }
    json_t *nodes = json_object();
    for (const struct node *it = core->record.nodes; it < core->record.nodes + NODES_MAX; it++) {
        json_t *changed = json_object_get(changes, it->spec.name);
        (void)json_object_set(nodes, it->spec.name,
                              changed != NULL ? changed : json_object_get(known, it->spec.name));
    }
    json_decref(changes);
    watch->is_saving = true;
    watch->host->save_memo(watch->host->data, watch->cluster, HOSTS_MEMO,
                           json_pack("{s:I, s:o}", "survey", (json_int_t)watch->survey, "nodes", nodes),
                           on_saved, watch);
    return 0;
}

/* --- Comparing, at every controller */

static void compare(struct watch *watch, const struct core *core)
{
    const json_t *memo = watch->host->memo(watch->host->data, core->cluster, HOSTS_MEMO);
    if (memo == watch->memo && core->record.version == watch->version) {
        return;
    }
    json_decref(watch->memo);
    json_decref(watch->problems);
    watch->memo = json_pack("O?", memo); /* A reference, so that no other memo gets its address. */
    watch->problems = json_array();
    watch->version = core->record.version;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        struct fitness fitness = core->fitness[i];
        fitness.host = hosts_compare(core, json_object_get(memo, "nodes"), i, watch->problems);
        if (memcmp(&fitness.host, &core->fitness[i].host, sizeof fitness.host) != 0) {
            watch->host->set_fitness(watch->host->data, core->cluster, i, &fitness);
        }
    }
}

/* --- The reconciler */

static void release_waiters(struct watch *watch, uint64_t now_ms)
{
    while (watch->waiters != NULL && (watch->surveyed > 0 || now_ms >= watch->waiters->until_ms)) {
        struct waiter *waiter = watch->waiters;
        watch->waiters = waiter->next;
        waiter->done(waiter->ctx);
        free(waiter);
    }
}

static void tick(void *self, const struct core *core)
{
    struct watch *watch = self;
    compare(watch, core);
    /* A leader of an earlier release would leave a node pending for ever. */
    const bool collects = core->leads && core->record.adopted && !core->record.released && core->format >= 5;
    watch->surveyed = !collects ? UINT64_MAX : watch->is_saving ? 0 : collect(watch, core);
    release_waiters(watch, core->now_ms);
}

/* Waits only for a node that has just started. */
static void prepare_switchover(void *self, const struct core *core, void (*done)(void *ctx), void *ctx)
{
    struct watch *watch = self;
    struct waiter *waiter = allocate(sizeof *waiter);
    *waiter = (struct waiter){watch->waiters, core->now_ms + WAIT_MS, done, ctx};
    watch->waiters = waiter;
    watch->host->end_rest(watch->host->data, core->cluster);
    tick(watch, core);
}

static bool bars_switchover(void *self, const struct core *core, uint32_t candidate,
                            struct kept_problem *ret_why)
{
    const struct host_fitness *fitness = &core->fitness[candidate].host;
    const char *name = core->record.nodes[candidate].spec.name;
    (void)self;
    if (*fitness->fault == '\0' && !fitness->is_pending) {
        return false;
    }
    const bool is_pending = fitness->is_pending;
    const char *advice =
        is_pending ? "Try again in a few seconds. To switch over without the comparison"
                   : "See \"pgregent status\". To switch over all the same, as the upgrade of an operating "
                     "system needs";
    problem_keep(ret_why,
                 PROBLEM(.code = "host_unfit", .subject = name,
                         .message = is_pending ? PHRASE("the host of %s has yet to be compared", name)
                                               : fitness->fault,
                         .hint = PHRASE("%s, run \"pgregent switchover %s --to %s --skip-hook host\".",
                                        advice, core->cluster, name)));
    return true;
}

static void report(void *self, const struct core *core, struct reconciler_report *ret_report)
{
    struct watch *watch = self;
    /* The agents look whenever something changes. Only `check` has them visit every database besides. */
    if (ret_report->is_thorough && watch->asked_ms < ret_report->since_ms) {
        watch->asked_ms = clock_now_ms();
        watch->survey++;
        watch->host->end_rest(watch->host->data, core->cluster);
    }
    ret_report->is_awaited |= ret_report->is_thorough && watch->surveyed < watch->survey &&
                              clock_now_ms() - watch->asked_ms < WAIT_MS;
    JSON_EACH (problem, watch->problems) {
        (void)json_array_append_new(ret_report->problems, json_deep_copy(problem));
        report_finding(ret_report, REPORT_WARNING, problem_decode(problem));
    }
}

static void open_watch(void *self, const struct reconciler_scope *scope)
{
    *(struct watch *)self = (struct watch){.host = scope->host, .cluster = scope->cluster};
}

static void forget(void *self)
{
    release_waiters(self, UINT64_MAX);
}

static bool is_busy(const void *self)
{
    const struct watch *watch = self;
    bool is = watch->is_saving;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        is |= watch->visits[i].is_running;
    }
    return is;
}

static void close_watch(void *self)
{
    struct watch *watch = self;
    forget(watch);
    json_decref(watch->memo);
    json_decref(watch->problems);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        json_decref(watch->visits[i].facts);
    }
}

const struct reconciler hosts_reconciler = {.name = "host",
                                            .state_size = sizeof(struct watch),
                                            .open = open_watch,
                                            .tick = tick,
                                            .report = report,
                                            .prepare_switchover = prepare_switchover,
                                            .bars_switchover = bars_switchover,
                                            .forget = forget,
                                            .is_busy = is_busy,
                                            .close = close_watch};
