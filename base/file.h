/* Small files, whole. */
#ifndef BASE_FILE_H
#define BASE_FILE_H

#include <stddef.h>

#include "base/error.h"

/* U+FFFD stands for each byte that is not valid in the file's encoding. A Latin-1 comment thus does no harm,
 * and a value with this character can be refused. */
#define FILE_BAD_BYTE "\xef\xbf\xbd"

/* A text file of at most 1 MiB, else ERR_INVALID, as UTF-8 without a byte-order mark. "-" is standard input.
 * The caller frees @ret_text, which is NULL on an error; a zero byte follows it. */
int file_read(const char *path, char **ret_text, size_t *ret_length, struct error *err);

#endif
