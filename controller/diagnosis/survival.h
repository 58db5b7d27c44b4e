/* What would happen if a whole site were lost now. It is only reported, and no failover depends on it. */
#ifndef DIAGNOSIS_SURVIVAL_H
#define DIAGNOSIS_SURVIVAL_H

#include "controller/diagnosis/sites.h"

struct survival {
    bool is_survived;        /* Commits would go on or resume without an operator. */
    uint32_t successor;      /* The standby that would probably be promoted for that; NO_NODE: none would. */
    struct kept_problem why; /* Why it is not survived, or what would be worse afterwards. May be empty. */
};

void survival_judge(const struct diagnosis_input *input, const struct site *site, struct survival *ret);

/* Would the other controllers lack a majority, even if all of them were up? */
bool site_holds_quorum(const struct diagnosis_input *input, const struct site *site);

#endif
