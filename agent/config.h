/* The agent's configuration, /etc/pgregent/agent.yaml. What each key means: docs/reference/agent.md. */
#ifndef AGENT_CONFIG_H
#define AGENT_CONFIG_H

#include <sys/socket.h>

#include "base/log.h"
#include "cluster/permission.h"
#include "cluster/spec.h"
#include "vip/config.h"
#include "yaml/keys.h"

enum { COMMAND_ARGUMENTS_MAX = 32, TAGS_MAX = 16, TAG_SIZE = 128 };

#define AGENT_CONFIG_FILE   "/etc/pgregent/agent.yaml"
#define CLUSTER_MEMORY_FILE "cluster.json" /* In state_dir: see routing/memory.h. */

enum on_low_space { ON_LOW_SPACE_REFUSE, ON_LOW_SPACE_DISCARD };
enum agent_log_format { AGENT_LOG_TEXT, AGENT_LOG_JSON };

/* Holds no pointer, so that a worker process can get a copy. Paths are absolute; optional ones may be empty. */
struct agent_config {
    char cluster[NAME_SIZE];
    char node[NAME_SIZE];
    char group[NAME_SIZE]; /* From the certificate. */
    char listen[80];
    char state_dir[PATH_SIZE_MAX];
    char run_dir[PATH_SIZE_MAX];
    char data_dir[PATH_SIZE_MAX];
    char bin_dir[PATH_SIZE_MAX];
    char service[64];
    char config_file[PATH_SIZE_MAX];
    bool restarts;
    bool uses_sudo;
    char pooler_routes[PATH_SIZE_MAX]; /* Empty: no PgBouncer is guarded. */
    char pooler_socket[PATH_SIZE_MAX];
    char pooler_database[64];
    char pooler_log[PATH_SIZE_MAX];
    char pooler_users[PATH_SIZE_MAX]; /* Empty: its users and databases are left alone. */
    char pooler_settings[PATH_SIZE_MAX];
    char pooler_primary_dsn[TEXT_SIZE];
    uint64_t max_rate_bytes;
    unsigned n_command;
    char command[COMMAND_ARGUMENTS_MAX][TEXT_SIZE];
    enum on_low_space on_low_space;
    char scratch_dir[PATH_SIZE_MAX]; /* Empty: beside the data. */
    uint64_t discarded_max_bytes;
    struct allowance allowed;
    char health_listen[80];
    bool health_tls;
    char health_dsn[TEXT_SIZE];
    unsigned n_tags;
    char tags[TAGS_MAX][TAG_SIZE]; /* "name=value" */
    enum log_level log_level;
    enum agent_log_format log_format;
    char tls_ca[PATH_SIZE_MAX];
    char tls_cert[PATH_SIZE_MAX];
    char tls_key[PATH_SIZE_MAX];
    char vip_file[PATH_SIZE_MAX]; /* Beside agent.yaml. */
    struct vip_config vip;
};

extern const struct key agent_config_keys[];

/* ERR_INVALID with the file, the line and the key; ERR_IO. Leaves @group empty. */
int agent_config_load(const char *path, struct agent_config *ret_config, struct error *err);

/* Reads @vip anew. It is empty if the file is missing, invalid or for another cluster. */
void agent_config_load_vip(struct agent_config *config);

/* The value of the tag @name, or NULL. */
const char *agent_config_tag(const struct agent_config *config, const char *name);

/* False unless @text is an IP address with a port. */
bool listen_address_parse(const char *text, struct sockaddr_storage *ret_address);

/* Splits "DIRECTORY/.s.PGSQL.PORT". False: @path has another form. */
bool socket_path_parse(const char *path, char ret_directory[PATH_SIZE_MAX], uint32_t *ret_port);

#endif
