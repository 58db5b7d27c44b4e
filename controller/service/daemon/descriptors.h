/* A controller without free file descriptors keeps its connections to the other controllers, and so its leadership.
 * But it takes every server and pooler that it cannot connect to for broken, and can repair nothing. */
#ifndef DAEMON_DESCRIPTORS_H
#define DAEMON_DESCRIPTORS_H

#include <stdbool.h>
#include <stdint.h>

/* The usual soft limit of 1024 is too low for the most clusters that a group may have. Call it before any socket opens. */
void descriptors_raise_limit(void);

/* Call it at least once a second. True if hardly any descriptor has been free for some seconds. */
bool descriptors_are_exhausted(uint64_t now_ms);

#endif
