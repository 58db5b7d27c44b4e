/* Tells PgBouncer to hold its clients as soon as the primary refuses connections, and when a failover begins.
 *
 * Left running, PgBouncer disconnects each client that sends a query while no server login succeeds. This runs the
 * hooks of the event `hold`, outside the core and its ledger: nothing waits for it. The hook bounds the pause
 * and ends it by itself, so this never has to resume (hooks/scripts/pgbouncer-pause.sh). */
#ifndef READS_HOLD_H
#define READS_HOLD_H

#include "controller/reconcilers/reconciler.h"

enum outage {
    OUTAGE_NONE,
    OUTAGE_SUSPECTED, /* No controller reaches the primary. The hook tries for itself before it pauses. */
    OUTAGE_FAILOVER,  /* A failover has begun, and will end with `switch`. */
};

enum outage hold_find_outage(const struct core *core);

/* An entry of the shipped pgbouncer hook need not list the event, so older configurations get it too. */
bool hold_applies(const struct hook_config *hook, const struct core *core);

enum { HOLDS_MAX = 2 * HOOKS_MAX }; /* For each hook and kind of outage. */

/* Of one cluster. */
struct holds {
    const struct reconciler_host *host;
    struct hold *list[HOLDS_MAX]; /* Owned; up to the first NULL. */
};

void holds_tick(struct holds *holds, const struct core *core);

/* A hook that is still running ends by itself. */
void holds_drop(struct holds *holds);

#endif
