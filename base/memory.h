/* Memory, or the end of the process: who cannot keep what it is about to promise must not go on, and another
 * controller does. */
#ifndef BASE_MEMORY_H
#define BASE_MEMORY_H

#include <stddef.h>
#include <stdio.h>

/* Zeroed; for free() to release. */
void *allocate(size_t size);
void *allocate_copy(const void *bytes, size_t length);

/* A stream that writes a string, which the caller frees after fclose(). */
FILE *string_open(char **ret_text, size_t *ret_length);

#endif
