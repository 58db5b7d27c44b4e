/* The slots of outside consumers, as the controllers remember them in the Raft log.
 *
 * A slot on a standby does not show who made it. This list tells pgregent's copies, which it advances and drops, from an
 * operator's own slots, which it leaves alone. It also shows a new leader which slots a promotion has left behind. */
#ifndef SLOTS_CARRIED_H
#define SLOTS_CARRIED_H

#include <jansson.h>

#include "controller/slots/world.h"

enum { CARRIED_MAX = 128 };

enum carried_state {
    CARRIED_PRESENT, /* On the primary. */
    CARRIED_DROPPED, /* No longer wanted; copies are left to drop. */
    CARRIED_LOST,    /* The previous primary had it, and this one does not. */
};

struct carried_slot {
    char name[SLOT_NAME_SIZE];
    enum slot_kind kind;
    enum carried_state state;
    nodeset
        holders; /* Of a physical slot: the primary, and the standbys where a slot of this name is a copy. */
    int64_t lost_ms; /* Wall clock; 0 unless it is lost. */
};

struct carried {
    uint32_t primary; /* Whose slots these are. */
    unsigned n;
    struct carried_slot slots[CARRIED_MAX];
};

/* NULL: there is none of that name. */
const struct carried_slot *carried_find(const struct carried *carried, const char *name);

/* What world->carried should become. Needs the primary's view. With @is_released, no slot is wanted any more. */
void carried_update(const struct slots_world *world, bool is_released, struct carried *ret_carried);

/* The stored form; JSON's null for an empty list. Decoding skips what it cannot read, and takes NULL. */
json_t *carried_encode(const struct carried *carried, const struct record *record);
void carried_decode(const json_t *json, const struct record *record, struct carried *ret_carried);

#endif
