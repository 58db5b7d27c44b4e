#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/reasons.h"
#include "controller/act/action/action.h"
#include "controller/reconcilers/upgrade/internal.h"
#include "hooks/agent_call.h"

nodeset upgrade_find_nodes(const struct core *core, const struct upgrade_state *state, const char *role)
{
    nodeset nodes = 0;
    for (uint32_t i = 0; i < core->n_slots; i++) {
        const char *its = json_text_at(state->roles, core->record.nodes[i].spec.name);
        nodes |= *its != '\0' && !core->record.nodes[i].leaving && (role == NULL || strcmp(its, role) == 0)
                     ? NODE_BIT(i)
                     : 0;
    }
    return nodes;
}

/* Their callbacks free them. */
static void end(struct calls *calls)
{
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if (calls->running[i] != NULL) {
            calls->running[i]->data = NULL;
            agent_call_cancel(calls->running[i]);
            calls->running[i] = NULL;
        }
    }
    job_end(calls->job, calls->done == calls->asked ? ERR_OK : ERR_REFUSED, problem_borrow(&calls->problem));
    calls->job = NULL;
}

void calls_cancel(struct calls *calls)
{
    if (calls->job != NULL) {
        end(calls);
    }
}

void calls_release(struct calls *calls)
{
    calls_cancel(calls);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        json_decref(calls->results[i]);
        calls->results[i] = NULL;
    }
}

struct named_call {
    struct agent_call call; /* First, so that both have one address. */
    uint32_t node;
    char name[NAME_SIZE];
};

static void note_failure(struct calls *calls, const struct named_call *named)
{
    const struct agent_call *call = &named->call;
    const char *prefix = PHRASE("%s: ", named->name); /* An agent's own message may have it. */
    struct problem problem = problem_borrow(&call->problem);
    if (*call->problem.code == '\0') {
        problem = PROBLEM(.code = REASON_AGENT_UNREACHABLE, .message = "its agent did not answer",
                          .detail = call->output);
    }
    problem.subject = named->name;
    problem.message = PHRASE("%s%s", starts_with(problem.message, prefix) ? "" : prefix, problem.message);
    problem_keep(&calls->problem, problem);
}

static void on_answer(struct agent_call *call)
{
    const struct named_call *named = (struct named_call *)call;
    struct calls *calls = call->data;
    if (calls != NULL) {
        bool is_last = true;
        calls->running[named->node] = NULL;
        calls->results[named->node] = json_incref(call->result);
        calls->done |= call->code == AGENT_DONE ? NODE_BIT(named->node) : 0;
        if (call->code != AGENT_DONE) {
            note_failure(calls, named);
        }
        for (uint32_t i = 0; i < NODES_MAX; i++) {
            is_last &= calls->running[i] == NULL;
        }
        if (is_last || (call->code != AGENT_DONE && !calls->is_patient)) {
            end(calls);
        }
    }
    free(call);
}

static json_t *describe(const struct record *record, const struct upgrade_state *state, const char *action)
{
    const struct node_spec *primary = &record->nodes[record->primary].spec;
    return json_pack("{s:s, s:I, s:i, s:b, s:b, s:I, s:s, s:s, s:{s:s, s:s, s:i, s:s, s:i, s:b}}", "action",
                     action, "id", (json_int_t)state->id, "to", (int)state->to, "accepts_loss",
                     state->accepts_loss, "has_backups", state->has_backups, "pause_deadline_ms",
                     (json_int_t)record->settings.pause_deadline_ms, "rewind_user",
                     record->settings.rewind_user, "rewind_passfile", record->settings.rewind_passfile,
                     "primary", "name", primary->name, "host", primary->host, "port", (int)primary->port,
                     "replication_host", node_replication_host(primary), "replication_port",
                     (int)node_replication_port(primary), "has_replication_address",
                     *primary->replication_host != '\0' || primary->replication_port != 0);
}

void calls_start(struct calls *calls, struct job *job, const struct upgrade_state *state, nodeset nodes,
                 const char *action, json_t *arguments, uint64_t timeout_ms, bool is_patient)
{
    const struct record *record = &job->core->record;
    const struct executor_options *options = &job->host->executor->options;
    json_t *common = describe(record, state, action);
    (void)json_object_update_new(common, arguments != NULL ? arguments : json_object());
    calls_release(calls);
    *calls = (struct calls){.job = job, .is_patient = is_patient, .asked = nodes};
    job_begin(job);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        if ((nodes & NODE_BIT(i)) == 0) {
            continue;
        }
        const struct node_spec *node = &record->nodes[i].spec;
        char stamp[STAMP_SIZE];
        struct named_call *named = allocate(sizeof *named);
        json_t *own = json_deep_copy(common);
        (void)json_object_set_new(own, "role", json_string(json_text_at(state->roles, node->name)));
        (void)text_format(named->name, sizeof named->name, "%s", node->name);
        named->node = i;
        named->call.data = calls;
        calls->running[i] = &named->call;
        agent_call_start(
            &named->call, options->loop,
            &(struct agent_order){.verb = AGENT_UPGRADE,
                                  .cluster = record->settings.cluster,
                                  .node = node,
                                  .epoch = record->epoch,
                                  .stamp = stamp_format(options->group, record, i, record->epoch,
                                                        record->rule_number, stamp, sizeof stamp),
                                  .arguments = own,
                                  .timeout_ms = timeout_ms},
            on_answer);
    }
    json_decref(common);
    if (nodes == 0) {
        end(calls);
    }
}
