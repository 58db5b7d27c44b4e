#define _GNU_SOURCE /* madvise() */
#include "controller/service/daemon/heap.h"

#include <malloc.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum {
    /* An action or a check has room for the largest cluster. In a mapping of its own, the unused part is never
     * touched. glibc would raise this limit after the first one is freed. */
    MAPPED_BYTES = 128 * 1024,
    KEPT_FREE_BYTES = 4 * 1024 * 1024, /* At the top of the heap, between two trims. */
    TRIM_EVERY_MS = 10000,
};

void heap_configure(void)
{
    (void)mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, KEPT_FREE_BYTES);
}

void heap_release_zeroes(void *memory, size_t size)
{
    const size_t page_size = (size_t)sysconf(_SC_PAGESIZE);
    size_t offset = (page_size - (uintptr_t)memory % page_size) % page_size;
    for (; offset + page_size <= size; offset += page_size) {
        char *page = (char *)memory + offset;
        if (page[0] == 0 && memcmp(page, page + 1, page_size - 1) == 0) {
            (void)madvise(page, page_size, MADV_DONTNEED);
        }
    }
}

bool heap_trim(uint64_t now_ms)
{
    static uint64_t due_ms;
    if (now_ms < due_ms) {
        return false;
    }
    due_ms = now_ms + TRIM_EVERY_MS;
    (void)malloc_trim(0);
    return true;
}
