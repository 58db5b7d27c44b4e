/* Which standbys logical consumers wait for: the value of synchronized_standby_slots. */
#ifndef SLOTS_PACE_H
#define SLOTS_PACE_H

#include "controller/reconcilers/slots/world.h"

/* Does one standby keep up with the primary? All zeroes before the first view. */
struct pace {
    uint64_t goal_lsn; /* What the primary had flushed */
    uint64_t goal_ms;  /* at this time. */
    bool keeps_up;
};

/* Take a view of the primary into account. It has to come about once a second. */
void pace_note(struct pace *pace, const struct slot_view *primary, const struct record *record, uint32_t node,
               uint64_t now_ms);

/* The standbys that the primary's list should name. False: leave the list as it is. */
bool pace_choose_list(const struct slots_world *world, nodeset *ret_nodes);

#endif
