/* How often the health monitor probes. A probe costs its server processor time, so the pace is quick only during an
 * alert, and only where a failover waits for the answer. */
#ifndef HEALTH_PACE_H
#define HEALTH_PACE_H

#include "health/watched.h"

enum {
    ALERT_MS = 5000, /* An alert lasts this long after each change of a verdict in the cluster. */
    TEST_EVERY_MS = 2000,
};

/* Ends the rest of @cluster. */
void pace_note_change(struct cluster *cluster);
/* Brings the next tick forward, unless an alert is on already. */
void pace_raise_alert(struct cluster *cluster);

bool pace_is_calm(const struct cluster *cluster);
bool pace_is_resting(const struct cluster *cluster);

/* How often to look at the nodes of @cluster: very often at first, often while something is new. */
uint64_t pace_tick_ms(const struct cluster *cluster);

/* The time between two reads on the kept connection. */
uint64_t pace_read_ms(const struct watched *node);

/* Whether that read may ask only for the pulse. */
bool pace_allows_pulse(const struct watched *node, uint64_t now);

/* Whether a login is due, and a test of the storage. @needs_own: another controller's test cannot stand in. */
bool pace_wants_login(const struct watched *node, uint64_t now);
bool pace_wants_test(const struct watched *node, bool needs_own, uint64_t now);

/* Whether @node is to get no login for now, because a switchover is stopping it. */
bool pace_leaves_to_stop(const struct watched *node, uint64_t now);

#endif
