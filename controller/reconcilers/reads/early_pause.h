/* Tells PgBouncer to hold its clients as soon as the primary refuses connections, and when a failover begins.
 *
 * Left running, PgBouncer disconnects each client that sends a query while no server login succeeds. This runs the
 * hooks of the event `hold`, outside the core and its ledger: nothing waits for it. The hook bounds the pause
 * and ends it by itself, so this never has to resume (hooks/scripts/pgbouncer-pause.sh). */
#ifndef READS_EARLY_PAUSE_H
#define READS_EARLY_PAUSE_H

#include "controller/reconcilers/reconciler.h"

enum outage {
    OUTAGE_NONE,
    OUTAGE_SUSPECTED, /* No controller reaches the primary. The hook tries for itself before it pauses. */
    OUTAGE_FAILOVER,  /* A failover has begun, and will end with `switch`. */
};

enum outage early_pause_find_outage(const struct core *core);

/* An entry of the shipped pgbouncer hook need not list the event, so older configurations get it too. */
bool early_pause_applies(const struct hook_config *hook, const struct core *core);

enum { EARLY_PAUSES_MAX = 2 * HOOKS_MAX }; /* For each hook and kind of outage. */

/* Of one cluster. */
struct early_pauses {
    const struct reconciler_host *host;
    struct early_pause *list[EARLY_PAUSES_MAX]; /* Owned; up to the first NULL. */
};

void early_pauses_tick(struct early_pauses *pauses, const struct core *core);

/* A hook that is still running ends by itself. */
void early_pauses_drop(struct early_pauses *pauses);

#endif
