/* Points in time as people write them. Results are wall clock milliseconds since 1970. */
#ifndef BASE_TIMESTAMP_H
#define BASE_TIMESTAMP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/zone.h"

/* A date and time with its zone, as RFC 3339 or PostgreSQL writes it: "2027-01-31T02:30:00.5Z",
 * "2027-01-31 02:30+01", "2027-01-31 02:30 UTC". Years run from 1970 to 9999. */
bool timestamp_parse(const char *text, int64_t *ret_ms);

enum timestamp_result {
    TIMESTAMP_OK,
    TIMESTAMP_INVALID,
    TIMESTAMP_NO_ZONE,
    TIMESTAMP_SKIPPED,      /* The zone's clock jumps over it, */
    TIMESTAMP_AMBIGUOUS,    /* or shows it twice. */
    TIMESTAMP_ABBREVIATION, /* "IST" */
    TIMESTAMP_POSIX_ZONE,   /* "UTC+1" */
};

/* The same in microseconds, and the zone may be a name or an abbreviation: "Europe/Berlin", "JST". To look those up,
 * this and the next function change TZ for a moment, so they are not for a process with threads. */
enum timestamp_result timestamp_read(const char *text, int64_t *ret_us);

/* The same in milliseconds, and: without a zone, in local time; without a date, the next such time after @now_ms; and
 * "+2h", a duration after @now_ms. */
enum timestamp_result timestamp_resolve(const char *text, int64_t now_ms, int64_t *ret_ms);

/* The same for the start of a schedule: if the clocks skip or repeat that time of day next, it is a week later. */
enum timestamp_result timestamp_resolve_start(const char *text, int64_t now_ms, int64_t *ret_ms);

/* The named zone that such a @text is in, which may be this host's. False: it has a fixed offset, or is a duration. */
bool timestamp_find_zone(const char *text, char ret_name[ZONE_SIZE]);

/* What follows the time in a message: "has no time zone". NULL for the first two results. */
const char *timestamp_explain(enum timestamp_result result);
#define TIMESTAMP_HINT "Give the offset from UTC, such as +01:00 for an hour east of Greenwich."

#endif
