#include "hooks/agent_hook.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "cluster/progress.h"
#include "cluster/reasons.h"
#include "hooks/agent_call.h"

enum { CHECK_TIMEOUT_MS = 8000 }; /* An operator waits for `check`, also when an agent hangs. */

static_assert(NODES_MAX * (AGENT_OUTPUT_SIZE + 256) < sizeof((struct hook_run *)0)->output,
              "the outputs of all nodes fit");

struct agent_hook {
    struct hook_run *run;
    hook_run_cb cb;
    bool is_check, is_switchover;
    uint64_t started_ms;
    unsigned n_calls, n_pending;
    char nodes[NODES_MAX][NAME_SIZE]; /* Of the calls. */
    struct agent_call calls[];
};

static void put_text(json_t *object, const char *key, const char *text)
{
    if (text != NULL && *text != '\0') {
        (void)json_object_set_new(object, key, json_string(text));
    }
}

static json_t *list_lossless(const struct hook_context *context)
{
    json_t *timelines = json_array();
    for (unsigned i = 0; i < context->n_lossless_timelines; i++) {
        (void)json_array_append_new(timelines, json_integer(context->lossless_timelines[i]));
    }
    return timelines;
}

static json_t *describe_server(const struct node_spec *node)
{
    return json_pack("{s:s, s:s, s:i, s:b, s:s, s:i}", "name", node->name, "host", node->host, "port",
                     (int)node->port, "has_replication_address",
                     *node->replication_host != '\0' || node->replication_port != 0, "replication_host",
                     node_replication_host(node), "replication_port", (int)node_replication_port(node));
}

json_t *agent_hook_compose_arguments(const struct hook_context *context, const struct node_spec *node)
{
    json_t *timelines = json_array();
    for (unsigned i = 0; i < context->n_timelines; i++) {
        (void)json_array_append_new(timelines, json_pack("{s:I, s:I}", "timeline",
                                                         (json_int_t)context->timelines[i].number, "rule",
                                                         (json_int_t)context->timelines[i].rule_number));
    }
    json_t *arguments =
        json_pack("{s:s, s:i, s:o, s:I, s:b}", "host", node->host, "port", (int)node->port, "timeline_rules",
                  timelines, "switchover_deadline_ms", (json_int_t)context->switchover_deadline_ms,
                  "asynchronous", context->is_asynchronous);
    if (context->primary != NULL) {
        (void)json_object_set_new(arguments, "primary", describe_server(context->primary));
    }
    if (context->clone_source != NULL) {
        (void)json_object_set_new(arguments, "source", describe_server(context->clone_source));
    }
    put_text(arguments, "primary_conninfo", context->primary_conninfo);
    put_text(arguments, "primary_route", context->primary_route);
    put_text(arguments, "rewind_user", context->settings->rewind_user);
    put_text(arguments, "rewind_passfile", context->settings->rewind_passfile);
    put_text(arguments, "take_over", context->settings->take_over);
    put_text(arguments, "checkpoint", context->checkpoint);
    if (context->event == HOOK_REJOIN || context->event == HOOK_RECLONE) {
        (void)json_object_set_new(arguments, "disown_wal", json_true());
    }
    if (context->event != HOOK_CHECK && context->event != HOOK_FENCE) {
        (void)json_object_set_new(arguments, AGENT_REPORTS_PROGRESS, json_true());
    }
    if (context->is_listed) {
        (void)json_object_set_new(arguments, "listed", json_true());
    }
    if (context->restored_epoch != 0) {
        (void)json_object_set_new(arguments, "restored_epoch", json_integer(context->restored_epoch));
    }
    if (context->is_handing_over) {
        (void)json_object_set_new(arguments, "answers_early", json_true());
        (void)json_object_set_new(arguments, "switchover_used_ms", json_integer(context->switchover_used_ms));
    }
    if (context->skips_checkpoint) {
        (void)json_object_set_new(arguments, "skips_checkpoint", json_true());
    }
    if (context->rolls_back) {
        (void)json_object_set_new(arguments, "rolls_back", json_true());
    }
    if (context->sets_aside) {
        (void)json_object_set_new(arguments, "set_aside",
                                  json_pack("{s:o, s:b}", "lossless_timelines", list_lossless(context),
                                            "may_hold", context->may_hold));
    } else if (context->may_hold) {
        (void)json_object_set_new(arguments, "hold",
                                  json_pack("{s:o}", "lossless_timelines", list_lossless(context)));
    }
    return arguments;
}

/* A node may be down, and its agent with it. That only bars a switchover, which has to stop the primary. */
static bool is_excused(const struct agent_hook *hook, const struct agent_call *call)
{
    return hook->is_check && !hook->is_switchover &&
           (call->error == ERR_UNREACHABLE || call->error == ERR_TIMEOUT);
}

static void add_output(struct agent_hook *hook, const struct agent_call *call)
{
    const char *advice = call->error == ERR_REJECTED   ? ". Check the certificates"
                         : call->error == ERR_OK       ? ""
                         : call->error == ERR_CANCELED ? ""
                                                       : ". Check pgregent-agent there";
    size_t used = strlen(hook->run->output), length = strlen(call->output);
    if (length > 0) {
        (void)snprintf(hook->run->output + used, sizeof hook->run->output - used, "%s%.*s%s%s\n",
                       is_excused(hook, call) ? "warning: " : "",
                       (int)(length - (call->output[length - 1] == '\n')), call->output, advice,
                       call->error != ERR_OK && hook->is_switchover ? ", or use --skip-hook agent" : "");
    }
}

static struct problem find_problem(const struct agent_hook *hook, const struct agent_call *call)
{
    if (call->error == ERR_OK || call->error == ERR_CANCELED) {
        return problem_borrow(&call->problem);
    }
    static const char *const hints[2][2] = {
        {"Check pgregent-agent there.", "Check pgregent-agent there, or use --skip-hook agent."},
        {"Check the certificates.", "Check the certificates, or use --skip-hook agent."}};
    const bool is_rejected = call->error == ERR_REJECTED;
    return PROBLEM(.code = is_rejected ? REASON_CERTIFICATE_REFUSED : REASON_AGENT_UNREACHABLE,
                   .subject = hook->nodes[call - hook->calls], .message = call->output,
                   .hint = hints[is_rejected][hook->is_switchover]);
}

/* Of the warnings, those that bar a restart matter most. */
static unsigned weigh(const char *code)
{
    return strcmp(code, REASON_SERVER_WOULD_NOT_START) == 0 ? 4
           : strcmp(code, REASON_AGENT_TOO_OLD) == 0        ? 3
           : strcmp(code, REASON_AGENT_UNREACHABLE) == 0    ? 2
                                                            : code[0] != '\0';
}

/* Called for the warnings first. The last failure wins, as it does in the output. */
static void add_problem(struct agent_hook *hook, const struct agent_call *call, bool has_failed)
{
    static const char prefix[] = "warning: ";
    struct problem problem = find_problem(hook, call);
    const char *warning =
        hook->is_check && !has_failed && problem.code[0] == '\0' ? strstr(call->output, prefix) : NULL;
    char line[PHRASE_SIZE];
    if (warning != NULL) {
        warning += strlen(prefix);
        problem =
            PROBLEM(.code = REASON_AGENT_TOO_OLD, .subject = hook->nodes[call - hook->calls],
                    .message = text_format(line, sizeof line, "%.*s", (int)strcspn(warning, "\n"), warning));
    }
    struct kept_problem *kept = &hook->run->problem;
    if (has_failed || weigh(problem.code) > weigh(kept->code)) {
        problem_keep(kept, problem);
    }
}

/* Exit code 2 of `rejoin` asks for a clone. That is no answer to a wrong agent.yaml, say. */
static void spare_clone(struct agent_call *call)
{
    if (call->code == AGENT_REFUSED && json_is_false(json_object_get(call->result, AGENT_NEEDS_CLONE))) {
        call->code = AGENT_TRY_LATER;
    }
}

static void on_call(struct agent_call *call)
{
    struct agent_hook *hook = call->data;
    spare_clone(call);
    if (--hook->n_pending > 0) {
        return;
    }
    struct hook_run *run = hook->run;
    run->output[0] = '\0';
    run->problem = (struct kept_problem){0};
    run->exit_code = AGENT_DONE;
    run->took_ms = clock_now_ms() - hook->started_ms;
    /* Failures come last, because the cluster state keeps the end of the output. */
    for (int wants_failures = 0; wants_failures <= 1; wants_failures++) {
        for (const struct agent_call *each = hook->calls; each < hook->calls + hook->n_calls; each++) {
            bool has_failed = each->code != AGENT_DONE && !is_excused(hook, each);
            if (has_failed == (wants_failures == 1)) {
                add_output(hook, each);
                add_problem(hook, each, has_failed);
                run->exit_code = !has_failed      ? AGENT_DONE
                                 : hook->is_check ? AGENT_TRY_LATER
                                                  : (int)each->code;
            }
        }
    }
    hook_run_cb cb = hook->cb;
    free(hook);
    cb(run);
}

static uint64_t limit_check_ms(const struct hook_context *context, unsigned index)
{
    const uint64_t limit_ms =
        context->deadline_ms < CHECK_TIMEOUT_MS ? context->deadline_ms : CHECK_TIMEOUT_MS;
    return context->patience_ms != NULL && context->patience_ms[index] < limit_ms
               ? context->patience_ms[index]
               : limit_ms;
}

struct agent_hook *agent_hook_start(struct hook_run *run, uv_loop_t *loop, const struct hook_context *context,
                                    hook_run_cb cb)
{
    bool is_check = context->event == HOOK_CHECK;
    unsigned n = is_check ? context->n_nodes : context->node != NULL;
    if (n == 0) {
        return NULL;
    }
    struct agent_hook *hook = allocate(sizeof *hook + n * sizeof hook->calls[0]);
    hook->run = run;
    hook->cb = cb;
    hook->is_check = is_check;
    hook->is_switchover = context->switchover_deadline_ms != 0;
    hook->started_ms = clock_now_ms();
    hook->n_calls = hook->n_pending = n;
    for (unsigned i = 0; i < n; i++) {
        const struct node_spec *node = is_check ? context->nodes[i] : context->node;
        const struct agent_order order = {
            .verb = hook_event_names[context->event],
            .cluster = context->settings->cluster,
            .node = node,
            .epoch = context->epoch,
            .stamp = is_check ? NULL : context->stamp,
            .system_identifier = context->system_identifier,
            .arguments = agent_hook_compose_arguments(context, node),
            .timeout_ms = is_check ? limit_check_ms(context, i) : context->deadline_ms,
        };
        hook->calls[i].data = hook;
        (void)memcpy(hook->nodes[i], node->name, NAME_SIZE);
        agent_call_start(&hook->calls[i], loop, &order, on_call);
    }
    return hook;
}

void agent_hook_cancel(struct agent_hook *hook)
{
    for (unsigned i = 0; i < hook->n_calls; i++) {
        agent_call_cancel(&hook->calls[i]);
    }
}
