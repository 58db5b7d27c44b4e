/* The state of the running server's data directory and tablespaces, as their files show it. */
#ifndef AGENT_STORAGE_H
#define AGENT_STORAGE_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

struct storage_finding {
    /* For the controllers (cluster/storage_report.h); @kind is NULL if there is nothing to report. */
    const char *kind;
    uint32_t oid, number;
    bool lacks_data;                  /* The server is no good for readers. */
    const char *wal_load, *data_load; /* The last words of that report, or "". */
};

/* Every second. Has @data examined in a thread, and returns what is known by now. */
struct storage_finding storage_tick(uv_loop_t *loop, const char *data, uint64_t flushed_lsn);

/* Whether the load of the WAL's disk or the data's is unknown. */
bool storage_is_uncounted(void);

#endif
