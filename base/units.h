/* Durations and sizes as people write them: "500ms", "1.5 s", "1h30m", "16MB", "16mib". Units are not case
 * sensitive. */
#ifndef BASE_UNITS_H
#define BASE_UNITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define UNITS_TEXT_SIZE 32

/* Units ms, s, min (or m), h, d and w, also spelled out. Only 0 needs no unit: other tools disagree on what "30"
 * means. Fractions of a millisecond are refused. */
bool duration_parse(const char *text, uint64_t *ret_ms);

/* Units B, kB, MB, GB and TB (also K, Ki, KiB and so on), in steps of 1024 as in PostgreSQL. A whole number
 * without a unit is bytes. Fractions of a byte are dropped. */
bool size_parse(const char *text, uint64_t *ret_bytes);

/* In the largest unit that needs no fraction. @size must be at least UNITS_TEXT_SIZE. */
char *duration_format(uint64_t ms, char *ret_text, size_t size);
char *size_format(uint64_t bytes, char *ret_text, size_t size);

#endif
