#include "controller/core/reason.h"

#include <string.h>

#include "controller/core/internal.h"

static void copy_part(char *to, size_t size, const char *text)
{
    if (text == NULL) {
        to[0] = '\0';
    } else if (memccpy(to, text, '\0', size) == NULL) {
        to[size - 1] = '\0';
    }
}

bool reason_keep(struct kept_problem *kept, struct problem problem)
{
    copy_part(kept->code, sizeof kept->code, problem.code);
    copy_part(kept->subject, sizeof kept->subject, problem.subject);
    copy_part(kept->message, sizeof kept->message, problem.message);
    copy_part(kept->detail, sizeof kept->detail, problem.detail);
    copy_part(kept->hint, sizeof kept->hint, problem.hint);
    return true;
}

bool reason_wait(struct core *core, struct problem problem)
{
    if (!reason_is_given(core)) {
        core->reason_row = core->row;
        (void)reason_keep(&core->next_reason.problem, problem);
    }
    return false;
}

bool reason_block(struct core *core, enum recovery_kind kind, const char *lead, struct problem cause)
{
    if (!reason_is_given(core)) {
        struct reason *next = &core->next_reason;
        char *message = next->problem.message;
        (void)reason_wait(core, cause);
        next->blocks_switchover = kind == RECOVERY_SWITCHOVER;
        copy_part(message, sizeof next->problem.message, lead);
        next->lead_length = strlen(message);
        copy_part(message + next->lead_length, sizeof next->problem.message - next->lead_length,
                  cause.message);
    }
    return false;
}

bool reason_wait_for(struct core *core, const struct task *task, struct problem problem)
{
    if (task->text[0] == '\0') {
        return reason_wait(core, problem);
    }
    const struct problem failure = core_task_failure(core, task);
    return wait_because(core, .code = problem.code, .subject = problem.subject,
                        .message = PHRASE("%s: %s", problem.message, failure.message),
                        .detail = failure.detail, .hint = failure.hint);
}

void reason_begin(struct core *core)
{
    struct kept_problem *next = &core->next_reason.problem;
    next->code[0] = next->subject[0] = next->message[0] = next->detail[0] = next->hint[0] = '\0';
    core->next_reason.lead_length = 0;
}

void reason_end(struct core *core)
{
    const struct kept_problem *last = &core->last_reason.problem, *next = &core->next_reason.problem;
    if (strcmp(last->message, next->message) != 0 ||
        (reason_is_given(core) &&
         (strcmp(last->detail, next->detail) != 0 || strcmp(last->hint, next->hint) != 0))) {
        core->last_reason = core->next_reason;
        (void)problem_join(problem_borrow(next), core->reason, sizeof core->reason);
    }
}

const char *reason_subject(const struct core *core, nodeset nodes)
{
    return nodeset_count(nodes) == 1 ? view_name(core, (uint32_t)__builtin_ctz(nodes)) : NULL;
}

struct problem core_reason(const struct core *core)
{
    const struct reason *reason = &core->last_reason;
    struct problem problem = problem_borrow(&reason->problem);
    if (reason->lead_length > 0) {
        problem.code = reason->blocks_switchover ? REASON_SWITCHOVER_BLOCKED : REASON_FAILOVER_BLOCKED;
        problem.subject = view_name(core, core->record.primary);
    }
    return problem;
}

struct problem core_obstacle(const struct core *core)
{
    struct problem problem = problem_borrow(&core->last_reason.problem);
    problem.message += core->last_reason.lead_length;
    return problem;
}

bool core_is_waiting(const struct core *core)
{
    return core->reason[0] != '\0' && core->reason_row != ROW_SHORTFALL;
}
