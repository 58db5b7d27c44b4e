/* A file that tools/embed.py has compiled into a program. */
#ifndef BASE_EMBEDDED_H
#define BASE_EMBEDDED_H

#include <stddef.h>

struct embedded_file {
    const char *name; /* Without its directory. NULL ends a table. */
    const char *type; /* For Content-Type. */
    const char *bytes;
    size_t length;
};

#endif
