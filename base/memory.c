#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

#include "base/log.h"

void *allocate(size_t size)
{
    void *memory = calloc(1, size > 0 ? size : 1);
    if (memory == NULL) {
        log_error("memory.exhausted", "bytes=%zu", size);
        abort();
    }
    return memory;
}

void *allocate_copy(const void *bytes, size_t length)
{
    void *copy = allocate(length);
    if (length > 0) {
        (void)memcpy(copy, bytes, length);
    }
    return copy;
}

FILE *string_open(char **ret_text, size_t *ret_length)
{
    FILE *out = open_memstream(ret_text, ret_length);
    if (out == NULL) {
        abort();
    }
    return out;
}
