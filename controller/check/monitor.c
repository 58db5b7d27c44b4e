#include "controller/check/monitor.h"

#include <stdlib.h>

#include "base/memory.h"
#include "controller/daemon.h"

struct monitor {
    struct daemon *daemon;
};

struct monitor *monitor_new(struct daemon *daemon)
{
    struct monitor *monitor = allocate(sizeof *monitor);
    monitor->daemon = daemon;
    return monitor;
}

void monitor_tick(struct monitor *monitor)
{
    (void)monitor;
}

void monitor_free(struct monitor *monitor)
{
    free(monitor);
}

void monitor_readiness(const struct monitor *monitor, const struct core *core,
                       struct readiness *ret_readiness)
{
    (void)monitor;
    ret_readiness->n_warnings = 0;
    ret_readiness->is_ready = core_failover_ready(core, ret_readiness->reason, sizeof ret_readiness->reason);
}
