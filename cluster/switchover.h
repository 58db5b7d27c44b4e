/* How controllers and agents divide a switchover's deadline. */
#ifndef CLUSTER_SWITCHOVER_H
#define CLUSTER_SWITCHOVER_H

#include <stdint.h>

/* Kept for the way back: the old primary has to be writable by then. */
enum { SWITCHOVER_ROLL_BACK_MS = 4000 };

/* A switchover whose promotion has not begun by then is rolled back. */
static inline uint64_t switchover_time_to_promote_ms(uint64_t deadline_ms)
{
    return deadline_ms > 2 * SWITCHOVER_ROLL_BACK_MS ? deadline_ms - SWITCHOVER_ROLL_BACK_MS
                                                     : deadline_ms / 2;
}

/* An agent ends a shutdown checkpoint that is not done by then. */
static inline uint64_t switchover_cut_ms(uint64_t deadline_ms)
{
    return switchover_time_to_promote_ms(deadline_ms) * 2 / 3;
}

#endif
