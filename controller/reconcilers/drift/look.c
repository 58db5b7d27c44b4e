#include "controller/reconcilers/drift/look.h"

#include <stdlib.h>

#include "base/memory.h"
#include "controller/act/action/action.h"
#include "controller/act/action/queue.h"
#include "controller/diagnosis/check/check.h"
#include "controller/diagnosis/snapshot/reader.h"

enum { DEADLINE_MS = 2000 };

struct look {
    unsigned pending;
    struct record record;
    struct cluster_snapshot cluster;
    drift_look_cb done;
    void *ctx;
};

static void run_node(struct action *action, int step)
{
    enum { START, OPENED, LIMITED, READ };
    struct pg_target target = action_target(action, action->spec, action->executor->probe_name);
    switch (step) {
    case START:
        target.replication = false; /* The checks need the spare WAL senders. */
        action_open_target(action, &target, UINT64_MAX, OPENED);
        return;
    case OPENED: action_ask(action, action->look, LIMITED, "SET statement_timeout = %d", DEADLINE_MS); return;
    case LIMITED: action_call(action, run_read_snapshot, READ); return;
    default:
        if (action->snapshot->has_applied_line) {
            action_return(action);
        } else { /* PostgreSQL then lists only a part of them. */
            action_fail(action, ERR_INVALID, "its configuration files have an error");
        }
        return;
    }
}

static void end_part(struct look *look)
{
    if (--look->pending > 0) {
        return;
    }
    look->done(look->ctx, &look->cluster);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        snapshot_clear(&look->cluster.nodes[i]);
    }
    free(look);
}

static void conclude_node(struct action *action, int code)
{
    struct cluster_snapshot *cluster = &((struct look *)action->data)->cluster;
    const uint32_t node = action->command.node;
    cluster->is_read[node] = code == ERR_OK;
    if (code == ERR_OK) {
        cluster->nodes[node] = reader_take_snapshot(action);
    } else {
        (void)text_format(cluster->failures[node], PHRASE_SIZE, "%s", action->result.text);
    }
    end_part(action->data);
    executor_leave(action);
}

void drift_look(struct executor *executor, const struct core *core, bool reads_all, drift_look_cb done,
                void *ctx)
{
    const nodeset in_service = recheck_nodes(core);
    struct look *look = allocate(sizeof *look);
    look->pending = 1;
    look->record = core->record;
    look->cluster.record = &look->record;
    look->done = done;
    look->ctx = ctx;
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        const struct node_spec *spec = &core->record.nodes[i].spec;
        if (spec->name[0] == '\0' || core->record.nodes[i].leaving ||
            (i != core->record.primary && spec->promote == PROMOTE_NEVER && !reads_all)) {
            continue;
        }
        if ((in_service & NODE_BIT(i)) == 0) {
            (void)text_format(look->cluster.failures[i], PHRASE_SIZE,
                              "it is down, drained, fenced or under repair");
            continue;
        }
        const struct command command = {.node = i, .deadline_ms = DEADLINE_MS};
        struct action *action = action_new(executor, &core->record, &command, run_node);
        action->is_probing = true;
        action->data = look;
        action->conclude = conclude_node;
        look->pending++;
        executor_enter(action);
    }
    end_part(look);
}
