/* Shared by the files with the rows of a failover or switchover. */
#ifndef CORE_RECOVERY_H
#define CORE_RECOVERY_H

#include "controller/core/internal.h"

static inline struct recovery *recovery_of(struct core *core)
{
    return &core->record.recovery;
}

bool recovery_is_planned(const struct core *core);
bool recovery_is_going_back(const struct core *core);

/* Does a majority report an obstacle at the settled primary, and are enough standbys free of one to replace it? */
bool recovery_can_leave_primary(const struct core *core);

/* hint_before_loss() for a recovery that is blocked. */
static inline char *recovery_hint(const struct core *core, uint32_t primary, nodeset standbys, char *ret_text,
                                  size_t size)
{
    return hint_before_loss(core, primary, standbys, "Bring back any node that is missing", ret_text, size);
}

/* These propose an entry and return true. */
bool recovery_again(struct core *core, struct commands *out, bool roll_back, const char *why);
bool recovery_quarantine(struct core *core, struct commands *out, uint32_t node, const char *why);

/* @node was frozen at @position: records that, or quarantines it first. False: its freeze does not count (R4). */
bool recovery_take_position(struct core *core, struct commands *out, uint32_t node, struct position position);

#endif
