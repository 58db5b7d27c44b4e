#include "setup/postgres/tuning.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "base/json_stream.h"
#include "cluster/declared_files.h"
#include "cluster/nocancel.h"
#include "setup/host/network.h"
#include "setup/postgres/retention.h"

enum {
    WAL_SENDERS_LEAST = 9, /* Three nodes plus 6, as `check` requires. */
    WAL_SENDERS = 24,      /* Enough for the largest cluster. */
    REPLICATION_SLOTS = 20,
};

/* The last value of each name, as "name=value". */
#define FILE_SETTINGS_SQL                                                                                    \
    "SELECT DISTINCT ON (lower(name)) lower(name) || '=' || setting FROM pg_file_settings"                   \
    " WHERE name IS NOT NULL AND sourcefile NOT LIKE '%%/postgresql.auto.conf' AND NOT " IS_DECLARED         \
    " AND NOT " IS_NOCANCEL_FILE_SQL " ORDER BY lower(name), seqno DESC"
#define IS_DECLARED "sourcefile LIKE '%%/" DECLARED_FILE "'"
/* Of two values for a name, the second counts. */
#define DECLARED_SETTINGS_SQL                                                                                \
    "WITH declared AS (SELECT name, setting FROM pg_file_settings WHERE name IS NOT NULL AND " IS_DECLARED   \
    ")"                                                                                                      \
    " SELECT name || '=' || setting FROM (SELECT 1 AS rank, * FROM declared UNION ALL"                       \
    "  SELECT 2, name, current_setting(name) FROM pg_settings WHERE pending_restart"                         \
    "  AND (" IS_DECLARED " OR name IN (SELECT name FROM declared))) AS both_values ORDER BY rank"

bool setting_is_local(const char *name)
{
    return text_lists("listen_addresses,port,cluster_name,data_directory,config_file,hba_file,ident_file,"
                      "external_pid_file,stats_temp_directory,unix_socket_directories,ssl,ssl_cert_file,"
                      "ssl_key_file,primary_conninfo,primary_slot_name,promote_trigger_file,"
                      "recovery_min_apply_delay",
                      name) ||
           starts_with(name, "recovery_target");
}

json_t *read_pairs(const char **pairs)
{
    json_t *settings = keep_json(json_object());
    for (; *pairs != NULL; pairs++) {
        size_t length = strcspn(*pairs, "=");
        (void)json_object_set_new(settings, text_printf("%.*s", (int)length, *pairs),
                                  json_string(*pairs + length + ((*pairs)[length] == '=')));
    }
    return settings;
}

static json_t *drop_local(json_t *settings)
{
    json_t *value;
    const char *name;
    void *next;
    json_object_foreach_safe(settings, next, name, value)
    {
        if (setting_is_local(name) || strcmp(name, "synchronous_standby_names") == 0) {
            (void)json_object_del(settings, name);
        }
    }
    return settings;
}

json_t *portable_settings(struct session *session)
{
    return drop_local(read_pairs(session_column(session, FILE_SETTINGS_SQL)));
}

json_t *portable_declared_settings(struct session *session)
{
    return drop_local(read_pairs(session_column(session, DECLARED_SETTINGS_SQL)));
}

static void set(struct setup *setup, const char *name, const char *value)
{
    (void)json_object_set_new(setup->host.settings, name, json_string(value));
}

static void add_restart_reason(struct setup *setup, const char *reason)
{
    const char *others = setup->host.restart;
    setup->host.restart = text_printf("%s%s%s", others, *others == '\0' ? "" : " and ", reason);
}

static void set_with_restart(struct setup *setup, const char *name, const char *value)
{
    set(setup, name, value);
    add_restart_reason(setup, text_printf("change %s", name));
}

static bool is(struct session *session, const char *name, const char *value)
{
    return strcmp(session_setting(session, name), value) == 0;
}

static void tune_listening(struct setup *setup, struct session *session)
{
    const char *now = session_setting(session, "listen_addresses");
    if (!network_is_open(setup->bundle.address, setup->host.port)) {
        set_with_restart(setup, "listen_addresses",
                         *now == '\0' || strcmp(now, "localhost") == 0
                             ? "*"
                             : text_printf("%s,%s", now, setup->bundle.address));
    }
}

/* A standby stops replay if its max_wal_senders is lower than the primary's, and a higher one bars a switchover. */
static void tune_wal_senders(struct setup *setup, struct session *session)
{
    long senders = session_number(session, "max_wal_senders");
    bool is_alone = setup->host.is_founder && !session_holds(session, "EXISTS (SELECT " FROM_STANDBYS ")");
    if (is_alone &&
        (senders < WAL_SENDERS_LEAST || (senders < WAL_SENDERS && *setup->host.restart != '\0'))) {
        set_with_restart(setup, "max_wal_senders", text_printf("%d", WAL_SENDERS));
        if (session_number(session, "max_replication_slots") < REPLICATION_SLOTS) {
            set(setup, "max_replication_slots", text_printf("%d", REPLICATION_SLOTS));
        }
    } else if (senders < WAL_SENDERS_LEAST && session->code == ERR_OK) {
        session->code =
            error_report(session->err, ERR_REFUSED,
                         PROBLEM(.code = "too_few_wal_senders",
                                 .message = text_printf("max_wal_senders is %ld, and three nodes need %d",
                                                        senders, WAL_SENDERS_LEAST),
                                 .hint = text_printf("Set it to %d and restart the servers, standbys first.",
                                                     WAL_SENDERS)));
    }
}

static void tune_for_restart(struct setup *setup, struct session *session)
{
    bool is_outside = *setup->host.service != '\0' && !server_is_in_service(setup);
    tune_listening(setup, session);
    if (is(session, "wal_level", "minimal")) {
        set_with_restart(setup, "wal_level", "replica");
    }
    if (is(session, "hot_standby", "off")) {
        set_with_restart(setup, "hot_standby", "on");
    }
    if (is(session, "wal_log_hints", "off") && is(session, "data_checksums", "off")) {
        set_with_restart(setup, "wal_log_hints", "on");
    }
    if (is_outside) {
        add_restart_reason(setup, text_printf("run it under the systemd unit %s", setup->host.service));
    }
    tune_wal_senders(setup, session);
    if (!is(session, "cluster_name", setup->bundle.name) && *setup->host.restart != '\0') {
        set(setup, "cluster_name", setup->bundle.name);
    }
}

static void tune_wal_retention(struct setup *setup, struct session *session)
{
    const struct wal_disk disk = retention_measure(setup, session);
    const struct retention fitting = retention_choose(&disk);
    if (session_number(session, "wal_keep_size") < fitting.keep_mb) {
        set(setup, "wal_keep_size", retention_format(fitting.keep_mb));
    }
    if (!is(session, "max_slot_wal_keep_size", "-1")) {
        return;
    }
    if (fitting.slot_mb < 0) {
        plan_warn(
            setup,
            PROBLEM(.code = "slot_limit_conflict",
                    .message = text_printf("A replication slot retains %ld MB of WAL, "
                                           "so max_slot_wal_keep_size stays unlimited.",
                                           disk.retained_mb),
                    .hint =
                        "Set it once that consumer has caught up; until then standbys may get no slots."));
        return;
    }
    set(setup, "max_slot_wal_keep_size", retention_format(fitting.slot_mb));
    const char *slots = session_run(session, "SELECT string_agg(slot_name, ', ') FROM pg_replication_slots");
    if (*slots != '\0') {
        plan_warn(setup, PROBLEM(.code = "slot_limit_conflict",
                                 .message = text_printf(
                                     "max_slot_wal_keep_size = %s, half of the room on the disk, "
                                     "also invalidates these slots if they fall that far behind: %s.",
                                     retention_format(fitting.slot_mb), slots),
                                 .hint = "Set another limit first to keep it."));
    }
}

/* pgregent's connections and slots count against the limits that the operator's consumers use. */
static void warn_of_crowding(struct setup *setup, struct session *session)
{
    long consumers =
        strtol(session_run(session, "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'"),
               NULL, 10);
    if (consumers > 0 && json_object_get(setup->host.settings, "max_wal_senders") == NULL &&
        session_number(session, "max_wal_senders") < WAL_SENDERS_LEAST + consumers) {
        plan_warn(setup,
                  PROBLEM(.code = "too_few_wal_senders",
                          .message = text_printf(
                              "Three nodes need up to %d WAL senders, and your logical slots %ld more.",
                              WAL_SENDERS_LEAST, consumers),
                          .hint = text_printf("Raise max_wal_senders to %ld on every node, "
                                              "standbys first, or a consumer may be refused.",
                                              WAL_SENDERS + consumers)));
    }
}

/* See docs/reference/slots.md. */
static void tune_slot_sync(struct setup *setup, struct session *session)
{
    if (is(session, "hot_standby_feedback", "off")) {
        plan_warn(setup,
                  PROBLEM(.code = "standby_feedback_needed",
                          .message = "Logical slots survive a failover only with hot_standby_feedback = on.",
                          .detail = "A long query on a standby then delays VACUUM on the primary."));
    }
    set(setup, "hot_standby_feedback", "on");
    set(setup, "sync_replication_slots", "on");
}

/* A host that loses power leaves the sessions of its PgBouncer open on the primary, with their locks. By default the
 * kernel would notice after two hours. */
static void tune_keepalives(struct setup *setup, struct session *session)
{
    if (session_holds(session, "NOT EXISTS (SELECT FROM pg_settings WHERE source <> 'default'"
                               " AND starts_with(name, 'tcp_keepalives_'))")) {
        set(setup, "tcp_keepalives_idle", "10");
        set(setup, "tcp_keepalives_interval", "2");
        set(setup, "tcp_keepalives_count", "8");
    }
}

/* Otherwise VACUUM on the primary cancels a query on a standby after 30 s. A delayed standby would hold VACUUM back by
 * its whole delay. */
static void tune_feedback(struct setup *setup, struct session *session)
{
    const json_t *clusters = json_object_get(setup->bundle.settings, "hot_standby_feedback");
    const bool is_wanted = setup->host.is_founder || json_equal(clusters, keep_json(json_string("on")));
    if (is_wanted && !setup->host.is_delayed &&
        session_holds(session, "source = 'default' FROM pg_settings WHERE name = 'hot_standby_feedback'")) {
        set(setup, "hot_standby_feedback", "on");
    }
}

/* After a crash, a rewind or a clone, PostgreSQL would open and sync each of its files. syncfs() also writes what other
 * programs have pending on that file system, but the kernel limits that amount. Before Linux 5.8 it reports no errors. */
static void tune_crash_sync(struct setup *setup, struct session *session)
{
    struct utsname system;
    char *minor = NULL;
    const long major = uname(&system) == 0 ? strtol(system.release, &minor, 10) : 0;
    const json_t *clusters = json_object_get(setup->bundle.settings, "recovery_init_sync_method");
    const bool is_wanted = setup->host.is_founder || json_equal(clusters, keep_json(json_string("syncfs")));
    if (is_wanted && (major > 5 || (major == 5 && *minor == '.' && strtol(minor + 1, NULL, 10) >= 8)) &&
        session_holds(session, "EXISTS (SELECT FROM pg_settings WHERE name = 'recovery_init_sync_method'"
                               " AND source = 'default')")) {
        set(setup, "recovery_init_sync_method", "syncfs");
    }
}

/* With TLS on, PostgreSQL 18 does not start if OpenSSL lacks one of its default groups, as it may in FIPS mode. */
static void tune_tls_groups(struct setup *setup, struct session *session)
{
    EVP_KEYEXCH *exchange = EVP_KEYEXCH_fetch(NULL, "X25519", NULL);
    if (exchange == NULL &&
        session_holds(session,
                      "EXISTS (SELECT FROM pg_settings WHERE name = 'ssl_groups' AND source = 'default')")) {
        set(setup, "ssl_groups", "prime256v1");
    }
    EVP_KEYEXCH_free(exchange);
}

/* A host that joins does as the cluster does. */
static void tune_nocancel(struct setup *setup, struct session *session)
{
    const char *wanted =
        setup->host.is_founder ? "on" : json_text_at(setup->bundle.settings, NOCANCEL_ENABLED);
    if (*wanted != '\0' &&
        session_holds(session,
                      "NOT EXISTS (SELECT FROM pg_file_settings WHERE name = '" NOCANCEL_ENABLED "')")) {
        set(setup, NOCANCEL_ENABLED, wanted);
    }
}

void tune_running_server(struct setup *setup, struct session *session)
{
    set(setup, "pgregent.stamp", "none");
    tune_for_restart(setup, session);
    tune_wal_retention(setup, session);
    tune_keepalives(setup, session);
    tune_feedback(setup, session);
    tune_crash_sync(setup, session);
    tune_tls_groups(setup, session);
    tune_nocancel(setup, session);
    warn_of_crowding(setup, session);
    if (setup->bundle.version >= 17 && is(session, "wal_level", "logical")) {
        tune_slot_sync(setup, session);
    }
}

void reset_overrides(struct session *session, const json_t *settings)
{
    for (const char **name = session_column(session, "SELECT DISTINCT lower(name) FROM pg_file_settings"
                                                     " WHERE sourcefile LIKE '%%/postgresql.auto.conf'");
         *name != NULL; name++) {
        if (json_object_get(settings, *name) != NULL && strcmp(*name, "pgregent.stamp") != 0) {
            (void)session_run(session, "ALTER SYSTEM RESET %s", *name);
        }
    }
}

void tune_clone(struct setup *setup, struct session *session)
{
    struct host *host = &setup->host;
    bool has_own_files = !starts_with(host->config_file, text_printf("%s/", host->data_dir));
    json_t *own = session != NULL && has_own_files ? portable_settings(session) : NULL, *value;
    const char *name;
    json_object_foreach(setup->bundle.settings, name, value)
    {
        if (!json_equal(value, json_object_get(own, name)) && !setting_is_local(name)) {
            (void)json_object_set(host->settings, name, value);
        }
    }
    set(setup, "listen_addresses", "*");
    set(setup, "cluster_name", setup->bundle.name);
    set(setup, "pgregent.stamp", "none");
    if (!has_own_files) { /* The primary's postgresql.conf arrives with the data. */
        set(setup, "port", text_printf("%d", host->port));
        set(setup, "hba_file", host->hba_file);
        set(setup, "ident_file", host->ident_file);
    }
}
