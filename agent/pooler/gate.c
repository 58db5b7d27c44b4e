#include "agent/pooler/gate.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "agent/files.h"
#include "base/clock.h"

#define GATE_PATH(config) TEXT("%s/pooler", (config)->run_dir)

enum {
    AWAIT_MS = 3000, /* At a boot, PostgreSQL's unit comes after PgBouncer's. systemd tries again. */
    LOOK_EVERY_MS = 20,
};

const char *const guard_state_names[] = {[GUARD_UNCONFIRMED] = "unconfirmed",
                                         [GUARD_OPEN] = "open",
                                         [GUARD_MISROUTED] = "misrouted",
                                         [GUARD_CUT_OFF] = "cut_off"};

bool gate_write(const struct agent_config *config, const struct guard *guard)
{
    return file_replace(GATE_PATH(config), TEXT("%s\n%s\n", guard_state_names[guard->state], guard->reason),
                        false);
}

bool gate_read(const struct agent_config *config, struct guard *ret_guard)
{
    char text[GUARD_REASON_SIZE + 32];
    (void)file_head(GATE_PATH(config), text, sizeof text);
    for (enum guard_state state = GUARD_UNCONFIRMED; state <= GUARD_CUT_OFF; state++) {
        if (starts_with(text, TEXT("%s\n", guard_state_names[state]))) {
            const char *reason = strchr(text, '\n') + 1;
            *ret_guard = (struct guard){.state = state};
            (void)text_format(ret_guard->reason, sizeof ret_guard->reason, "%.*s", (int)strcspn(reason, "\n"),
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
    json_t *memory = json_load_file(TEXT("%s/" CLUSTER_MEMORY_FILE, config->state_dir), 0, NULL);
    const bool does = json_object_get(memory, "taken_over_from") != NULL;
    json_decref(memory);
    return does;
}

bool gate_await(const struct agent_config *config)
{
    struct guard guard = {.state = GUARD_OPEN}; /* If no agent has run since the boot. */
    uint64_t end_ms = clock_now_ms() + AWAIT_MS;
    while (*config->pooler_routes != '\0' && !(gate_read(config, &guard) && guard.state == GUARD_OPEN) &&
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
    if (guard.state != GUARD_OPEN) {
        (void)fprintf(
            stderr,
            "pgregent-agent: PgBouncer stays closed: %s. It starts by itself when that changes. To start it "
            "anyway, stop pgregent-agent and remove %s\n",
            guard.reason, GATE_PATH(config));
    }
    return guard.state == GUARD_OPEN;
}
