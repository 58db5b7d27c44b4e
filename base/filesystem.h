/* Blocking calls on paths and descriptors. A function that returns false has set errno. None creates or removes a file:
 * the agent does that as itself (agent/files.h), and the set-up commands first switch their user (setup/host/system.h). */
#ifndef BASE_FILESYSTEM_H
#define BASE_FILESYSTEM_H

#include <stdbool.h>

#include "base/names.h"

/* The entries of @directory, sorted. After an error the list is empty. */
bool directory_list(const char *directory, struct names *ret_names);

bool path_exists(const char *path); /* A dangling link does. */
bool path_is_link(const char *path);
bool path_is_same(const char *a, const char *b); /* Both lead to one file. */

bool path_sync(const char *path);

/* libpq ignores a passfile, and PostgreSQL refuses a key, to which other users have access. So one careless chmod would
 * end all logins or starts. This removes such access from a file that the caller owns, and logs that. */
void path_keep_private(const char *path);

bool write_all(int fd, const char *text);

/* Rewrites a file of @old bytes in place. It is valid after each step: it first grows by empty lines, so that a full disk
 * leaves the old content. */
bool file_overwrite(const char *path, size_t old, const char *text, bool is_durable);

/* Closes @fd unless it is negative, and returns @is_good. */
bool close_keeping_errno(int fd, bool is_good);

#endif
