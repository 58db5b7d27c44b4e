#include "agent/pooler/gate.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "agent/files.h"
#include "agent/health/health.h"
#include "base/clock.h"

#define GATE_PATH(config) TEXT("%s/pooler", (config)->run_dir)

enum {
    AWAIT_MS = 3000, /* At a boot, PostgreSQL's unit comes after PgBouncer's. systemd tries again. */
    LOOK_EVERY_MS = 20,
};

const char *const port_state_names[] = {[PORT_UNCONFIRMED] = "unconfirmed",
                                        [PORT_OPEN] = "open",
                                        [PORT_MISROUTED] = "misrouted",
                                        [PORT_CUT_OFF] = "cut_off"};

bool gate_write(const struct agent_config *config, const struct port *port)
{
    return file_replace(GATE_PATH(config), TEXT("%s\n%s\n", port_state_names[port->state], port->reason),
                        false);
}

bool gate_read(const struct agent_config *config, struct port *ret_port)
{
    char text[PORT_REASON_SIZE + 32];
    (void)file_head(GATE_PATH(config), text, sizeof text);
    for (enum port_state state = PORT_UNCONFIRMED; state <= PORT_CUT_OFF; state++) {
        if (starts_with(text, TEXT("%s\n", port_state_names[state]))) {
            const char *reason = strchr(text, '\n') + 1;
            *ret_port = (struct port){.state = state};
            (void)text_format(ret_port->reason, sizeof ret_port->reason, "%.*s", (int)strcspn(reason, "\n"),
                              reason);
            return true;
        }
    }
    return false;
}

void gate_remove(const struct agent_config *config)
{
    (void)unlink(GATE_PATH(config));
}

static bool remembers_takeover(const struct agent_config *config)
{
    struct cluster_memory memory;
    health_read_memory(config, &memory);
    return memory.has_former_group;
}

bool gate_await(const struct agent_config *config)
{
    struct port port = {.state = PORT_OPEN}; /* If no agent has run since the boot. */
    uint64_t end_ms = clock_now_ms() + AWAIT_MS;
    while (*config->pooler_routes != '\0' && !(gate_read(config, &port) && port.state == PORT_OPEN) &&
           clock_now_ms() < end_ms) {
        uv_sleep(LOOK_EVERY_MS);
    }
    if (*config->pooler_routes != '\0' && !path_exists(GATE_PATH(config)) && remembers_takeover(config)) {
        (void)fputs(
            "pgregent-agent: PgBouncer stays closed: another site has taken over. Start pgregent-agent, "
            "and run \"pgregent join\"\n",
            stderr);
        return false;
    }
    if (port.state != PORT_OPEN) {
        (void)fprintf(
            stderr,
            "pgregent-agent: PgBouncer stays closed: %s. It starts by itself when that changes. To start it "
            "anyway, stop pgregent-agent and remove %s\n",
            port.reason, GATE_PATH(config));
    }
    return port.state == PORT_OPEN;
}
