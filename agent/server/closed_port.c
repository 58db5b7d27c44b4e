#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/barrier/barrier.h"
#include "agent/health/health.h"
#include "agent/server/server.h"
#include "base/clock.h"

enum { WAIT_MS = 3000, LOOK_EVERY_MS = 10 };

void server_close_port(const struct agent_config *config)
{
    struct cluster_memory memory;
    health_read_memory(config, &memory);
    const char *port = strchr(memory.server, ' ');
    if (port == NULL || memory.n_peers == 0 || !path_exists(TEXT("%s/standby.signal", config->data_dir))) {
        return;
    }
    const struct barrier_order order = {.rules.action = BARRIER_REFUSE,
                                        .coming_port = (uint16_t)strtoul(port, NULL, 10)};
    const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = BARRIER_SOCKET};
    const uint64_t end_ms = clock_now_ms() + WAIT_MS;
    const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return;
    }
    /* At a boot the barrier has only just been started. */
    while (connect(fd, (const struct sockaddr *)&address, sizeof address) != 0 &&
           path_exists(BARRIER_DIRECTORY) && clock_now_ms() < end_ms) {
        uv_sleep(LOOK_EVERY_MS);
    }
    if (send(fd, &order, sizeof order, MSG_NOSIGNAL) == sizeof order) {
        (void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, WAIT_MS);
    }
    (void)close(fd);
}
