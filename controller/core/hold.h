/* `rejoin.on_loss` (docs/reference/outages.md). The node's agent finds the commits, and answers a repair with AGENT_HELD
 * or AGENT_HELD_FOR_ROOM. The core only stops asking until an operator has released the node. Pure, like the rest of it. */
#ifndef CORE_HOLD_H
#define CORE_HOLD_H

#include "controller/core/record.h"

/* The failover or switchover that began @timeline; NULL if none that is on record did. */
const struct recovery *record_find_origin(const struct record *record, uint32_t timeline);

/* Did @timeline begin with every acknowledged commit? Not after a forced, asynchronous or degraded failover. */
bool record_began_without_loss(const struct record *record, uint32_t timeline);

/* May a repair discard the commits that @timeline has left behind, and keep no more than their WAL? */
bool record_may_discard_before(const struct record *record, uint32_t timeline);

/* Lists the newest of those. Returns how many. */
unsigned record_list_lossless(const struct record *record, uint32_t ret_timelines[TIMELINES_MAX]);

/* May the agent of @node hold it, if its repair would discard commits that may have been acknowledged? */
bool record_may_hold(const struct record *record, uint32_t node);

/* The answer with which the agent holds @node; NULL if it is not held. A new epoch asks the agent again. */
const struct hook_result *record_find_hold(const struct record *record, uint32_t node);

#endif
