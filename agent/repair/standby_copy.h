/* Copies a standby that the controller has proposed, and proves that the result is as good as a copy of the primary
 * (R11 in docs/internals/protocol.md). It changes nothing on that standby. */
#ifndef AGENT_STANDBY_COPY_H
#define AGENT_STANDBY_COPY_H

#include "agent/repair/copy.h"

bool standby_copy_is_proposed(const struct job *job);

/* Like copy_base_backup(). COPY_UNUSABLE: it has said why, and the primary has to be copied. */
enum copy_outcome standby_copy_make(struct job *job, struct copy *copy);

#endif
