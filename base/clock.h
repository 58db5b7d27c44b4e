/* The two clocks. Everything that decides or waits uses the first; the second only
 * appears in text for people. */
#ifndef BASE_CLOCK_H
#define BASE_CLOCK_H

#include <stddef.h>
#include <stdint.h>

/* Milliseconds since boot, suspended time included (CLOCK_BOOTTIME): after a VM was
 * paused, timers must see it. */
uint64_t clock_now_ms(void);

/* Wall clock, milliseconds since 1970. For log lines and the record's timestamps; never for a decision. */
int64_t clock_wall_ms(void);
/* What that is at @at_ms of clock_now_ms(). */
int64_t clock_to_wall_ms(uint64_t at_ms);

/* RFC 3339, UTC, with milliseconds: "2026-12-17T05:53:00.123Z". @size must be at least CLOCK_TEXT_SIZE. */
#define CLOCK_TEXT_SIZE 32
char *clock_format(int64_t wall_ms, char *ret_text, size_t size);

#endif
