#include "agent/health/throughput.h"

#include <stdlib.h>
#include <sys/sysmacros.h>

#include "agent/files.h"

enum {
    BUSY_SECTORS_PER_S = 512, /* 256 kB */
    /* A device that flushes its cache completes nothing meanwhile. What it took beyond this rate may still be there. */
    FLUSHED_SECTORS_PER_S = 8192, /* 4 MB */
    FLUSH_MOST_MS = 15000,
    /* The LSN is sampled later than the counters, so the last flushes before a hang can show after their traffic. */
    UNSEEN_MOST = 4,
};

/* Read and written: the third and the seventh number (Documentation/block/stat.rst in Linux). */
static uint64_t count_sectors(dev_t device)
{
    char text[512];
    char *rest =
        file_head(TEXT("/sys/dev/block/%u:%u/stat", major(device), minor(device)), text, sizeof text);
    uint64_t sectors = 0;
    for (int field = 1; field <= 7; field++) {
        uint64_t number = strtoull(rest, &rest, 10);
        sectors += field == 3 || field == 7 ? number : 0;
    }
    return sectors;
}

bool throughput_note(struct throughput *throughput, dev_t device, uint64_t sectors, uint64_t now_ms)
{
    const struct throughput last = *throughput;
    *throughput = (struct throughput){.device = device, .sectors = sectors, .at_ms = now_ms};
    if (device != last.device || sectors < last.sectors) {
        return false;
    }
    throughput->flushed_lsn = last.flushed_lsn;
    throughput->n_unseen = sectors == last.sectors ? last.n_unseen : 0;
    const uint64_t done = sectors - last.sectors, passed_ms = now_ms - last.at_ms;
    const uint64_t cached_ms = last.cached_ms + done * 1000 / FLUSHED_SECTORS_PER_S;
    throughput->cached_ms = cached_ms <= passed_ms ? 0 : cached_ms - passed_ms;
    throughput->cached_ms = throughput->cached_ms < FLUSH_MOST_MS ? throughput->cached_ms : FLUSH_MOST_MS;
    return throughput->cached_ms > 0 || (done > 0 && done * 1000 >= BUSY_SECTORS_PER_S * passed_ms);
}

bool throughput_is_busy(struct throughput *throughput, dev_t device, uint64_t now_ms)
{
    return throughput_note(throughput, device, major(device) != 0 ? count_sectors(device) : 0, now_ms);
}

void throughput_note_flush(struct throughput *throughput, uint64_t lsn)
{
    throughput->n_unseen += throughput->flushed_lsn != 0 && lsn > throughput->flushed_lsn;
    throughput->flushed_lsn = lsn;
}

bool throughput_is_uncounted(const struct throughput *throughput)
{
    return throughput->device != 0 && (throughput->sectors == 0 || throughput->n_unseen > UNSEEN_MOST);
}
