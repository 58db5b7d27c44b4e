/* A hook as a controller's configuration has it: docs/reference/configuration.md. */
#ifndef CLUSTER_HOOK_CONFIG_H
#define CLUSTER_HOOK_CONFIG_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "cluster/hook_event.h"
#include "cluster/spec.h"

/* Among the hooks that a switchover skips, where no hook can have this name: the primary is about to be stopped in any
 * case, so `pause` must not fail for a transaction that stays open. */
#define SKIP_OPEN_TRANSACTIONS "open transactions"

enum run_on {
    RUN_ON_LEADER,
    RUN_ON_EVERY, /* Each controller runs it, for a pooler of its own. */
};

/* An entry may also list `hold`. The core does not run that, so it is none of the events that the Raft log stores. */
#define HOOK_HOLD HOOK_EVENT_NR

struct hook_config {
    char name[NAME_SIZE];
    char command[PATH_SIZE_MAX]; /* Absolute. */
    bool is_agent;               /* No command: the nodes' agents are called instead (docs/reference/agent.md). */
    uint32_t events;             /* 1 << enum hook_event */
    enum run_on run_on;
    bool is_elsewhere; /* RUN_ON_EVERY on a witness, which has no pooler and only asks the others. */
    bool required; /* `fence`: the recovery waits for it. */
    bool
        guarded; /* Its pooler closes by itself when it leads to the wrong server, so nothing waits for it. */
    uint64_t timeout_ms;
    uint64_t retry_initial_ms; /* Pause after the first failure; doubles up to retry_max_ms. */
    uint64_t retry_max_ms;
    unsigned n_clusters; /* 0: all */
    char clusters[8][NAME_SIZE];
    unsigned n_env;
    char env[16][512]; /* "NAME=value" */
};

/* Is its command the shipped script @file? Only for entries that were written before they could list an event, or
 * that must not be combined with the agents. */
static inline bool hook_is_shipped(const struct hook_config *hook, const char *file)
{
    const char *slash = strrchr(hook->command, '/');
    return slash != NULL && strcmp(slash + 1, file) == 0;
}

/* Does this controller run it? */
static inline bool hook_runs_here(const struct hook_config *hook, bool leads)
{
    return hook->run_on == RUN_ON_EVERY ? !hook->is_elsewhere : leads;
}

/* Is it configured for this event of this cluster? */
static inline bool hook_serves(const struct hook_config *hook, const char *cluster, enum hook_event event)
{
    bool is_named = hook->n_clusters == 0;
    for (unsigned i = 0; i < hook->n_clusters; i++) {
        is_named |= strcmp(hook->clusters[i], cluster) == 0;
    }
    return is_named && (hook->events & 1U << event) != 0;
}

#endif
