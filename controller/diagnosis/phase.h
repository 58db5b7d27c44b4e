/* What a cluster as a whole is going through. */
#ifndef DIAGNOSIS_PHASE_H
#define DIAGNOSIS_PHASE_H

#include "controller/core/core.h"

const char *phase_of(const struct core *core, bool is_ready);

/* Is the leader changing a server, or about to? */
bool is_busy(const struct core *core);

/* What to call it in a sentence. */
const char *recovery_title(const struct recovery *recovery);

/* Wall clock; 0: the pause lasts until `resume`. A new leader starts the period again. */
int64_t pause_end_ms(const struct core *core);

#endif
