/* Keeps the controller's resident memory close to what it uses. By default, glibc keeps all that a burst of checks or
 * failovers has ever needed. */
#ifndef DAEMON_HEAP_H
#define DAEMON_HEAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Call it before the first cluster is loaded. */
void heap_configure(void);

/* For a large state from allocate() that stays mostly empty: its pages of zeroes take no memory until they are written.
 * The contents do not change. */
void heap_release_zeroes(void *memory, size_t size);

/* Returns free pages to the kernel now and then. That takes milliseconds, so do not call it during a recovery. Returns whether it was time. */
bool heap_trim(uint64_t now_ms);

#endif
