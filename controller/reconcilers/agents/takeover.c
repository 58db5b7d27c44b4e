/* Remembers that another group has taken over (R16). The stamp that shows it may be on a server in the other site, which
 * a later leader cannot reach. */
#include "controller/diagnosis/nodes.h"
#include "controller/reconcilers/agents/watch.h"

enum { SAVE_EVERY_MS = 1000 };

/* Only a look at every node shows that an operator has given the new group up, or has removed its nodes from this one. */
static bool is_ruled_out(const struct watch *watch, const struct core *core)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (*core->record.nodes[i].spec.name != '\0' && node_recent_answer(core, i) == NULL) {
            return false;
        }
    }
    return nodes_find_taken_over(core, watch->group, NULL) == NULL;
}

static const json_t *read_memo(const struct watch *watch, const struct core *core)
{
    return watch->host->memo(watch->host->data, core->cluster, TAKEOVER_MEMO);
}

void takeover_tell(const struct watch *watch, const struct core *core, struct leader_orders *orders)
{
    const bool is_over = is_ruled_out(watch, core);
    const char *node = nodes_find_taken_over(core, watch->group, read_memo(watch, core));
    orders->is_taken_over = node != NULL && !is_over;
    orders->has_no_takeover = is_over;
}

void takeover_tick(struct watch *watch, const struct core *core)
{
    const struct reconciler_host *host = watch->host;
    const json_t *memo = read_memo(watch, core);
    if (uv_now(host->loop) < watch->takeover_due_ms) {
        return;
    }
    const char *node =
        memo != NULL && is_ruled_out(watch, core) ? NULL : nodes_find_taken_over(core, watch->group, memo);
    json_t *due = node == NULL ? json_null() : json_pack("{s:s}", watch->group, node);
    if (json_equal(due, memo != NULL ? memo : json_null())) {
        json_decref(due);
        return;
    }
    watch->takeover_due_ms = uv_now(host->loop) + SAVE_EVERY_MS;
    host->save_memo(host->data, core->cluster, TAKEOVER_MEMO, due, NULL, NULL);
}
