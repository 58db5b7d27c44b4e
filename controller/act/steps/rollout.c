#include "controller/act/steps/rollout.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/reasons.h"
#include "controller/act/action/queue.h"
#include "controller/act/steps/trial.h"

/* The order of a rollout. Each step is one action on one node (trial.c), and the first failure ends it.
 *
 *   1. Each standby tries its new primary_conninfo, and goes back to the old one.
 *   2. Each new replication address of a standby is tried by another standby: after a failover it is needed.
 *   3. Each standby gets its new primary_conninfo for good.
 *   4. The primary gets a login for the day when it is a standby.
 *
 * Nothing is recorded. A rollout that ends early leaves each standby with a value that was seen to work, or
 * with a trial that the next FOLLOW, freeze or rollout undoes. */

enum {
    NODE_DEADLINE_MS = 30000,
    ROLLOUT_DEADLINE_MS = 50000, /* No trial begins later: the operator waits for the answer. */
};

static bool has(nodeset set, uint32_t node)
{
    return (set & NODE_BIT(node)) != 0;
}

static uint32_t first_of(nodeset set)
{
    return (uint32_t)__builtin_ctz(set);
}

static void conclude_node(struct action *action, int code)
{
    struct rollout *rollout = action->rollout;
    if (!has(rollout->managed, action->command.node) && action->is_started) {
        server_release(action->server); /* The node may never become ours. */
    }
    executor_leave(action);
    action_arrived(rollout->owner, code == ERR_OK ? NULL : &action->error);
}

static void run_on(struct action *owner, routine run, uint32_t node, uint32_t upstream, int next)
{
    struct command command = owner->command;
    command.node = node;
    command.upstream = upstream;
    command.deadline_ms = NODE_DEADLINE_MS;
    struct action *action = action_new(owner->executor, &owner->record, &command, run);
    action->server = executor_server(owner->executor, owner->record.settings.cluster, action->spec);
    action->rollout = owner->rollout;
    action->is_leading = true;
    action->conclude = conclude_node;
    owner->rollout->node = node;
    action_expect(owner, next);
    executor_enter(action);
}

/* Takes the next node out of @set. */
static uint32_t take(nodeset *set)
{
    uint32_t node = first_of(*set);
    *set &= ~NODE_BIT(node);
    return node;
}

/* Before an adoption only the nodes can tell. */
static void run_find_primary(struct action *action, int step)
{
    enum { START, ASK, SEEN };
    struct rollout *it = action->rollout;
    switch (step) {
    case START:
        if (it->primary != NO_NODE || it->left == 0) {
            action_return(action);
        } else {
            it->node = take(&it->left);
            action_open(action, &action->record.nodes[it->node].spec, ASK);
        }
        return;
    case ASK: action_ask(action, action->look, SEEN, "SELECT pg_is_in_recovery()"); return;
    case SEEN:
        it->primary = action_true(action, 0, 0) ? NO_NODE : it->node;
        action_go(action, START);
        return;
    default: return;
    }
}

static void try_address(struct action *action, int next)
{
    struct rollout *it = action->rollout;
    uint32_t target = take(&it->left);
    nodeset others = it->streaming & ~NODE_BIT(target);
    if (others == 0) {
        action_go(action, next);
    } else {
        run_on(action, run_trial, first_of(others), target, next);
    }
}

static void run_rollout(struct action *action, int step)
{
    enum { START, FOUND, TRY, TRY_ADDRESSES, ADOPT, DONE };
    struct rollout *it = action->rollout;
    if ((step == TRY || step == TRY_ADDRESSES) && action_remaining_ms(action) == 0) {
        action_fail(action, ERR_TIMEOUT, "trying the replication settings took too long");
        return;
    }
    switch (step) {
    case START:
        it->left = it->usable;
        action_call(action, run_find_primary, FOUND);
        return;
    case FOUND:
        if (it->primary == NO_NODE) {
            action_return(action); /* The adoption will say so. */
        } else {
            it->left = it->usable & ~NODE_BIT(it->primary);
            action_go(action, TRY);
        }
        return;
    case TRY:
        if (it->left != 0) {
            run_on(action, run_trial, take(&it->left), it->primary, TRY);
        } else {
            it->left = it->readdressed & it->streaming;
            action_go(action, TRY_ADDRESSES);
        }
        return;
    case TRY_ADDRESSES:
        if (it->left != 0) {
            try_address(action, TRY_ADDRESSES);
        } else {
            action_go(action, ADOPT);
        }
        return;
    case ADOPT:
        if (it->proven != 0) {
            run_on(action, run_keep, take(&it->proven), it->primary, ADOPT);
        } else {
            run_on(action, run_prepare_primary, it->primary, it->primary, DONE);
        }
        return;
    case DONE: action_return(action); return;
    default: return;
    }
}

static void conclude_rollout(struct action *action, int code)
{
    struct rollout *it = action->rollout;
    const char *node = it->node != NO_NODE ? action->record.nodes[it->node].spec.name : "";
    executor_leave(action);
    if (code == ERR_OK) {
        it->cb(it->data, ERR_OK, PROBLEM(.message = ""));
    } else {
        it->cb(it->data, ERR_REFUSED,
               PROBLEM(.code = "replication_trial_failed", .subject = node,
                       .message = TEXT("the specification was not applied: %s%s%s", node,
                                       *node != '\0' ? ": " : "", action->error.message),
                       .detail = action->error.detail, .hint = action->error.hint));
    }
    free(it);
}

static bool has_same_replication_address(const struct node_spec *a, const struct node_spec *b)
{
    return strcmp(node_replication_host(a), node_replication_host(b)) == 0 &&
           node_replication_port(a) == node_replication_port(b);
}

static bool has_same_login(const struct settings *a, const struct settings *b)
{
    return strcmp(a->replication_user, b->replication_user) == 0 &&
           strcmp(a->replication_passfile, b->replication_passfile) == 0 &&
           strcmp(a->replication_sslmode, b->replication_sslmode) == 0;
}

/* Sorts the nodes of @spec by what the managed cluster knows of them. Returns whether there is anything to try. */
static bool compare(struct rollout *it, const struct core *core, const struct spec *spec)
{
    const struct record *record = &core->record;
    bool has_news = !has_same_login(&record->settings, &spec->settings);
    it->before = record->settings;
    it->is_managed = true;
    for (uint32_t i = 0; i < spec->n_nodes; i++) {
        const struct node_spec *node = &spec->nodes[i];
        uint32_t slot = record_find(record, node->name);
        if (slot == NO_NODE) {
            has_news = true;
            continue;
        }
        const struct node *known = &record->nodes[slot];
        struct node_status status;
        core_node_status(core, slot, &status);
        it->managed |= NODE_BIT(i);
        if (has_same_replication_address(node, &known->spec)) {
            it->readdressed &= ~NODE_BIT(i);
        } else {
            it->readdressed |= NODE_BIT(i);
            has_news = true;
        }
        bool has_moved = strcmp(node->host, known->spec.host) != 0 || node->port != known->spec.port;
        bool is_sound = status.streaming && !known->fenced && known->duty == DUTY_NONE;
        if (has_moved || status.verdict != VERDICT_UP || (slot != record->primary && !is_sound)) {
            it->usable &= ~NODE_BIT(i);
        } else if (slot == record->primary) {
            it->primary = i;
        }
    }
    /* Without a settled primary nothing can be tried, and the specification may be what the recovery needs. */
    return has_news && it->primary != NO_NODE && !record_is_unsettled(record);
}

static bool is_under_way(const struct executor *executor, const char *cluster)
{
    for (const struct action *action = executor->actions; action != NULL; action = action->next) {
        if (action->rollout != NULL && strcmp(action->record.settings.cluster, cluster) == 0) {
            return true;
        }
    }
    return false;
}

void executor_roll_out(struct executor *executor, const struct core *core, uint64_t term,
                       const struct spec *spec, rollout_cb cb, void *data)
{
    if (is_under_way(executor, spec->settings.cluster)) {
        cb(data, ERR_REFUSED,
           PROBLEM(.code = REASON_REQUEST_RUNNING,
                   .message = "another `pgregent apply` is trying its replication settings",
                   .hint = "Try again."));
        return;
    }
    struct rollout *it = allocate(sizeof *it);
    struct record record;
    record_init(&record);
    record.settings = spec->settings;
    *it = (struct rollout){.primary = NO_NODE, .node = NO_NODE, .cb = cb, .data = data};
    for (uint32_t i = 0; i < spec->n_nodes; i++) {
        const struct node_spec *node = &spec->nodes[i];
        record.nodes[i].spec = *node;
        it->usable |= NODE_BIT(i);
        it->readdressed |= node->replication_host[0] != '\0' || node->replication_port != 0 ? NODE_BIT(i) : 0;
    }
    /* An adoption starts above every stamp (R15). Later, a newer stamp means that this leader is deposed (R8). */
    struct command command = {
        .node = NO_NODE, .epoch = UINT32_MAX, .rule_number = UINT64_MAX, .deadline_ms = ROLLOUT_DEADLINE_MS};
    if (core != NULL && core->record.adopted) {
        command.epoch = core->record.epoch;
        command.rule_number = core->record.rule_number;
        if (!compare(it, core, spec)) {
            free(it);
            cb(data, ERR_OK, PROBLEM(.message = ""));
            return;
        }
    }
    executor_enter_term(executor, term);
    it->owner = action_new(executor, &record, &command, run_rollout);
    it->owner->rollout = it;
    it->owner->is_leading = true;
    it->owner->conclude = conclude_rollout;
    executor_enter(it->owner);
}
