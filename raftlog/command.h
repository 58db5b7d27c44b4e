#ifndef RAFTLOG_COMMAND_H
#define RAFTLOG_COMMAND_H

#include <stddef.h>

/* The content of one entry that is to be appended. Borrowed for the call. */
struct raftlog_command {
    const void *bytes;
    size_t length;
};

#endif
