/* Blocking work on the files of the user that the agent runs as. A function that returns false has set errno. */
#ifndef AGENT_FILES_H
#define AGENT_FILES_H

#include <dirent.h>
#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/filesystem.h"
#include "base/text.h"

/* Removes ".", ".." and repeated slashes from an absolute path, without following links. */
char *path_normalize(char *path);

/* Where the link @directory/@name points, as an absolute path. */
bool link_read(const char *directory, const char *name, char ret_target[PATH_MAX]);

/* A file of the package: beside the program, as in a build directory, or else where it is installed. */
char *path_of_private_file(const char *name, char ret_path[PATH_MAX]);

/* Up to @size bytes from @offset; their number, or -1. */
long file_read_at(const char *path, uint64_t offset, void *ret_bytes, size_t size);

/* The start of a file, or its end, as a string; "" if it cannot be read. */
char *file_head(const char *path, char *ret_text, size_t size);
char *file_tail(const char *path, char *ret_text, size_t size);

/* A whole file, which the caller frees. NULL also if it has a zero byte. */
char *file_load(const char *path);

/* The last @n lines of @text. */
const char *last_lines(const char *text, unsigned n);

/* Replaces the content in one step, and keeps the mode. With @is_durable it is on disk afterwards. */
bool file_replace(const char *path, const char *text, bool is_durable);
/* The same with another name than PATH.new for the file in between. */
bool file_replace_through(const char *path, const char *temporary, const char *text, bool is_durable);
bool file_replace_bytes(const char *path, const void *bytes, size_t length); /* Durably. */

bool file_system_sync(const char *path); /* Much faster than syncing a data directory file by file. */

/* For directories of any size. Returns NULL at the end, and closes @stream then. That may be NULL. */
const char *directory_next(DIR *stream);

/* Does not follow links. A path that does not exist is no error. */
bool tree_remove(const char *path);

struct tree_size {
    uint64_t apparent_bytes, allocated_bytes;
};
struct tree_size tree_measure(const char *path);

#endif
