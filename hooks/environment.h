/* What a hook is told: the variables PGREGENT_* of hooks/README.md. */
#ifndef HOOKS_ENVIRONMENT_H
#define HOOKS_ENVIRONMENT_H

#include <stdint.h>

#include "cluster/hook_event.h"
#include "cluster/spec.h"
#include "cluster/timeline.h"

/* Everything is borrowed for the call. NULL or 0 where the event has no such thing: the variable is left out.
 */
struct hook_context {
    enum hook_event event;
    bool is_preparation; /* The hook is only to prepare for @event: hooks/prepared.h. */
    const char *news;    /* What happened last, in a sentence. */
    uint32_t epoch;
    uint64_t recovery_id;
    uint32_t attempt;     /* From 1. */
    uint64_t deadline_ms; /* How long this run may take. */
    const char *controller;
    const struct settings *settings; /* The cluster's. */
    const struct node_spec *primary; /* The one that takes writes from now on. */
    const struct node_spec *old_primary;
    const struct node_spec *node;            /* The one that the event is about. */
    const struct node_spec *const *replicas; /* Healthy, readable standbys. */
    unsigned n_replicas;
    /* `rejoin` and `reclone`: what the node gets before it starts as a standby. */
    const char *primary_conninfo; /* Complete, application_name included (R9). */
    const char *primary_route;    /* What replaces options of the node's own primary_conninfo. */
    const char *stamp; /* With other events about a node, too: a later one means that they come late. */
    const struct timeline *timelines; /* As of record_list_first_rules() (R10). */
    unsigned n_timelines;
    const char *checkpoint; /* `reclone`: "fast" or "spread". */
    /* `reclone`, for agents: a standby to copy instead of the primary, and whether a rule in force names the node. */
    const struct node_spec *clone_source;
    bool is_listed;
    uint32_t restored_epoch; /* `reclone`, for agents: keep the data from before that restore. */
    /* For agents: hold the node, or set its data aside, if it has commits beyond a fork, unless one of these timelines began there. */
    bool may_hold, sets_aside;
    const uint32_t *lossless_timelines;
    unsigned n_lossless_timelines;
    /* `check`: the nodes to verify. Events about one node: all nodes, to tell it from the others. */
    const struct node_spec *const *nodes;
    unsigned n_nodes;
    const uint64_t *patience_ms; /* `check`, for agents: a further limit for each of @nodes. NULL: none. */
    uint64_t system_identifier;
    bool is_periodic; /* `check`: no operator asked for it. */
    bool may_reroute; /* A periodic `check` may correct a frontend that leads elsewhere than to @primary. */
    bool is_guarded;  /* As in the hook's configuration. */
    bool is_primary_stopping; /* `pause`: its host stops the primary whether or not the switchover goes on. */
    bool rolls_back; /* `start`: for a recovery, and not because an operator asked for this server. */
    /* `demote`, and the `check` before a switchover. */
    uint64_t switchover_deadline_ms;
    /* `demote`, for agents: a standby is to take over, and the shutdown is to skip its checkpoint. */
    bool is_handing_over, skips_checkpoint;
    int64_t switchover_used_ms;    /* Of its deadline, by the pause hooks. */
    bool is_asynchronous;          /* The primary may have acknowledged commits that no standby has. */
    const char *const *configured; /* "NAME=value" from the configuration file's `env`, NULL at the end. */
};

/* "NAME=value" strings, terminated by NULL, for hook_input.environment. One block: release it with free().
 */
const char **hook_environment_new(const struct hook_context *context);

#endif
