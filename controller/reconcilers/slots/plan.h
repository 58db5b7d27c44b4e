/* What to change on one server so that its slots are as they should be. */
#ifndef SLOTS_PLAN_H
#define SLOTS_PLAN_H

#include "controller/reconcilers/slots/world.h"

enum { CHANGES_MAX = 48 }; /* The rest waits for the next round. */

enum slot_change_kind {
    CHANGE_CREATE,    /* A physical slot that retains WAL from its first use on. */
    CHANGE_RESERVE,   /* One that retains it from the last checkpoint on. */
    CHANGE_DROP,      /* Unless it is in use, or no longer at @lsn. */
    CHANGE_ADVANCE,   /* To @lsn. */
    CHANGE_FREE_ROWS, /* Clear its xmin, and keep its WAL. @lsn is the end of the WAL. */
    CHANGE_LIST,      /* Set synchronized_standby_slots to the slots of @nodes. */
    CHANGE_ATTACH, /* Set primary_slot_name to @name, which may be empty, and add a dbname if it is needed. */
    CHANGE_LOG_SNAPSHOT, /* Lets a failover slot advance, which its first copy on a standby waits for. */
};

struct slot_change {
    enum slot_change_kind kind;
    char name[SLOT_NAME_SIZE];
    uint64_t lsn;
    nodeset nodes;
    const char *limit; /* The limit that the slot has passed; NULL: it is no loss. */
};

struct slots_plan {
    unsigned n;
    struct slot_change changes[CHANGES_MAX];
};

/* Needs the view of @node. */
void slots_plan_make(const struct slots_world *world, uint32_t node, struct slots_plan *ret_plan);

#endif
