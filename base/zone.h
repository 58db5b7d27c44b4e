/* Time zones by their names, such as Europe/Berlin. The C library knows only the zone in TZ, so these functions change that
 * variable, and are not for a process with threads. */
#ifndef BASE_ZONE_H
#define BASE_ZONE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ZONE_DIRECTORY "/usr/share/zoneinfo/"

enum { ZONE_SIZE = 64, ZONE_PERIODS_MAX = 32 };

/* Sets TZ. @name NULL: the process has none. */
void zone_enter(const char *name);

/* Does this host have the rules of exactly that name? */
bool zone_exists(const char *name);

/* The zone that @text names in any case of letters, or for "" this host's. False: it is an offset or an abbreviation, or
 * the host's zone has no name. */
bool zone_find(const char *text, char ret_name[ZONE_SIZE]);

struct zone_period {
    int64_t from_s;
    int offset_s; /* East of UTC */
};

/* The offsets of an existing zone between two times, oldest first. Returns their number, which is at least 1. */
size_t zone_list_periods(const char *name, int64_t from_s, int64_t until_s,
                         struct zone_period ret_periods[ZONE_PERIODS_MAX]);

#endif
