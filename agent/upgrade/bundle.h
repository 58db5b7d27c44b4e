/* What a standby needs to build the upgraded server from its own files: those that pg_upgrade has written, and which of the
 * old ones it has linked. PostgreSQL's manual has rsync find that out.
 *
 * A bundle is a sequence of lines, with paths below the data directory:
 *
 *     d PATH                 a directory
 *     f PATH SIZE LENGTH     a file: LENGTH bytes follow, and the rest is zeroes
 *     l PATH OLD             a hard link to that file of the old server
 *     s PATH OLD             a symbolic link that leads where that one of the old server does
 *     e                      the end */
#ifndef UPGRADE_BUNDLE_H
#define UPGRADE_BUNDLE_H

#include <stdbool.h>
#include <stdint.h>

enum { BUNDLE_PATH_SIZE = 256 };

struct bundle_entry {
    char kind;
    char path[BUNDLE_PATH_SIZE], old[BUNDLE_PATH_SIZE];
    uint64_t size, length;
};

/* @line ends with its line break. False: it is malformed, or a path could lead out of the data directory. */
bool bundle_parse_entry(const char *line, struct bundle_entry *ret_entry);

#endif
