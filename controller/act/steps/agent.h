/* What a step asks of the agent of its node. The hooks that agents serve go through hooks.h. */
#ifndef STEPS_AGENT_H
#define STEPS_AGENT_H

#include "controller/act/action/action.h"
#include "hooks/agent_call.h"

/* In action->notes. An action has one call at a time. */
struct agent_question {
    struct agent_call call;
    const char *member;
    bool is_done;  /* The agent has carried out the verb. An older one may not know it. */
    bool says_yes; /* And @member of its result is true. */
};

/* Takes over @arguments, which may be NULL. @cb finds the action in call->data, and calls action_arrived(). */
void action_call_agent(struct action *action, const char *verb, json_t *arguments, uint64_t timeout_ms,
                       agent_call_cb cb, int next);

/* The same for a question. It never fails: step @next finds the answer in action->notes->agent. */
void action_ask_agent(struct action *action, const char *verb, const char *member, uint64_t timeout_ms,
                      int next);

#endif
