/* R18: a primary that starts may have been restored, and so have less WAL than its standbys. Their slots are *held* under
 * other names until the primary's agent has compared each standby's WAL with the primary's. A standby cannot stream
 * without its slot, so until then it neither acknowledges a commit nor receives WAL.
 *
 * The names are all the state there is, and only that agent decides. No I/O, so the simulator runs this too. */
#ifndef CLUSTER_HELD_SLOTS_H
#define CLUSTER_HELD_SLOTS_H

#include <stdbool.h>

#include "cluster/slot_names.h"

enum slot_state {
    SLOT_MISSING,
    SLOT_OPEN, /* It has its usual name. */
    SLOT_HELD, /* Not compared since the primary's start. */
    SLOT_LATE, /* Nor before an earlier start, after which the primary has served other standbys. */
    SLOT_AHEAD, /* The standby has other WAL, and no standby has been admitted: the primary is to be replaced. */
    SLOT_DIVERGED, /* It has other WAL, but the primary may have acknowledged commits: the standby is to be cloned. */
    SLOT_STATE_NR
};

enum comparison { WAL_NOT_COMPARED, WAL_SAME, WAL_DIFFERS };

static inline bool slot_state_is_held(enum slot_state state)
{
    return state > SLOT_OPEN;
}

/* The name of a slot is this, and then that of its node. */
extern const char *const slot_prefixes[SLOT_STATE_NR];

/* @ret_node: the rest of @name. SLOT_MISSING: it is no slot of a standby. */
enum slot_state slot_state_parse(const char *name, const char **ret_node);

/* These change the states of a primary's @n standbys: before it starts, and when some have been compared. */
void held_slots_start(enum slot_state *states, unsigned n);
void held_slots_decide(enum slot_state *states, const enum comparison *comparisons, unsigned n);

#define HELD_SLOT_PATTERN "^" STANDBY_SLOT_PREFIX "_(held|late|ahead|diverged)_"

/* A format: gives the held slot of the node %1$s the name %2$s. It keeps its WAL if there is room for a copy. Without the
 * CASE, the planner could skip the drop. */
#define HELD_SLOT_RENAME_SQL                                                                                 \
    "SELECT pg_copy_physical_replication_slot(slot_name, '%2$s') FROM (SELECT slot_name" FROM_HELD_SLOT_SQL  \
    " AND wal_status <> 'lost' AND" LACKS_NEW_NAME_SQL " AND current_setting('max_replication_slots')::int"  \
    " > (SELECT count(*) FROM pg_replication_slots) LIMIT 1) AS held;"                                       \
    "SELECT pg_create_physical_replication_slot('%2$s') FROM (SELECT"                                        \
    " count(pg_drop_replication_slot(slot_name)) AS n" FROM_HELD_SLOT_SQL                                    \
    ") AS dropped WHERE CASE WHEN n > 0 THEN" LACKS_NEW_NAME_SQL " END;"
#define FROM_HELD_SLOT_SQL                                                                                   \
    " FROM pg_replication_slots WHERE slot_name ~ '" HELD_SLOT_PATTERN "%1$s$' AND slot_name <> '%2$s'"
#define LACKS_NEW_NAME_SQL " NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '%2$s')"

#endif
