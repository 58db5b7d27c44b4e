/* Whether the primary can commit, judged by what it reports about itself and not by what pgregent asked of it. */
#ifndef DIAGNOSIS_WRITES_H
#define DIAGNOSIS_WRITES_H

#include "controller/core/core.h"

enum writes_state { WRITES_UNKNOWN, WRITES_ACCEPTED, WRITES_BLOCKED };

struct writes {
    enum writes_state state;
    char reason[TEXT_SIZE]; /* Unless they are accepted. */
    int64_t since_ms;       /* Wall clock: when commits stopped; 0: they have not, or it was not seen. */
    bool is_short_of_standbys;
    bool spares_sessions; /* They are blocked for new sessions, but those that are open can commit. */
    bool has_setting;     /* The primary has answered, so that the next two are known. */
    char standby_names[LIST_SIZE]; /* The synchronous_standby_names in force on it. */
    unsigned acks;                 /* How many standbys that makes each commit wait for. */
};

void writes_judge(const struct core *core, struct writes *ret);

#endif
