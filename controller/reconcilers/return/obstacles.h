/* What stands against a return to the preferred site, besides other operations (runner/conflicts.h). Pure. */
#ifndef RETURN_OBSTACLES_H
#define RETURN_OBSTACLES_H

#include "controller/core/core.h"
#include "controller/reconcilers/return/past.h"

enum return_state {
    RETURN_DONE, /* The primary is in the site. */
    RETURN_PENDING,
    RETURN_SUSPENDED, /* An operator wants it elsewhere. */
    RETURN_ABANDONED, /* After too many setbacks. */
    RETURN_IMPOSSIBLE,
};

/* @ret_why is set for the last three. */
enum return_state return_judge(const struct core *core, const struct return_past *past,
                               struct kept_problem *ret_why);

enum return_health {
    HEALTH_GOOD,
    HEALTH_DOUBTFUL, /* One late answer is enough for that. */
    HEALTH_BAD,
};

/* Does the time count towards switchover.return_after? @silent_controller: the name of one in the site, or "". */
enum return_health return_judge_health(const struct core *core, const char *silent_controller,
                                       struct kept_problem *ret_why);

/* What only has to pass before the switchover, and says nothing against the site. */
bool return_must_wait(const struct core *core, struct kept_problem *ret_why);

/* The best standby of the site that has caught up, if possible not one of @avoided. NO_NODE: there is none. */
uint32_t return_choose(const struct core *core, nodeset avoided);

/* Does the answer of a dry run list harm that is not worth it? An operator would be asked about that. */
bool return_would_harm(const struct record *record, const json_t *dry_run, struct kept_problem *ret_why);

#endif
