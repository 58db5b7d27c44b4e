/* Which problem follows from which. The table goes by codes and subjects, so the files that find problems report every
 * symptom and need not know of each other. A problem that no row explains stays a cause of its own. */
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/problem_json.h"
#include "controller/core/sites.h"
#include "controller/diagnosis/internal.h"
#include "controller/diagnosis/sites.h"

/* What the subjects of a cause and its consequence must have in common. */
enum link {
    LINK_ANY,
    LINK_NODE,
    LINK_HOST,
    LINK_SITE,
    LINK_REPLACING,         /* A restore has paused the cluster, or made its primary. */
    LINK_CONTROLLERS,       /* The cause is about a site that has some. */
    LINK_PRIMARY,           /* The cause is about the primary. */
    LINK_SYNCHRONOUS,       /* The cause is about a standby that may be synchronous. */
    LINK_AWAY_FROM_PRIMARY, /* The cause is on another host than the primary. */
};

#define CODES(...) ((const char *const[]){__VA_ARGS__, NULL})

#define NODE_DOWN REASON_PRIMARY_DOWN, REASON_STANDBY_DOWN, REASON_NODE_NOT_ANSWERING
#define IN_REPAIR                                                                                            \
    REASON_REPAIR_NEEDED, REASON_REPAIR_RUNNING, REASON_REPAIR_RETRYING, REASON_REPAIR_FAILED, "catching_up"
#define HOOK_FAILS   REASON_HOOK_FAILED, REASON_HOOK_CHECK_FAILED
#define SLOTS_FAIL   REASON_SLOT_COPY_FAILED, REASON_SLOT_LEFT_BEHIND
#define SHORTAGE     REASON_COMMITS_WAITING, REASON_REPLICATION_DEGRADED, REASON_NO_SPARE_STANDBY
#define POOLER_FAILS REASON_FRONTEND_REFUSING, REASON_FRONTEND_HUNG
#define ON_LOST_HOST                                                                                         \
    NODE_DOWN, REASON_CONTROLLER_DOWN, REASON_AGENT_UNREACHABLE, REASON_FRONTEND_UNREACHABLE, HOOK_FAILS,    \
        REASON_REPAIR_NEEDED, REASON_STANDBY_IMPAIRED, SLOTS_FAIL, "node_silent", "controller_silent",       \
        "hook_check_warning"

/* The first row that fits decides. */
static const struct cause_rule {
    const char *const *causes;
    enum link link;
    const char *const *consequences;
} rules[] = {
    /* A lost site */
    {CODES(REASON_SITE_DOWN), LINK_SITE,
     CODES(REASON_HOST_DOWN, ON_LOST_HOST, "direct_route_failed", REASON_FAILOVER_BLOCKED,
           REASON_RETURN_PENDING)},
    {CODES(REASON_SITE_DOWN), LINK_CONTROLLERS, CODES(REASON_NO_QUORUM)},
    /* A lost host */
    {CODES(REASON_HOST_DOWN), LINK_HOST, CODES(ON_LOST_HOST, "direct_route_failed")},
    {CODES(REASON_JOIN_NEEDED), LINK_HOST,
     CODES(IN_REPAIR, HOOK_FAILS, REASON_FRONTEND_UNREACHABLE, REASON_STANDBY_NOT_STREAMING)},
    /* A host or link that half works */
    {CODES(REASON_DATA_MISSING), LINK_NODE, CODES(REASON_NODE_STALLED, REASON_CANNOT_MANAGE, SLOTS_FAIL)},
    {CODES(REASON_NODE_STALLED, REASON_LINK_BROKEN), LINK_HOST,
     CODES(ON_LOST_HOST, REASON_REPAIR_RETRYING, REASON_POOLER_CLOSED, REASON_STANDBY_NOT_STREAMING,
           REASON_CANNOT_MANAGE, REASON_LOGIN_REFUSED)},
    {CODES(REASON_NODE_STALLED), LINK_PRIMARY,
     CODES(POOLER_FAILS, REASON_COMMITS_WAITING, REASON_STANDBY_NOT_STREAMING, "pool_lists_stale")},
    {CODES(REASON_NODE_STALLED, REASON_LINK_BROKEN), LINK_SYNCHRONOUS, CODES(SHORTAGE)},
    /* Lost controllers. An agent closes its pooler when it cannot tell where the primary is. */
    {CODES(REASON_NO_QUORUM, REASON_NO_LEADER), LINK_ANY,
     CODES(REASON_FAILOVER_BLOCKED, REASON_SWITCHOVER_BLOCKED, REASON_POOLER_CLOSED)},
    {CODES(REASON_CONTROLLER_DOWN), LINK_HOST, CODES(REASON_POOLER_CLOSED, "controller_silent")},
    {CODES(REASON_CONTROLLER_DOWN), LINK_AWAY_FROM_PRIMARY, CODES(REASON_QUORUM_BESIDE_PRIMARY)},
    /* A lost pooler */
    {CODES(REASON_POOLER_DOWN, REASON_POOLER_CLOSED), LINK_HOST,
     CODES(REASON_FRONTEND_UNREACHABLE, HOOK_FAILS)},
    {CODES(REASON_FRONTEND_UNREACHABLE), LINK_HOST, CODES(HOOK_FAILS)},
    /* Only a leader asks the agents, so nobody can tell then whether one has closed its pooler. */
    {CODES(REASON_NO_QUORUM), LINK_ANY, CODES(REASON_FRONTEND_UNREACHABLE)},
    /* A restore that has stopped the cluster */
    {CODES("restore_running", "major_upgrade_running"), LINK_REPLACING,
     CODES(REASON_CLUSTER_PAUSED, REASON_SERVER_STOPPED, NODE_DOWN, REASON_FAILOVER_BLOCKED, "second_primary",
           "former_primary_unfenced", REASON_STANDBY_NOT_STREAMING, "pool_lists_stale")},
    /* A lost server */
    {CODES(REASON_DISK_FULL), LINK_HOST, CODES(REASON_CONTROLLER_DOWN)},
    {CODES(REASON_DISK_FULL), LINK_NODE,
     CODES(REASON_SERVER_DOES_NOT_START, REASON_SERVER_KEEPS_CRASHING, REASON_STANDBY_NOT_STREAMING,
           REASON_STANDBY_IMPAIRED, REASON_REPAIR_RETRYING)},
    {CODES(REASON_SERVER_STOPPED, REASON_SERVER_DOES_NOT_START, REASON_SERVER_KEEPS_CRASHING,
           "server_unreachable"),
     LINK_NODE, CODES(NODE_DOWN)},
    {CODES(NODE_DOWN), LINK_NODE,
     CODES(REASON_FAILOVER_PENDING, REASON_REPAIR_NEEDED, REASON_STANDBY_IMPAIRED, REASON_CANNOT_MANAGE,
           "node_silent")},
    {CODES(IN_REPAIR, REASON_STANDBY_STARTING), LINK_NODE, CODES("node_silent")},
    {CODES(REASON_AGENT_UNREACHABLE), LINK_HOST, CODES("hook_check_warning")},
    {CODES(NODE_DOWN, IN_REPAIR, REASON_STANDBY_STARTING, REASON_STANDBY_NOT_STREAMING), LINK_NODE,
     CODES(SLOTS_FAIL)},
    /* No primary to lead clients to */
    {CODES(REASON_FAILOVER_BLOCKED, REASON_SWITCHOVER_BLOCKED), LINK_ANY, CODES(POOLER_FAILS)},
    {CODES(REASON_PRIMARY_DOWN), LINK_ANY, CODES(POOLER_FAILS, "pool_lists_stale")},
    {CODES(REASON_PRIMARY_DOWN, REASON_HOST_DOWN, REASON_AGENT_UNREACHABLE, REASON_VIP_UNAVAILABLE),
     LINK_NODE, CODES(REASON_VIP_UNHELD)},
    /* A server that the controllers cannot manage */
    {CODES(REASON_LOGIN_REFUSED), LINK_NODE, CODES(REASON_STANDBY_IMPAIRED, REASON_CANNOT_MANAGE)},
    {CODES(REASON_SETTINGS_DAMAGED), LINK_NODE, CODES(REASON_STANDBY_IMPAIRED, REASON_CANNOT_MANAGE)},
    {CODES(REASON_STANDBY_IMPAIRED), LINK_NODE, CODES(REASON_CANNOT_MANAGE)},
    {CODES(REASON_REPLICATION_LOGIN_FAILS), LINK_ANY, CODES(REASON_STANDBY_NOT_STREAMING)},

    /* An impaired standby */
    {CODES(REASON_REPLAY_PAUSED), LINK_NODE, CODES(REASON_STANDBY_IMPAIRED, REASON_REPLAY_LAGS, SLOTS_FAIL)},
    {CODES(REASON_STANDBY_IMPAIRED), LINK_NODE, CODES(REASON_REPLAY_LAGS, SLOTS_FAIL)},
    /* Missing standbys */
    {CODES(NODE_DOWN, IN_REPAIR, REASON_STANDBY_STARTING, REASON_STANDBY_NOT_STREAMING, REASON_NODE_HELD,
           REASON_NODE_FENCED, REASON_NODE_DRAINED),
     LINK_SYNCHRONOUS, CODES(SHORTAGE)},
    {CODES(REASON_STANDBY_IMPAIRED, REASON_DATA_MISSING), LINK_SYNCHRONOUS, CODES(REASON_NO_SPARE_STANDBY)},
    {CODES(REASON_RESTART_RUNNING), LINK_ANY, CODES(REASON_NO_SPARE_STANDBY, REASON_LEADER_WAITING)},
    {CODES(REASON_LOGIN_REFUSED), LINK_ANY, CODES(REASON_LEADER_WAITING)},
    /* Declared settings */
    {CODES("settings_await_restart", "settings_changing"), LINK_ANY,
     CODES("restart_pending", "limit_too_low", "limit_too_high")},
    {CODES("restart_failed"), LINK_ANY, CODES("restart_pending")},
};

/* Within a level, these come first, in this order. */
static const char *const urgent[] = {REASON_NO_QUORUM,          REASON_NO_LEADER,
                                     REASON_FAILOVER_BLOCKED,   REASON_SWITCHOVER_BLOCKED,
                                     REASON_PRIMARY_DOWN,       REASON_SITE_DOWN,
                                     REASON_HOST_DOWN,          REASON_STANDBY_DOWN,
                                     REASON_NODE_NOT_ANSWERING, NULL};

struct weight {
    enum report_level level;
    size_t urgency; /* Its place in urgent[]. */
};

struct item {
    json_t *json;
    struct problem problem;
    uint32_t node;            /* Or NO_NODE. */
    char host[HOST_SIZE];     /* Or empty. */
    const char *site;         /* Likewise. */
    struct item *cause;       /* NULL: it is one. */
    struct weight own, group; /* The second is of its gravest member, and valid in a cause. */
    bool has_consequences;
};

/* The index of @code, or that of the NULL which ends @codes. */
static size_t find_code(const char *const *codes, const char *code)
{
    size_t i = 0;
    while (codes[i] != NULL && strcmp(codes[i], code) != 0) {
        i++;
    }
    return i;
}

static bool is_among(const char *const *codes, const struct item *item)
{
    return codes[find_code(codes, item->problem.code)] != NULL;
}

/* Would commits wait for this standby if it worked? For one in the primary's site they may only once they are degraded. */
static bool is_missed(const struct record *record, uint32_t node)
{
    return record->nodes[node].spec.sync &&
           (record->settings.commit_site == COMMIT_SITE_ANY || record->short_since_ms != 0 ||
            (record_sync_pool(record, record_acting_primary(record)) & NODE_BIT(node)) != 0);
}

static bool has_controllers(const struct diagnosis_input *input, const char *site)
{
    const struct members *members = input->members;
    bool has = false;
    for (unsigned i = 0; i < members->n; i++) {
        has |= strcmp(site_of_controller(&input->core->record, &members->list[i], &members->placements[i]),
                      site) == 0;
    }
    return has;
}

static bool are_linked(const struct diagnosis_input *input, enum link link, const struct item *cause,
                       const struct item *consequence)
{
    const struct record *record = &input->core->record;
    const uint32_t primary = record_acting_primary(record);
    switch (link) {
    case LINK_ANY: return true;
    case LINK_REPLACING:
        return (record->paused && (strcmp(record->pause_reason, RESTORE_PAUSE_REASON) == 0 ||
                                   strcmp(record->pause_reason, UPGRADE_PAUSE_REASON) == 0)) ||
               (record_is_recovering(record) && record->recovery.restores);
    case LINK_NODE: return cause->node != NO_NODE && cause->node == consequence->node;
    case LINK_HOST: return *cause->host != '\0' && strcmp(cause->host, consequence->host) == 0;
    case LINK_SITE: return *cause->site != '\0' && strcmp(cause->site, consequence->site) == 0;
    case LINK_CONTROLLERS: return has_controllers(input, cause->site);
    case LINK_PRIMARY: return cause->node != NO_NODE && cause->node == primary;
    case LINK_SYNCHRONOUS:
        return cause->node != NO_NODE && cause->node != primary && is_missed(record, cause->node);
    case LINK_AWAY_FROM_PRIMARY:
        return primary < NODES_MAX && strcmp(cause->host, record->nodes[primary].spec.host) != 0;
    }
    return false;
}

static struct item *find_first_cause(struct item *item)
{
    while (item->cause != NULL) {
        item = item->cause;
    }
    return item;
}

static struct item *find_direct_cause(const struct diagnosis_input *input, struct item *items, size_t n,
                                      const struct item *item)
{
    for (const struct cause_rule *rule = rules; rule < rules + sizeof rules / sizeof rules[0]; rule++) {
        for (size_t i = 0; is_among(rule->consequences, item) && i < n; i++) {
            if (is_among(rule->causes, &items[i]) && are_linked(input, rule->link, &items[i], item) &&
                find_first_cause(&items[i]) != item) {
                return &items[i];
            }
        }
    }
    return NULL;
}

static const char *find_site(const struct diagnosis_input *input, const struct item *item)
{
    const struct record *record = &input->core->record;
    if (is_among(CODES(REASON_SITE_DOWN, REASON_RETURN_PENDING), item)) {
        return item->problem.subject;
    }
    const uint32_t node = is_among(CODES(REASON_FAILOVER_BLOCKED), item)
                              ? record_find(record, item->problem.subject)
                              : item->node;
    return node != NO_NODE ? record->nodes[node].spec.site : site_of_host(input, item->host);
}

static void read_item(const struct diagnosis_input *input, json_t *json, struct item *ret_item)
{
    const char *node = json_string_value(json_object_get(json, "node"));
    *ret_item = (struct item){.json = json,
                              .problem = problem_decode(json),
                              .node = node == NULL ? NO_NODE : record_find(&input->core->record, node)};
    ret_item->own = (struct weight){problem_level(json), find_code(urgent, ret_item->problem.code)};
    ret_item->group = ret_item->own;
    if (!problem_find_host(input, json, ret_item->host)) {
        ret_item->host[0] = '\0';
    }
    ret_item->site = find_site(input, ret_item);
}

static int compare_weights(struct weight a, struct weight b)
{
    return a.level != b.level ? (int)a.level - (int)b.level : (int)a.urgency - (int)b.urgency;
}

/* Puts @item under the first cause of its chain, so that a group has one level. */
static void join_group(struct item *item)
{
    struct item *cause = find_first_cause(item);
    item->cause = cause;
    cause->has_consequences = true;
    cause->group = compare_weights(item->own, cause->group) < 0 ? item->own : cause->group;
    (void)json_object_set_new(item->json, "cause",
                              json_pack("{s:O, s:O}", "reason_code",
                                        json_object_get(cause->json, "reason_code"), "subject",
                                        json_object_get(cause->json, "subject")));
    /* Its own hint would have an operator work against the restore. */
    if (is_among(CODES("restore_running", "major_upgrade_running"), cause)) {
        (void)json_object_set(item->json, "hint", json_object_get(cause->json, "hint"));
    }
    /* Any other cause keeps its level, on which `--wait` and alerts act. */
    if (is_among(CODES(REASON_SITE_DOWN, REASON_HOST_DOWN), cause)) {
        problem_set_level(cause->json, cause->group.level);
    }
}

/* Equals keep the order in which they were found. */
static int compare_items(const void *left, const void *right)
{
    const struct item *a = *(struct item *const *)left, *b = *(struct item *const *)right;
    const struct item *a_cause = a->cause != NULL ? a->cause : a, *b_cause = b->cause != NULL ? b->cause : b;
    if (a_cause != b_cause) {
        int order = compare_weights(a_cause->group, b_cause->group);
        order = order != 0 ? order : b_cause->has_consequences - a_cause->has_consequences;
        return order != 0 ? order : (int)(a_cause - b_cause);
    }
    int order = (a->cause != NULL) - (b->cause != NULL);
    order = order != 0 ? order : compare_weights(a->own, b->own);
    return order != 0 ? order : (int)(a - b);
}

json_t *problems_group(const struct diagnosis_input *input, const json_t *problems)
{
    const size_t n = json_array_size(problems);
    json_t *grouped = json_array();
    if (n == 0) {
        return grouped;
    }
    struct item *items = allocate(n * sizeof *items), **order = allocate(n * sizeof(struct item *));
    for (size_t i = 0; i < n; i++) {
        read_item(input, json_array_get(problems, i), &items[i]);
        order[i] = &items[i];
    }
    for (size_t i = 0; i < n; i++) {
        items[i].cause = find_direct_cause(input, items, n, &items[i]);
    }
    for (size_t i = 0; i < n; i++) {
        if (items[i].cause != NULL) {
            join_group(&items[i]);
        }
    }
    qsort(order, n, sizeof(struct item *), compare_items);
    for (size_t i = 0; i < n; i++) {
        (void)json_array_append(grouped, order[i]->json);
    }
    free(order);
    free(items);
    return grouped;
}

json_t *findings_group(const struct diagnosis_input *input, const json_t *problems, const json_t *findings)
{
    const size_t n_problems = json_array_size(problems);
    struct item *items = allocate((n_problems + 1) * sizeof *items);
    json_t *causes = json_array();
    for (size_t i = 0, first = 0; i < n_problems; i++) {
        read_item(input, json_array_get(problems, i), &items[i]);
        first = json_is_object(json_object_get(items[i].json, "cause")) ? first : i;
        items[i].cause = first == i ? NULL : &items[first];
    }
    for (size_t i = 0; i < json_array_size(findings); i++) {
        struct item finding;
        read_item(input, json_array_get(findings, i), &finding);
        (void)json_object_set_new(finding.json, "cause", json_null());
        if ((finding.cause = find_direct_cause(input, items, n_problems, &finding)) != NULL) {
            join_group(&finding);
        }
    }
    for (size_t i = 0; i < n_problems; i++) {
        if (items[i].has_consequences) {
            (void)json_array_append(causes, items[i].json);
        }
    }
    free(items);
    return causes;
}
