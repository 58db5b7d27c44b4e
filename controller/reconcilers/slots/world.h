/* What is known about the slots of one cluster. The decisions in this directory are pure functions of it. */
#ifndef SLOTS_WORLD_H
#define SLOTS_WORLD_H

#include "controller/act/steps/slot_view.h"

struct carried;

struct slots_world {
    const struct record *record;
    /* NULL: there is no recent view of the node in its recorded role. */
    const struct slot_view *views[NODES_MAX];
    const struct carried *carried;
    nodeset streaming;      /* Standbys that are up and stream from the primary under their present name. */
    nodeset keeping_up;     /* See pace.h. */
    nodeset unsynchronized; /* Standbys whose slot synchronization worker has been missing for a while. */
    uint32_t upstreams[NODES_MAX]; /* Where each standby streams from; NO_NODE: nowhere. */
    nodeset returning;             /* Being repaired, starting or catching up. */
    nodeset cloning;               /* Those of them that a clone is replacing or starting. */
    uint64_t received
        [NODES_MAX]; /* What a repaired node has flushed, which streams without a slot until FOLLOW. */
    uint64_t free_bytes[NODES_MAX]; /* On the disk of the node's WAL; 0: unknown. */
    bool is_memo_current;           /* This leader has updated it, so a slot that it lacks is new. */
    uint64_t unarchived_lsn; /* Where the WAL begins that the archive may lack; 0: nothing is archived. */
    uint64_t now_ms;
    int64_t wall_ms;
};

static inline bool world_has(const struct slots_world *world, uint32_t node)
{
    return world->record->nodes[node].spec.name[0] != '\0' && !world->record->nodes[node].leaving;
}

/* A standby that may be promoted, if not now then once it is undrained or repaired. */
static inline bool world_is_candidate(const struct slots_world *world, uint32_t node)
{
    return world_has(world, node) && node != world->record->primary &&
           world->record->nodes[node].spec.promote != PROMOTE_NEVER;
}

static inline uint64_t slot_retained(const struct slot_view *view, const struct slot *slot)
{
    return slot->lsn != 0 && view->lsn > slot->lsn ? view->lsn - slot->lsn : 0;
}

/* Does it retain more than slots.max_wal, with no limit of the server's own? For a slot that pgregent does not bound. */
static inline bool world_is_too_large(const struct slots_world *world, const struct slot_view *view,
                                      const struct slot *slot)
{
    return !view->is_bounded &&
           slot_retained(view, slot) > settings_slots_max_wal_bytes(&world->record->settings);
}

/* How much WAL pgregent lets an unused slot retain on @node. Without a setting, that is half of the room on the disk.
 * With one, it is at most four fifths, after the WAL that may come until a checkpoint frees the space. */
static inline uint64_t world_limit(const struct slots_world *world, uint32_t node)
{
    const struct slot_view *view = world->views[node];
    const struct settings *settings = &world->record->settings;
    const uint64_t set = view->is_bounded ? UINT64_MAX : settings_slots_max_wal_bytes(settings);
    const uint64_t free = world->free_bytes[node],
                   spare = free > view->kept_bytes ? free - view->kept_bytes : 0;
    const bool is_set = view->is_bounded || settings->slots_max_wal_bytes != 0;
    uint64_t fitting = is_set ? 4 * spare : spare;
    fitting = fitting > view->kept_bytes ? fitting : view->kept_bytes;
    return free == 0 || (is_set && set < fitting) ? set : fitting;
}

static inline bool world_is_abandoned(const struct slots_world *world, const struct slot *slot)
{
    return !slot->is_active &&
           world->now_ms - slot->idle_since_ms >= settings_slots_idle_timeout_ms(&world->record->settings);
}

#endif
