/* The slots of outside consumers, as the controllers remember them in the Raft log.
 *
 * A slot on a standby does not show who made it. This list tells pgregent's copies, which it advances and drops, from an
 * operator's own slots, which it leaves alone. It also shows a new leader which slots a promotion has left behind.
 *
 * PostgreSQL gives a slot no identity but its name. One that was dropped and created again, a *namesake*, shows by its
 * kind, database and plugin, or by a position that the slot itself cannot have. */
#ifndef SLOTS_CARRIED_H
#define SLOTS_CARRIED_H

#include <jansson.h>

#include "controller/reconcilers/slots/world.h"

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
    uint32_t decoder; /* 0: unknown, or it is physical. */
    /* The standbys where a physical slot of this name is a copy, and the primary if the slot is physical. */
    nodeset holders;
    /* For each holder, 1 + the position at which its copy was first seen; 0: the next one seen there is the copy. */
    uint64_t marks[NODES_MAX];
    bool is_new;       /* It is younger than pgregent's care, so no other tool has made copies of it. */
    nodeset leftovers; /* Former primaries that still have the logical slot, */
    uint64_t left_lsn; /* and where the last of them was replaced; 0: unknown. */
    int64_t
        lost_ms; /* Wall clock; 0 unless a promotion has lost it within a day. A namesake does not undo that. */
};

struct carried {
    uint32_t primary; /* Whose slots these are. */
    unsigned n;
    struct carried_slot slots[CARRIED_MAX];
};

/* NULL: there is none of that name. */
const struct carried_slot *carried_find(const struct carried *carried, const char *name);

/* Is @there, the slot of that name on standby @node, still pgregent's copy? */
bool carried_is_copy(const struct slots_world *world, const struct carried_slot *it, uint32_t node,
                     const struct slot *there);

/* Is it still the logical slot that @node had as the primary? */
bool carried_is_leftover(const struct carried_slot *it, uint32_t node, const struct slot *there);

/* Must @copy, on the standby of @view, be made again to follow an original that retains WAL from @lsn on? */
bool copy_is_outdated(const struct slots_world *world, const struct slot_view *view, const struct slot *copy,
                      uint64_t lsn);

/* What world->carried should become. Needs the primary's view. With @is_released, no slot is wanted any more. */
void carried_update(const struct slots_world *world, bool is_released, struct carried *ret_carried);

/* The stored form; JSON's null for an empty list. Decoding skips what it cannot read, and takes NULL. */
json_t *carried_encode(const struct carried *carried, const struct record *record);
void carried_decode(const json_t *json, const struct record *record, struct carried *ret_carried);

#endif
