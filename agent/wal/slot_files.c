#include "agent/wal/slot_files.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <uv.h>

#include "agent/health/health.h"
#include "agent/lock.h"
#include "agent/postmaster.h"
#include "agent/wal/crc32c.h"
#include "base/container.h"
#include "cluster/passwords.h"

enum { AGENT_START_MS = 2000, LOOK_EVERY_MS = 5 };

/* ReplicationSlotOnDisk, which begins like this in all supported versions. */
struct slot_file {
    uint32_t magic, checksum; /* That covers the rest. */
    uint32_t version, length; /* Of the rest. */
    char name[64];
    uint32_t database; /* 0: a physical slot. */
    unsigned char rest[512];
};

#define SLOT_PATH(data, state, node) TEXT("%s/pg_replslot/%s%s", (data), slot_prefixes[state], (node))

char *slot_node_format(const char *name, char ret_text[NAME_SIZE])
{
    for (char *c = text_format(ret_text, NAME_SIZE, "%s", name); (c = strchr(c, '-')) != NULL;) {
        *c = '_';
    }
    return ret_text;
}

enum slot_state slot_files_read(const char *data, const char *name)
{
    char node[NAME_SIZE];
    if (path_exists(SLOT_PATH(data, SLOT_OPEN, slot_node_format(name, node)))) {
        return SLOT_OPEN;
    }
    enum slot_state state = SLOT_DIVERGED;
    while (state != SLOT_MISSING && !path_exists(SLOT_PATH(data, state, node))) {
        state--;
    }
    return state;
}

static uint32_t compute_checksum(const struct slot_file *file, long size)
{
    return crc32c(0, &file->version, (size_t)size - offsetof(struct slot_file, version));
}

/* PostgreSQL removes a directory whose name ends with .tmp. So a crash in between can lose the slot, but damages none. */
static bool rename_slot(const char *data, const char *node, enum slot_state from, enum slot_state to)
{
    const char *old = SLOT_PATH(data, from, node), *new = SLOT_PATH(data, to, node);
    const char *made = TEXT("%s.tmp", new), *removed = TEXT("%s.tmp", old);
    struct slot_file file;
    const long size = file_read_at(TEXT("%s/state", old), 0, &file, sizeof file);
    errno = size < 0 ? errno : EINVAL;
    if (size < (long)offsetof(struct slot_file, rest) || file.checksum != compute_checksum(&file, size) ||
        file.database != 0) {
        return false;
    }
    (void)text_format(memset(file.name, 0, sizeof file.name), sizeof file.name, "%s%s", slot_prefixes[to],
                      node);
    file.checksum = compute_checksum(&file, size);
    return tree_remove(made) && tree_remove(removed) && tree_remove(new) && mkdir(made, 0700) == 0 &&
           file_replace_bytes(TEXT("%s/state", made), &file, (size_t)size) && rename(old, removed) == 0 &&
           rename(made, new) == 0 && tree_remove(removed);
}

/* At a boot the agent's unit has only just been started. A container starts the agent after the server. */
bool slot_files_await_agent(const struct agent_config *config)
{
    static unsigned waited_ms; /* One start asks twice. */
    for (; !container_is_here() && !lock_agent_is_running(config->state_dir); waited_ms += LOOK_EVERY_MS) {
        if (waited_ms >= AGENT_START_MS || !path_exists(config->run_dir)) {
            return false;
        }
        uv_sleep(LOOK_EVERY_MS);
    }
    return true;
}

void slot_files_hold(const struct agent_config *config)
{
    struct postmaster postmaster;
    struct cluster_memory memory;
    enum slot_state before[NODES_MAX], after[NODES_MAX];
    const char *data = config->data_dir;
    if (path_exists(TEXT("%s/standby.signal", data)) || postmaster_read(data, &postmaster) ||
        !path_exists(INIT_REPLICATION_PASSFILE)) {
        return;
    }
    health_read_memory(config, &memory);
    const unsigned n = memory.n_peers;
    if (n == 0 || !slot_files_await_agent(config)) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        before[i] = after[i] = slot_files_read(data, memory.peers[i].name);
    }
    held_slots_start(after, n);
    /* The open ones last: they show that the others are late. */
    for (unsigned i = 0; i < 2 * n; i++) {
        char node[NAME_SIZE];
        const unsigned at = i % n;
        if (before[at] != after[at] && (before[at] == SLOT_OPEN) == (i >= n) &&
            !rename_slot(data, slot_node_format(memory.peers[at].name, node), before[at], after[at])) {
            (void)fprintf(stderr, "pgregent-agent: could not hold the slot of %s: %s\n", node,
                          strerror(errno));
        }
    }
    const pid_t agent = lock_find_agent(config->state_dir);
    if (agent > 0) {
        (void)kill(agent, SLOTS_HELD_SIGNAL);
    }
}
