/* A controller's own configuration, /etc/pgregent/pgregent.yaml. What each key means: docs/reference/configuration.md.
 */
#ifndef CONFIG_CONFIG_H
#define CONFIG_CONFIG_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"
#include "base/log.h"
#include "cluster/hook_config.h"
#include "controller/core/core.h"
#include "raftlog/raftlog.h"
#include "yaml/keys.h"

enum log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };

/* config_load() turns this into entries of `hooks`. */
struct agents_config {
    bool enabled;
    bool fence;
    uint64_t timeout_ms, rejoin_timeout_ms, reclone_timeout_ms;
    unsigned n_clusters; /* 0: all */
    char clusters[8][NAME_SIZE];
};

struct config {
    char name[NAME_SIZE];
    char site[NAME_SIZE]; /* Empty: that of the node with this name. */
    bool is_witness;
    char data_dir[PATH_SIZE_MAX]; /* Paths are absolute here. */
    char peer_listen[80];         /* "host:port" */
    char api_listen[80];
    unsigned n_controllers; /* For the first start; their ids are their places in the list, from 1. */
    struct raftlog_member controllers[CONTROLLERS_MAX];
    char tls_ca[PATH_SIZE_MAX];
    char tls_cert[PATH_SIZE_MAX];
    char tls_key[PATH_SIZE_MAX];
    char postgres_passfile[PATH_SIZE_MAX]; /* Empty: libpq's own. */
    char postgres_sslmode[16];
    char postgres_channel_binding[16];
    uint64_t election_timeout_ms;
    uint64_t heartbeat_ms;
    unsigned n_hooks;
    struct hook_config hooks[HOOKS_MAX];
    struct agents_config agents;
    enum log_level log_level;
    enum log_format log_format;
};

/* docs/reference/configuration.md has a line for each key. */
extern const struct key config_keys[];

/* For the start, --check-config and SIGHUP alike. ERR_INVALID with file, line, key and what was expected;
 * ERR_IO. */
int config_load(const char *path, struct config *ret_config, struct error *err);

/* Do the nodes of @cluster have agents? */
bool config_has_agents(const struct config *config, const char *cluster);
bool config_has_hook(const struct config *config, const char *cluster, enum hook_event event);

/* For --check-config and --bootstrap: ERR_INVALID for addresses, certificates or a data directory with which
 * the group could not form. A start does not depend on it, because `controllers` may be out of date by then.
 * What is only suspicious goes to @warn; with NULL, no names are looked up. */
int config_check(const struct config *config, void (*warn)(const char *message), struct error *err);

#endif
