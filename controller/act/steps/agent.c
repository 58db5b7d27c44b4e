#include "controller/act/steps/agent.h"

#include "controller/act/action/engine.h"
#include "controller/act/steps/notes.h"

void action_call_agent(struct action *action, const char *verb, json_t *arguments, uint64_t timeout_ms,
                       agent_call_cb cb, int next)
{
    const struct agent_order order = {.verb = verb,
                                      .cluster = action->record.settings.cluster,
                                      .node = action->spec,
                                      .epoch = action->command.epoch,
                                      .system_identifier = action->record.system_identifier,
                                      .arguments = arguments,
                                      .timeout_ms = timeout_ms};
    action->notes->agent.call.data = action;
    action_expect(action, next);
    agent_call_start(&action->notes->agent.call, action->executor->options.loop, &order, cb);
}

static void on_answer(struct agent_call *call)
{
    struct action *action = call->data;
    struct agent_question *it = &action->notes->agent;
    it->is_done = call->error == ERR_OK && call->code == AGENT_DONE;
    it->says_yes = it->is_done && json_is_true(json_object_get(call->result, it->member));
    action_arrived(action, NULL);
}

void action_ask_agent(struct action *action, const char *verb, const char *member, uint64_t timeout_ms,
                      int next)
{
    action->notes->agent.member = member;
    action_call_agent(action, verb, NULL, timeout_ms, on_answer, next);
}
