/* Why the core waits or refuses. The macros take the members of a struct problem, and evaluate them only if somebody
 * will read the result: the rows ask the same questions with every event. */
#ifndef CORE_REASON_H
#define CORE_REASON_H

#include "cluster/reasons.h"
#include "controller/core/core.h"

/* Fills @ret_why, which may be NULL. Always true, for `return`. */
#define because(ret_why, ...) ((ret_why) == NULL || reason_keep((ret_why), PROBLEM(__VA_ARGS__)))

/* Why nothing goes on, for `explain`. What comes first in the tables matters most. Always false, for `return`. */
#define wait_because(core, ...) (!reason_is_given(core) && reason_wait((core), PROBLEM(__VA_ARGS__)))

static inline bool reason_is_given(const struct core *core)
{
    return core->next_reason.problem.message[0] != '\0';
}

/* A problem_keep() that touches only the bytes it needs. @problem must not borrow from @kept. Always true. */
bool reason_keep(struct kept_problem *kept, struct problem problem);

/* These two are like wait_because(). @lead goes before the message of @cause: "failover is blocked: ". */
bool reason_wait(struct core *core, struct problem problem);
bool reason_block(struct core *core, enum recovery_kind kind, const char *lead, struct problem cause);

/* Waits for @task, and passes on why it failed last, if it did. @problem has neither detail nor hint. */
bool reason_wait_for(struct core *core, const struct task *task, struct problem problem);

/* Before and after the rows are gone through. */
void reason_begin(struct core *core);
void reason_end(struct core *core);

/* The name of the only one of @nodes; NULL if there are several. */
const char *reason_subject(const struct core *core, nodeset nodes);

#endif
