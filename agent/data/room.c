#include "agent/data/room.h"

#include <libgen.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "base/memory.h"

enum { RESERVE_SHARE = 100, RESERVE_LEAST_BYTES = 16 << 20, RESERVE_MOST_BYTES = 1 << 30 };

struct disk *room_add(struct room *room, const char *path, uint64_t bytes)
{
    struct stat status = {0};
    struct statfs system;
    char *existing = TEXT("%s", path);
    while (stat(existing, &status) != 0 && strlen(existing) > 1) {
        existing = dirname(existing);
    }
    struct disk *disk = room->disks;
    while (disk < room->disks + room->n && disk->device != status.st_dev) {
        disk++;
    }
    if (disk == room->disks + room->n) {
        if (room->n == ROOM_DISKS_MAX || statfs(existing, &system) != 0 || system.f_blocks == 0) {
            return NULL;
        }
        const uint64_t share = (uint64_t)system.f_blocks * (uint64_t)system.f_frsize / RESERVE_SHARE;
        room->disks[room->n++] =
            (struct disk){.device = status.st_dev,
                          .path = allocate_copy(existing, strlen(existing) + 1),
                          .free_bytes = (uint64_t)system.f_bavail * (uint64_t)system.f_frsize,
                          .reserve_bytes = share < RESERVE_LEAST_BYTES  ? RESERVE_LEAST_BYTES
                                           : share < RESERVE_MOST_BYTES ? share
                                                                        : RESERVE_MOST_BYTES,
                          .may_compress = system.f_type != EXT4_SUPER_MAGIC &&
                                          system.f_type != XFS_SUPER_MAGIC && system.f_type != TMPFS_MAGIC};
    }
    disk->data_bytes += bytes;
    return disk;
}

static bool blame(struct room *room, const struct disk *disk, uint64_t needed_bytes)
{
    room->path = disk->path;
    room->needed_bytes = needed_bytes;
    room->free_bytes = disk->free_bytes;
    return true;
}

bool room_is_short(struct room *room, double scale, double compression, uint64_t wal_bytes)
{
    for (const struct disk *disk = room->disks; disk < room->disks + room->n; disk++) {
        const double data = (double)disk->data_bytes * scale + (disk->has_wal ? (double)wal_bytes : 0);
        const uint64_t needed =
            (uint64_t)(data * (disk->may_compress ? compression : 1)) + disk->reserve_bytes;
        if (needed > disk->free_bytes) {
            return blame(room, disk, needed);
        }
    }
    return false;
}

bool room_is_full(struct room *room)
{
    struct statfs system;
    for (const struct disk *disk = room->disks; disk < room->disks + room->n; disk++) {
        if (statfs(disk->path, &system) == 0 &&
            (uint64_t)system.f_bavail * (uint64_t)system.f_frsize < disk->reserve_bytes / 2) {
            return blame(room, disk, 0);
        }
    }
    return false;
}

void room_release(struct room *room)
{
    for (size_t i = 0; i < room->n; i++) {
        free(room->disks[i].path);
    }
    *room = (struct room){0};
}
