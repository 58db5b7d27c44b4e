#include "controller/reconcilers/drift/exemptions.h"

#include <string.h>
#include <strings.h>

#include "base/memory.h"
#include "cluster/declaration.h"

static const char *const own_patterns[] = {
    /* Addresses, names and paths */
    "listen_addresses", "port", "cluster_name", "bonjour_name", "syslog_ident", "event_source",
    "unix_socket_*", "*_file", "*_dir", "*_directory", "log_filename", "krb_server_keyfile",
    "dynamic_library_path", "extension_control_path",
    /* What `init` and `join` fit to each disk */
    "wal_keep_size", "max_slot_wal_keep_size", NULL};

/* What pgregent sets for a node's role, with ALTER SYSTEM. */
static const char *const managed_patterns[] = {"pgregent.*",
                                               "primary_conninfo",
                                               "primary_slot_name",
                                               "synchronous_standby_names",
                                               "synchronized_standby_slots",
                                               "default_transaction_read_only",
                                               "wal_receiver_timeout",
                                               "wal_receiver_status_interval",
                                               "wal_retrieve_retry_interval",
                                               "max_standby_streaming_delay",
                                               "restore_command",
                                               "recovery_min_apply_delay",
                                               "recovery_target*",
                                               NULL};

static const char *const checked_names[] = {"max_connections",
                                            "max_prepared_transactions",
                                            "max_locks_per_transaction",
                                            "max_wal_senders",
                                            "max_worker_processes",
                                            "wal_level",
                                            "track_commit_timestamp",
                                            "shared_preload_libraries",
                                            "output_plugin_libraries",
                                            "ssl",
                                            NULL};

bool drift_is_ignored(const struct snapshot *snapshot, const char *name)
{
    struct parameter list = parameter_read(snapshot, snapshot, IGNORE_PARAMETER);
    bool is_listed = false;
    for (const char *at = list.configured; at != NULL && *at != '\0'; at += strspn(at, ", ")) {
        const size_t length = strcspn(at, ", ");
        is_listed |= length == strlen(name) && strncasecmp(at, name, length) == 0;
        at += length;
    }
    parameter_release(&list);
    return is_listed;
}

const json_t *declared_for_node(const struct cluster_snapshot *cluster, uint32_t node)
{
    return json_object_get(json_object_get(cluster->declaration, "nodes"),
                           cluster->record->nodes[node].spec.name);
}

static bool is_set_apart(const struct cluster_snapshot *cluster, uint32_t node, const char *name)
{
    return json_object_get(json_object_get(declared_for_node(cluster, node), "parameters"), name) != NULL ||
           drift_is_ignored(&cluster->nodes[node], name);
}

bool parameter_is_managed(const char *name)
{
    return matches_any(managed_patterns, name);
}

bool parameter_is_exempt(const struct cluster_snapshot *cluster, uint32_t node, const char *name)
{
    return matches_any(own_patterns, name) || parameter_is_managed(name) ||
           is_set_apart(cluster, node, name) || is_set_apart(cluster, cluster->record->primary, name);
}

static bool is_other_than(const struct snapshot *snapshot, const char *name, const char *standard)
{
    struct parameter it = parameter_read(snapshot, snapshot, name);
    const bool is = it.configured != NULL && strcmp(it.configured, standard) != 0;
    parameter_release(&it);
    return is;
}

static bool archives(const struct snapshot *snapshot)
{
    return is_other_than(snapshot, "archive_mode", "off") &&
           (is_other_than(snapshot, "archive_command", "") || is_other_than(snapshot, "archive_library", ""));
}

bool parameter_is_checked(const struct cluster_snapshot *cluster, uint32_t node, const char *name)
{
    return matches_any(checked_names, name) ||
           (matches_any(ARGUMENTS("archive_mode", "archive_command", "archive_library"), name) &&
            archives(&cluster->nodes[cluster->record->primary]) && !archives(&cluster->nodes[node]));
}

static bool names_only_our_roles(const struct settings *settings, const char *users)
{
    bool does = true;
    for (; *users != '\0'; users += *users == ',') {
        const char *user = PHRASE("%.*s", (int)strcspn(users, ","), users);
        does &= strcmp(user, settings->login_user) == 0 || strcmp(user, settings->replication_user) == 0 ||
                strcmp(user, settings->rewind_user) == 0;
        users += strcspn(users, ",");
    }
    return does;
}

static bool is_address_of(const char *address, const char *host)
{
    return strcmp(address, host) == 0 ||
           strcmp(address, PHRASE("%s/%d", host, strchr(host, ':') == NULL ? 32 : 128)) == 0;
}

/* Each node may list the others. diagnosis/check/access.c judges whether they get in. */
static bool is_for_the_cluster(const struct record *record, const struct access_rule *rule)
{
    char *const *fields = rule->fields.list;
    bool is = names_only_our_roles(&record->settings, fields[HBA_USERS]);
    const bool is_for_standbys =
        strcmp(fields[HBA_DATABASES], "replication") == 0 && strcmp(fields[HBA_USERS], "all") == 0;
    for (uint32_t i = 0; i < NODES_MAX && is_for_standbys; i++) {
        is |= is_address_of(fields[HBA_ADDRESS], record->nodes[i].spec.host) ||
              is_address_of(fields[HBA_ADDRESS], record->nodes[i].spec.replication_host);
    }
    return is;
}

struct access_rules shared_rules(const struct cluster_snapshot *cluster, uint32_t node, enum rule_file file,
                                 nodeset apart)
{
    const struct access_rules *all = &cluster->nodes[node].rules[file];
    struct access_rules own = {0}, shared = {.list = allocate((all->n + 1) * sizeof *all->list)};
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        rules_read_declared(&own, file, (apart & NODE_BIT(i)) != 0 ? declared_for_node(cluster, i) : NULL);
    }
    for (enum rule_role role = 0; role < ON_ANY; role++) {
        rules_read_declared(&own, file, json_object_get(cluster->declaration, rule_role_names[role]));
    }
    for (size_t i = 0; i < all->n; i++) {
        const struct access_rule *rule = &all->list[i];
        if (!rules_have_text(&own, rule->text) &&
            (file != FILE_HBA || !is_for_the_cluster(cluster->record, rule))) {
            shared.list[shared.n++] = *rule;
        }
    }
    rules_release(&own);
    return shared;
}
