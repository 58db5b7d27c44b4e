/* The time zone that a schedule follows:
 *
 *     {"name": "Europe/Berlin", "at_ms": …, "at_offset_s": 3600, "periods": [[FROM_S, OFFSET_S], …]}
 *
 * "at_ms" is the time from which the schedule counts. The leader has threads, and perhaps no files of zones, so it only names
 * those two. An agent adds the rest, and renews it with each survey of the repository. */
#ifndef CLUSTER_SCHEDULE_ZONE_H
#define CLUSTER_SCHEDULE_ZONE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* A new object with all members, for the years around @now_ms. NULL: @zone is, or this host lacks its rules. */
json_t *schedule_zone_describe(const json_t *zone, int64_t now_ms);

bool schedule_zone_is_described(const json_t *zone);

/* What the zone's clocks show at "at_ms", as if that were UTC. */
int64_t schedule_zone_local_start(const json_t *zone);

/* The latest time up to @now_ms at which the zone's clocks have reached a whole number of intervals from the start. A time
 * that they skip counts when they jump over it, and one that they show twice counts the first time. Pure. */
int64_t schedule_zone_find_slot(const json_t *zone, int64_t every_ms, int64_t now_ms);

#endif
