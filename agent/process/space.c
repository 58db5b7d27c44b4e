/* The free space of the data directory's disk. A thread asks for it, because a network file system can hang. It has
 * its own clock, which spares the loop two wake-ups for each look. */
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "agent/data/places.h"
#include "agent/health/storage.h"
#include "agent/process/parts.h"
#include "base/clock.h"
#include "cluster/full_disk.h"

enum { LOOKS_PER_LISTING = 5 }; /* Listing the tablespaces costs more than the rest of a look. */

struct space {
    bool is_known;
    uint64_t free_bytes, total_bytes;
};

struct disks {
    struct space data, wal;
    uint64_t full_since_ms, full_ms; /* 0 while the data directory has room. */
};

static struct {
    const struct agent *agent;
    uv_mutex_t lock; /* For the rest. It is never held while a disk is asked. */
    char data[PATH_SIZE_MAX];
    char state_dir[PATH_SIZE_MAX]; /* Never changes. */
    struct disks disks;
} shared;

static struct space measure(const char *path)
{
    struct statvfs disk;
    if (statvfs(path, &disk) != 0 || disk.f_blocks == 0) {
        return (struct space){0};
    }
    bool lacks_inodes = disk.f_files != 0 && disk.f_favail == 0;
    return (struct space){.is_known = true,
                          .free_bytes = lacks_inodes ? 0 : (uint64_t)disk.f_bavail * disk.f_frsize,
                          .total_bytes = (uint64_t)disk.f_blocks * disk.f_frsize};
}

static void watch(void *unused)
{
    char data[PATH_SIZE_MAX];
    (void)unused;
    for (unsigned looks = 0;; looks++, uv_sleep(FULL_DISK_LOOK_MS)) {
        uv_mutex_lock(&shared.lock);
        (void)memcpy(data, shared.data, sizeof data);
        struct disks disks = shared.disks;
        uv_mutex_unlock(&shared.lock);
        disks.data = measure(data);
        disks.wal = measure(TEXT("%s/pg_wal", data));
        const uint64_t now = clock_now_ms();
        const bool is_full = disks.data.is_known && disks.data.free_bytes < FULL_DISK_BYTES;
        disks.full_since_ms = !is_full ? 0 : disks.full_since_ms != 0 ? disks.full_since_ms : now;
        disks.full_ms = is_full ? now - disks.full_since_ms : 0;
        uv_mutex_lock(&shared.lock);
        shared.disks = disks;
        uv_mutex_unlock(&shared.lock);
        if (looks % LOOKS_PER_LISTING == 0) {
            places_remember(data, shared.state_dir);
        }
    }
}

/* It also tells the thread where the data directory is, which a reload may have changed. */
static struct disks exchange(void)
{
    uv_mutex_lock(&shared.lock);
    (void)text_format(shared.data, sizeof shared.data, "%s", shared.agent->config.data_dir);
    const struct disks disks = shared.disks;
    uv_mutex_unlock(&shared.lock);
    return disks;
}

void space_start(struct agent *agent)
{
    uv_thread_t thread;
    shared.agent = agent;
    (void)text_format(shared.data, sizeof shared.data, "%s", agent->config.data_dir);
    (void)text_format(shared.state_dir, sizeof shared.state_dir, "%s", agent->config.state_dir);
    if (uv_mutex_init(&shared.lock) != 0 || uv_thread_create(&thread, watch, NULL) != 0) {
        abort();
    }
}

bool space_is_below(uint64_t bytes)
{
    const struct disks disks = exchange();
    return (disks.data.is_known && disks.data.free_bytes < bytes) ||
           (disks.wal.is_known && disks.wal.free_bytes < bytes);
}

void space_describe(struct disk_status *ret_status)
{
    const struct disks disks = exchange();
    if (disks.data.is_known) {
        *ret_status = (struct disk_status){.free_bytes = disks.data.free_bytes,
                                           .total_bytes = disks.data.total_bytes,
                                           .wal_free_bytes = disks.wal.free_bytes != 0 ? disks.wal.free_bytes
                                                                                       : disks.wal.is_known,
                                           .is_timed = true,
                                           .is_uncounted = storage_is_uncounted(),
                                           .full_ms = disks.full_ms};
    }
}
