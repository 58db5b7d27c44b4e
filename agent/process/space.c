/* The free space of the data directory's disk. A thread asks for it, because a network file system can hang. */
#include <sys/statvfs.h>

#include "agent/files.h"
#include "agent/process/parts.h"
#include "base/clock.h"
#include "cluster/full_disk.h"

struct space {
    bool is_known;
    uint64_t free_bytes, total_bytes;
};

static struct {
    uv_timer_t timer;
    uv_work_t work;
    bool is_asking;
    char data[PATH_SIZE_MAX];
    struct space asked[2], known[2];  /* The data directory, and its pg_wal. */
    uint64_t known_ms, full_since_ms; /* The latter is 0 while the data directory has room. */
} disks;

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

static void ask(uv_work_t *work)
{
    (void)work;
    disks.asked[0] = measure(disks.data);
    disks.asked[1] = measure(TEXT("%s/pg_wal", disks.data));
}

static void on_answer(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
    disks.known[0] = disks.asked[0];
    disks.known[1] = disks.asked[1];
    disks.is_asking = false;
    disks.known_ms = clock_now_ms();
    if (!disks.known[0].is_known || disks.known[0].free_bytes >= FULL_DISK_BYTES) {
        disks.full_since_ms = 0;
    } else if (disks.full_since_ms == 0) {
        disks.full_since_ms = disks.known_ms;
    }
}

static void on_tick(uv_timer_t *timer)
{
    const struct agent *agent = timer->data;
    if (!disks.is_asking) {
        (void)text_format(disks.data, sizeof disks.data, "%s", agent->config.data_dir);
        disks.is_asking = uv_queue_work(agent->loop, &disks.work, ask, on_answer) == 0;
    }
}

void space_start(struct agent *agent)
{
    (void)uv_timer_init(agent->loop, &disks.timer);
    disks.timer.data = agent;
    (void)uv_timer_start(&disks.timer, on_tick, 0, FULL_DISK_LOOK_MS);
}

bool space_is_below(uint64_t bytes)
{
    return (disks.known[0].is_known && disks.known[0].free_bytes < bytes) ||
           (disks.known[1].is_known && disks.known[1].free_bytes < bytes);
}

json_t *space_describe(void)
{
    const struct space *data = &disks.known[0];
    const uint64_t full_ms = disks.full_since_ms == 0 ? 0 : disks.known_ms - disks.full_since_ms;
    return !data->is_known
               ? NULL
               : json_pack("{s:I, s:I, s:I}", "free_bytes", (json_int_t)data->free_bytes, "total_bytes",
                           (json_int_t)data->total_bytes, "full_ms", (json_int_t)full_ms);
}
