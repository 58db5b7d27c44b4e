#include "agent/config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <uv.h>

#include "base/address.h"
#include "base/file.h"
#include "base/pg_target.h"

enum { RATE_LEAST = 32 << 10, RATE_MOST = 1 << 30 }; /* What pg_basebackup accepts. */

static const char *const on_low_spaces[] = {"refuse", "discard", NULL};
static const char *const log_levels[] = {"debug", "info", "warning", "error", NULL};
static const char *const log_formats[] = {"text", "json", NULL};

bool listen_address_parse(const char *text, struct sockaddr_storage *ret_address)
{
    char host[HOST_SIZE];
    uint16_t port;
    return address_parse(text, host, sizeof host, &port) &&
           (uv_ip4_addr(host, port, (struct sockaddr_in *)ret_address) == 0 ||
            uv_ip6_addr(host, port, (struct sockaddr_in6 *)ret_address) == 0);
}

bool socket_path_parse(const char *path, char ret_directory[PATH_SIZE_MAX], uint32_t *ret_port)
{
    static const char prefix[] = "/.s.PGSQL.";
    const char *name = strrchr(path, '/');
    char *end = NULL;
    if (name == NULL || name == path || strncmp(name, prefix, strlen(prefix)) != 0) {
        return false;
    }
    unsigned long port = strtoul(name + strlen(prefix), &end, 10);
    (void)snprintf(ret_directory, PATH_SIZE_MAX, "%.*s", (int)(name - path), path);
    *ret_port = (uint32_t)port;
    return *end == '\0' && port > 0 && port <= UINT16_MAX;
}

static bool is_dsn(const char *text)
{
    PQconninfoOption *options = NULL;
    bool is_valid = pg_target_parse(&(struct pg_target){.dsn = text}, &options) == ERR_OK;
    PQconninfoFree(options);
    return is_valid;
}

static int check_listen(const void *object, struct error *err)
{
    const struct agent_config *config = object;
    struct sockaddr_storage address;
    return listen_address_parse(config->listen, &address)
               ? ERR_OK
               : error_set(err, ERR_INVALID, "expected an IP address and a port, not \"%s\"", config->listen);
}

static int check_health(const void *object, struct error *err)
{
    const struct agent_config *config = object;
    struct sockaddr_storage address;
    if (*config->health_listen != '\0' && !listen_address_parse(config->health_listen, &address)) {
        return error_set(err, ERR_INVALID, "listen: expected an IP address and a port, not \"%s\"",
                         config->health_listen);
    }
    if (strcmp(config->health_listen, config->listen) == 0) {
        return error_set(err, ERR_INVALID, "listen: %s is the address for controllers; use another port",
                         config->listen);
    }
    if (!is_dsn(config->health_dsn)) {
        return error_set(err, ERR_INVALID, "dsn: expected a libpq connection string without a password");
    }
    return ERR_OK;
}

static int check_postgres(const void *object, struct error *err)
{
    const struct agent_config *config = object;
    size_t length = strlen(config->data_dir);
    while (length > 0 && config->data_dir[length - 1] == '/') {
        length--;
    }
    if (strncmp(config->state_dir, config->data_dir, length) == 0 &&
        (config->state_dir[length] == '/' || config->state_dir[length] == '\0')) {
        return error_set(err, ERR_INVALID, "data_dir contains state_dir, which a clone would replace");
    }
    return *config->service == '-'
               ? error_set(err, ERR_INVALID, "service: expected the name of a systemd unit")
               : ERR_OK;
}

static int check_pooler(const void *object, struct error *err)
{
    const struct agent_config *config = object;
    char directory[PATH_SIZE_MAX];
    uint32_t port;
    if (*config->pooler_users != '\0' && *config->pooler_routes == '\0') {
        return error_set(err, ERR_INVALID, "users: needs routes");
    }
    if (!is_dsn(config->pooler_primary_dsn)) {
        return error_set(err, ERR_INVALID,
                         "primary_dsn: expected a libpq connection string without a password");
    }
    return socket_path_parse(config->pooler_socket, directory, &port)
               ? ERR_OK
               : error_set(err, ERR_INVALID, "socket: expected a path such as /run/postgresql/.s.PGSQL.6432");
}

static int check_clone(const void *object, struct error *err)
{
    const struct agent_config *config = object;
    bool has_directory = false;
    if (config->max_rate_bytes != 0 &&
        (config->max_rate_bytes < RATE_LEAST || config->max_rate_bytes > RATE_MOST)) {
        return error_set(err, ERR_INVALID, "max_rate: expected 0 or a size from 32kB to 1GB");
    }
    for (unsigned i = 0; i < config->n_command; i++) {
        for (const char *at = config->command[i]; (at = strchr(at, '%')) != NULL; at += 2) {
            if (at[1] != 'd' && at[1] != '%') {
                return error_set(err, ERR_INVALID,
                                 "command: \"%s\": only %%d and %%%% may follow a percent sign",
                                 config->command[i]);
            }
            has_directory |= i > 0 && at[1] == 'd';
        }
    }
    /* Without it, the tool would write to its default, which is the live data directory. */
    return config->n_command == 0 || has_directory
               ? ERR_OK
               : error_set(
                     err, ERR_INVALID,
                     "command: expected a list of arguments with %%d for the directory to fill, such as "
                     "[pgbackrest, --stanza=main, --pg1-path=%%d, restore]");
}

static const struct key postgres_keys[] = {
    KEY("data_dir", struct agent_config, data_dir, PATH, NULL),
    KEY_IMPLIED("bin_dir", struct agent_config, bin_dir, PATH,
                "/usr/lib/postgresql/N/bin or /usr/pgsql-N/bin"),
    KEY("service", struct agent_config, service, TEXT, ""),
    KEY_IMPLIED("config_file", struct agent_config, config_file, PATH, "the one last used"),
    KEY("restart", struct agent_config, restarts, BOOL, "true"),
    KEY("sudo", struct agent_config, uses_sudo, BOOL, "false"),
    KEYS_END,
};
static const struct key pooler_keys[] = {
    KEY("routes", struct agent_config, pooler_routes, PATH, ""),
    KEY("socket", struct agent_config, pooler_socket, PATH, "/run/postgresql/.s.PGSQL.6432"),
    KEY_IMPLIED("database", struct agent_config, pooler_database, TEXT, "the first write pool"),
    KEY("log", struct agent_config, pooler_log, PATH, ""),
    KEY("users", struct agent_config, pooler_users, PATH, ""),
    KEY("settings", struct agent_config, pooler_settings, PATH, ""),
    KEY("primary_dsn", struct agent_config, pooler_primary_dsn, TEXT, ""),
    KEYS_END,
};
static const struct key clone_keys[] = {
    KEY("max_rate", struct agent_config, max_rate_bytes, SIZE, "0"),
    KEY_ARRAY("command", KEY_LIST, struct agent_config, command, n_command, .type.kind = VALUE_TEXT),
    KEY("on_low_space", struct agent_config, on_low_space, WORD, "refuse", .words = on_low_spaces),
    KEYS_END,
};
static const struct key backup_keys[] = {
    KEY_IMPLIED("scratch_dir", struct agent_config, scratch_dir, PATH, "beside the data"),
    KEYS_END,
};
static const struct key discarded_keys[] = {
    KEY("max_size", struct agent_config, discarded_max_bytes, SIZE, "1GB"),
    KEYS_END,
};
static const struct key settings_keys[] = {
    KEY_ARRAY("allow", KEY_LIST, struct agent_config, allowed.words, allowed.n, .type.kind = VALUE_TEXT),
    KEYS_END,
};
static const struct key health_keys[] = {
    KEY("listen", struct agent_config, health_listen, ADDRESS, ""),
    KEY("tls", struct agent_config, health_tls, BOOL, "true"),
    KEY_IMPLIED("dsn", struct agent_config, health_dsn, TEXT, "the Unix socket"),
    KEY_ARRAY("tags", KEY_PAIRS, struct agent_config, tags, n_tags),
    KEYS_END,
};
static const struct key log_keys[] = {
    KEY("level", struct agent_config, log_level, WORD, "info", .words = log_levels),
    KEY("format", struct agent_config, log_format, WORD, "text", .words = log_formats),
    KEYS_END,
};
static const struct key tls_keys[] = {
    KEY("ca", struct agent_config, tls_ca, PATH, NULL, .barred_mode = S_IWOTH),
    KEY("cert", struct agent_config, tls_cert, PATH, NULL, .barred_mode = S_IWOTH),
    KEY("key", struct agent_config, tls_key, PATH, NULL, .barred_mode = S_IRWXO),
    KEYS_END,
};
const struct key agent_config_keys[] = {
    KEY("cluster", struct agent_config, cluster, NAME, NULL),
    KEY("node", struct agent_config, node, NAME, NULL),
    {.name = "listen",
     .offset = offsetof(struct agent_config, listen),
     .fallback = "0.0.0.0:7433",
     .type = {.kind = VALUE_ADDRESS, .size = sizeof((struct agent_config *)0)->listen},
     .check = check_listen},
    KEY("state_dir", struct agent_config, state_dir, PATH, "/var/lib/pgregent-agent"),
    KEY("run_dir", struct agent_config, run_dir, PATH, "/run/pgregent-agent"),
    {.name = "postgres", .shape = KEY_MAP, .keys = postgres_keys, .check = check_postgres},
    {.name = "pooler", .shape = KEY_MAP, .keys = pooler_keys, .check = check_pooler},
    {.name = "clone", .shape = KEY_MAP, .keys = clone_keys, .check = check_clone},
    {.name = "backup", .shape = KEY_MAP, .keys = backup_keys},
    {.name = "discarded", .shape = KEY_MAP, .keys = discarded_keys},
    {.name = "settings", .shape = KEY_MAP, .keys = settings_keys},
    {.name = "health", .shape = KEY_MAP, .keys = health_keys, .check = check_health},
    {.name = "log", .shape = KEY_MAP, .keys = log_keys},
    {.name = "tls", .shape = KEY_MAP, .keys = tls_keys},
    KEYS_END,
};

int agent_config_load(const char *path, struct agent_config *ret_config, struct error *err)
{
    char *text;
    size_t length;
    int rv = file_read(path, &text, &length, err);
    (void)memset(ret_config, 0, sizeof *ret_config);
    rv = rv == ERR_OK ? keys_read(agent_config_keys, text, length, path, ret_config, err) : rv;
    free(text);
    const char *slash = strrchr(path, '/');
    (void)snprintf(ret_config->vip_file, sizeof ret_config->vip_file, "%.*s" VIP_FILE_NAME,
                   slash == NULL ? 0 : (int)(slash + 1 - path), path);
    agent_config_load_vip(ret_config);
    return rv;
}

void agent_config_load_vip(struct agent_config *config)
{
    struct error err;
    if (vip_config_load(config->vip_file, &config->vip, &err) == ERR_OK &&
        strcmp(config->vip.cluster, config->cluster) != 0) {
        config->vip = (struct vip_config){0};
    }
}

const char *agent_config_tag(const struct agent_config *config, const char *name)
{
    size_t length = strlen(name);
    for (unsigned i = 0; i < config->n_tags; i++) {
        if (strncmp(config->tags[i], name, length) == 0 && config->tags[i][length] == '=') {
            return config->tags[i] + length + 1;
        }
    }
    return NULL;
}
