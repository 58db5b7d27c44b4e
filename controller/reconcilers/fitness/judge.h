/* Turns what is known of a standby into its fitness, with the hysteresis that keeps the synchronous set from flapping.
 * Pure. */
#ifndef FITNESS_JUDGE_H
#define FITNESS_JUDGE_H

#include "controller/core/core.h"
#include "controller/reconcilers/fitness/replay.h"

struct evidence {
    struct replay_outlook replay;
    const char *failure; /* Why a freeze would fail, whatever replay does; NULL: no reason is known. */
    bool cannot_lead;
    bool is_synchronous;
    bool is_local; /* In the primary's site, while commits wait only for other sites. */
};

/* All zero for a standby without a past. */
struct judge {
    bool is_impaired;
    uint64_t turning_since_ms; /* Since then the evidence has said the opposite; 0: it does not. */
    uint64_t returned_ms;      /* When it last stopped being impaired; 0: never. */
    uint64_t probation_ms;     /* How long it has to be sound to return. */
};

void judge_standby(struct judge *judge, const struct evidence *evidence, uint64_t now_ms,
                   struct fitness *ret_fitness);

#endif
