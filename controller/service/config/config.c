#include "controller/service/config/config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "base/address.h"
#include "base/file.h"
#include "controller/service/config/hosts.h"
#include "yaml/keys.h"

/* Not "disable" and "allow": no password goes over the network in the clear where the server offers TLS. */
static const char *const sslmodes[] = {"prefer", "require", "verify-ca", "verify-full", NULL};
static const char *const bindings[] = {"prefer", "require", NULL};
static const char *const run_ons[] = {"leader", "every", NULL};
static const char *const log_levels[] = {"debug", "info", "warning", "error", NULL};
static const char *const log_formats[] = {"text", "json", NULL};

static int check_controller(const void *object, struct error *err)
{
    const struct config *config = object;
    const struct raftlog_member *last = &config->controllers[config->n_controllers - 1];
    for (const struct raftlog_member *member = config->controllers; member < last; member++) {
        if (strcmp(member->name, last->name) == 0) {
            return error_set(err, ERR_INVALID, "two controllers are called %s", member->name);
        }
        if (endpoint_is_same(member->peer, last->peer) || endpoint_is_same(member->api, last->api)) {
            return error_set(err, ERR_INVALID, "%s and %s have the same address", member->name, last->name);
        }
    }
    return ERR_OK;
}

/* The list also says where this one is reached. */
static int check_name(const void *object, struct error *err)
{
    const struct config *config = object;
    for (unsigned i = 0; i < config->n_controllers; i++) {
        if (strcmp(config->controllers[i].name, config->name) == 0) {
            return ERR_OK;
        }
    }
    return error_set(err, ERR_INVALID, "%s is not one of the controllers in this file", config->name);
}

/* A hook that cannot run would be found out in the middle of a failover. */
static int check_hook(const void *object, struct error *err)
{
    const struct config *config = object;
    const struct hook_config *last = &config->hooks[config->n_hooks - 1];
    for (const struct hook_config *hook = config->hooks; hook < last; hook++) {
        if (strcmp(hook->name, last->name) == 0) {
            return error_set(err, ERR_INVALID, "two hooks are called %s", hook->name);
        }
    }
    if (access(last->command, X_OK) != 0) {
        return error_set(err, ERR_INVALID, "command %s: %s", last->command, strerror(errno));
    }
    struct stat status;
    if (stat(last->command, &status) == 0 && S_ISDIR(status.st_mode)) {
        return error_set(err, ERR_INVALID, "command %s: %s", last->command, strerror(EISDIR));
    }
    return ERR_OK;
}

#define AGENT_HOOK_NAME "agent"

enum { AGENT_HOOKS = 3, AGENT_RETRY_INITIAL_MS = 200, AGENT_RETRY_MAX_MS = 5000 };

bool config_has_agents(const struct config *config, const char *cluster)
{
    bool is_named = config->agents.n_clusters == 0;
    for (unsigned i = 0; i < config->agents.n_clusters; i++) {
        is_named |= strcmp(config->agents.clusters[i], cluster) == 0;
    }
    return config->agents.enabled && is_named;
}

bool config_has_hook(const struct config *config, const char *cluster, enum hook_event event)
{
    bool found = false;
    for (unsigned i = 0; i < config->n_hooks; i++) {
        found |= hook_serves(&config->hooks[i], cluster, event);
    }
    return found;
}

static int check_agents(const void *object, struct error *err)
{
    const struct config *config = object;
    if (!config->agents.enabled) {
        return ERR_OK;
    }
    if (config->n_hooks + AGENT_HOOKS > HOOKS_MAX) {
        return error_set(err, ERR_INVALID, "the agents count as %d hooks, so at most %d others are allowed",
                         AGENT_HOOKS, HOOKS_MAX - AGENT_HOOKS);
    }
    for (const struct hook_config *hook = config->hooks; hook < config->hooks + config->n_hooks; hook++) {
        bool shares_cluster = hook->n_clusters == 0;
        for (unsigned i = 0; i < hook->n_clusters; i++) {
            shares_cluster |= config_has_agents(config, hook->clusters[i]);
        }
        if (strcmp(hook->name, AGENT_HOOK_NAME) == 0) {
            return error_set(err, ERR_INVALID, "the agents use the hook name \"%s\"; rename that hook",
                             hook->name);
        }
        if (shares_cluster && hook_is_shipped(hook, "ssh-node")) {
            return error_set(err, ERR_INVALID,
                             "the agents and the hook %s (ssh-node) would work on the same servers; remove that "
                             "hook, or give both their own clusters",
                             hook->name);
        }
    }
    return ERR_OK;
}

/* As hooks, the agents share the ledger, the retries and --skip-hook with all others. An entry has one timeout,
 * so it takes three. */
static void add_agent_hooks(struct config *config)
{
    const struct agents_config *agents = &config->agents;
    const struct {
        uint32_t events;
        uint64_t timeout_ms;
    } entries[AGENT_HOOKS] = {
        {1U << HOOK_CHECK | 1U << HOOK_DEMOTE | 1U << HOOK_START | (agents->fence ? 1U << HOOK_FENCE : 0),
         agents->timeout_ms},
        {1U << HOOK_REJOIN, agents->rejoin_timeout_ms},
        {1U << HOOK_RECLONE, agents->reclone_timeout_ms},
    };
    for (size_t i = 0; i < AGENT_HOOKS; i++) {
        struct hook_config *hook = &config->hooks[config->n_hooks++];
        *hook = (struct hook_config){.name = AGENT_HOOK_NAME,
                                     .is_agent = true,
                                     .events = entries[i].events,
                                     .timeout_ms = entries[i].timeout_ms,
                                     .retry_initial_ms = AGENT_RETRY_INITIAL_MS,
                                     .retry_max_ms = AGENT_RETRY_MAX_MS,
                                     .n_clusters = agents->n_clusters};
        (void)memcpy(hook->clusters, agents->clusters, sizeof hook->clusters);
    }
}

static int check_raft(const void *object, struct error *err)
{
    const struct config *config = object;
    return config->heartbeat_ms * 3 <= config->election_timeout_ms
               ? ERR_OK
               : error_set(
                     err, ERR_INVALID,
                     "election_timeout must be at least three heartbeats, or the leader will change all the time");
}

/* Debian gives a host's own name an address that nobody else reaches. */
static int check_peer(const void *object, struct error *err)
{
    const struct config *config = object;
    char host[sizeof config->peer_listen];
    uint16_t port;
    struct sockaddr_in6 ip;
    bool is_ip =
        address_parse(config->peer_listen, host, sizeof host, &port) &&
        (uv_ip4_addr(host, port, (struct sockaddr_in *)&ip) == 0 || uv_ip6_addr(host, port, &ip) == 0);
    return is_ip ? ERR_OK
                 : error_set(err, ERR_INVALID, "listen: expected an IP address and a port, not \"%s\"",
                             config->peer_listen);
}

static const struct key listen_peer_keys[] = {KEY("listen", struct config, peer_listen, ADDRESS, NULL),
                                              KEYS_END};
static const struct key listen_api_keys[] = {KEY("listen", struct config, api_listen, ADDRESS, NULL),
                                             KEYS_END};
static const struct key controller_keys[] = {
    KEY("name", struct raftlog_member, name, NAME, NULL),
    KEY("peer", struct raftlog_member, peer, ADDRESS, NULL),
    KEY("api", struct raftlog_member, api, ADDRESS, NULL),
    KEYS_END,
};
static const struct key tls_keys[] = {
    KEY("ca", struct config, tls_ca, PATH, NULL, .barred_mode = S_IWOTH),
    KEY("cert", struct config, tls_cert, PATH, NULL, .barred_mode = S_IWOTH),
    KEY("key", struct config, tls_key, PATH, NULL, .barred_mode = S_IRWXO),
    KEYS_END,
};
static const struct key postgres_keys[] = {
    /* libpq passes over one that its group can read. */
    KEY("passfile", struct config, postgres_passfile, PATH, "", .barred_mode = S_IRWXG | S_IRWXO),
    KEY("sslmode", struct config, postgres_sslmode, CHOICE, "prefer", .words = sslmodes),
    KEY("channel_binding", struct config, postgres_channel_binding, CHOICE, "prefer", .words = bindings),
    KEYS_END,
};
static const struct key raft_keys[] = {
    KEY("election_timeout", struct config, election_timeout_ms, DURATION, "500ms", .least = 100,
        .most = 60000),
    KEY("heartbeat", struct config, heartbeat_ms, DURATION, "100ms", .least = 10, .most = 10000),
    KEYS_END,
};
static const struct key retry_keys[] = {
    KEY("initial", struct hook_config, retry_initial_ms, DURATION, "200ms", .least = 10, .most = 3600000),
    KEY("max", struct hook_config, retry_max_ms, DURATION, "10s", .least = 10, .most = 3600000),
    KEYS_END,
};
#define X(name, text) text,
static const char *const listable_events[] = {HOOK_EVENT_MAP(X)[HOOK_HOLD] = "hold", NULL};
#undef X
static const struct key hook_keys[] = {
    KEY("name", struct hook_config, name, NAME, NULL),
    KEY("command", struct hook_config, command, PATH, NULL),
    {.name = "events",
     .shape = KEY_SET,
     .offset = offsetof(struct hook_config, events),
     .type = {.kind = VALUE_WORD, .size = sizeof(int), .words = listable_events, .least = HOOK_NONE + 1},
     .elements_least = 1},
    KEY("run_on", struct hook_config, run_on, WORD, "leader", .words = run_ons),
    KEY("timeout", struct hook_config, timeout_ms, DURATION, "5s", .least = 10, .most = 86400000),
    KEY_ARRAY("clusters", KEY_LIST, struct hook_config, clusters, n_clusters, .type.kind = VALUE_NAME,
              .implied = "all"),
    KEY("required", struct hook_config, required, BOOL, "false"),
    KEY("guarded", struct hook_config, guarded, BOOL, "false"),
    {.name = "retry", .shape = KEY_MAP, .keys = retry_keys},
    KEY_ARRAY("env", KEY_PAIRS, struct hook_config, env, n_env),
    KEYS_END,
};
static const struct key agents_keys[] = {
    KEY("enabled", struct config, agents.enabled, BOOL, "false"),
    KEY_ARRAY("clusters", KEY_LIST, struct config, agents.clusters, agents.n_clusters,
              .type.kind = VALUE_NAME, .implied = "all"),
    KEY("fence", struct config, agents.fence, BOOL, "false"),
    KEY("timeout", struct config, agents.timeout_ms, DURATION, "30s", .least = 1000, .most = 86400000),
    KEY("rejoin_timeout", struct config, agents.rejoin_timeout_ms, DURATION, "1h", .least = 1000,
        .most = 86400000),
    KEY("reclone_timeout", struct config, agents.reclone_timeout_ms, DURATION, "12h", .least = 1000,
        .most = 86400000),
    KEYS_END,
};
static const struct key log_keys[] = {
    KEY("level", struct config, log_level, WORD, "info", .words = log_levels),
    KEY("format", struct config, log_format, WORD, "text", .words = log_formats),
    KEYS_END,
};
const struct key config_keys[] = {
    KEY_ARRAY("controllers", KEY_LIST, struct config, controllers, n_controllers, .keys = controller_keys,
              .elements_least = 1, .check = check_controller),
    {.name = "name", /* After the list that it is looked for in. */
     .offset = offsetof(struct config, name),
     .type = {.kind = VALUE_NAME, .size = NAME_SIZE},
     .check = check_name},
    KEY("site", struct config, site, NAME, ""),
    KEY("witness", struct config, is_witness, BOOL, "false"),
    KEY("data_dir", struct config, data_dir, PATH, NULL),
    {.name = "peer", .shape = KEY_MAP, .keys = listen_peer_keys, .check = check_peer},
    {.name = "api", .shape = KEY_MAP, .keys = listen_api_keys},
    {.name = "raft", .shape = KEY_MAP, .keys = raft_keys, .check = check_raft},
    {.name = "log", .shape = KEY_MAP, .keys = log_keys},
    /* What names files that have to be there comes last: the text is right by then. */
    KEY_ARRAY("hooks", KEY_LIST, struct config, hooks, n_hooks, .keys = hook_keys, .check = check_hook),
    {.name = "agents", .shape = KEY_MAP, .keys = agents_keys, .check = check_agents},
    {.name = "postgres", .shape = KEY_MAP, .keys = postgres_keys},
    {.name = "tls", .shape = KEY_MAP, .keys = tls_keys},
    KEYS_END,
};

int config_load(const char *path, struct config *ret_config, struct error *err)
{
    char *text;
    size_t length;
    int rv = file_read(path, &text, &length, err);
    (void)memset(ret_config, 0, sizeof *ret_config);
    if (rv == ERR_OK) {
        rv = keys_read(config_keys, text, length, path, ret_config, err);
    }
    free(text);
    if (rv == ERR_OK && ret_config->agents.enabled) {
        add_agent_hooks(ret_config);
    }
    for (unsigned i = 0; i < ret_config->n_hooks; i++) {
        ret_config->hooks[i].is_elsewhere =
            ret_config->is_witness && ret_config->hooks[i].run_on == RUN_ON_EVERY;
    }
    for (unsigned i = 0; i < ret_config->n_controllers; i++) {
        ret_config->controllers[i].id = i + 1;
    }
    return rv;
}
