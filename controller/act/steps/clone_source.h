/* Which standby a clone may copy, so that the data does not cross sites. This is only a proposal: the agent verifies
 * the standby and the copy, and otherwise copies the primary (R11). */
#ifndef STEPS_CLONE_SOURCE_H
#define STEPS_CLONE_SOURCE_H

#include "controller/core/core.h"

/* A standby in the site of @node; NO_NODE: the primary is there too, or no standby is fit. */
uint32_t clone_source_choose(const struct core *core, uint32_t node);

#endif
