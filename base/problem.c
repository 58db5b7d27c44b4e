#include "base/problem.h"

static const char *or_empty(const char *text)
{
    return text != NULL ? text : "";
}

#define KEEP(part) (void)text_format(copy.part, sizeof copy.part, "%s", or_empty(problem.part))

void problem_keep(struct kept_problem *kept, struct problem problem)
{
    struct kept_problem copy = {0};
    KEEP(code);
    KEEP(subject);
    KEEP(message);
    KEEP(detail);
    KEEP(hint);
    *kept = copy;
}

struct problem problem_borrow(const struct kept_problem *kept)
{
    return PROBLEM(kept->code, kept->subject, kept->message, kept->detail, kept->hint);
}

char *problem_join(struct problem problem, char *ret_text, size_t size)
{
    const char *message = or_empty(problem.message);
    const char *detail = or_empty(problem.detail), *hint = or_empty(problem.hint);
    bool needs_period = *message != '\0' && (*detail != '\0' || *hint != '\0') && !ends_with(message, ".");
    return text_format(ret_text, size, "%s%s%s%s%s%s", message, needs_period ? "." : "",
                       *detail == '\0' ? "" : " DETAIL: ", detail, *hint == '\0' ? "" : " HINT: ", hint);
}
