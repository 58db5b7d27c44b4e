/* Points in time as people write them. Results are wall clock milliseconds since 1970. */
#ifndef BASE_TIMESTAMP_H
#define BASE_TIMESTAMP_H

#include <stdbool.h>
#include <stdint.h>

/* A date and time with its zone, as RFC 3339 or PostgreSQL writes it: "2027-01-31T02:30:00.5Z",
 * "2027-01-31 02:30+01", "2027-01-31 02:30 UTC". Years run from 1970 to 9999. */
bool timestamp_parse(const char *text, int64_t *ret_ms);

enum timestamp_result {
    TIMESTAMP_OK,
    TIMESTAMP_INVALID,
    TIMESTAMP_SKIPPED,   /* The local clock jumps over it, */
    TIMESTAMP_AMBIGUOUS, /* or shows it twice. */
};

/* The same, and: without a zone, in local time; without a date, the next such time after @now_ms; and
 * "+2h", a duration after @now_ms. */
enum timestamp_result timestamp_resolve(const char *text, int64_t now_ms, int64_t *ret_ms);

#endif
