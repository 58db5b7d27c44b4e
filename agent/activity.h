/* Does a server that refuses connections get anywhere? Only /proc tells a long recovery from one that waits for WAL
 * that nobody sends, and a long checkpoint from a shutdown that is stuck. */
#ifndef AGENT_ACTIVITY_H
#define AGENT_ACTIVITY_H

#include <sys/types.h>

#include "agent/files.h"

/* Of one process. All zeroes before the first look. */
struct activity {
    uint64_t moved_ms; /* When it last made progress; 0: it was not seen to. */

    /* Private. */
    pid_t pid;
    uint64_t looked_ms;
    bool was_busy;
    uint64_t switches; /* How often it has given up the processor. */
    uint64_t segment;  /* The highest in its title so far. */
    uint64_t idle_ms;  /* When it last had nothing to do in that segment. */
    uint64_t written;  /* Sectors of its disk, if it was waiting for that. */
};

/* Of a start or shutdown. All zeroes before the first look. */
struct work {
    uint64_t moved_ms;
    struct activity startup, checkpointer;
};

/* Returns whether the server in @data is starting or stopping, and has made progress since the last look. */
bool work_look(struct work *work, const char *data, uint64_t now_ms);

/* Is @title, a /proc/PID/cmdline, that of a client's session or a WAL sender? It begins with names that the client has
 * chosen, and so can look like that of any other process, but "HOST(PORT)" or "[local]" follows. */
bool title_is_session(const char *title);

/* Looks at the process of the server in @data whose title begins with @role: "startup" or "checkpointer". */
void activity_look(struct activity *activity, const char *data, const char *role, uint64_t now_ms);

/* The same, given the texts of the process's /proc/PID/status, wchan and cmdline. */
void activity_note(struct activity *activity, const char *status, const char *wchan, const char *title,
                   uint64_t now_ms);

#endif
