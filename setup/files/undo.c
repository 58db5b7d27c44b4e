#include "setup/files/undo.h"

#include <string.h>

#include "base/setting.h"
#include "cluster/admission.h"
#include "cluster/declared_files.h"
#include "cluster/pool_lists.h"
#include "cluster/nocancel.h"
#include "cluster/pool_settings.h"
#include "cluster/unverified.h"
#include "setup/files/pooler_ini.h"
#include "setup/setup.h"

#define OWN_USERS "pgregent,pgregent_replicator,pgregent_pooler,pgregent_probe,pgregent_console"

/* What a reload undoes, and nothing but pgregent has needed. */
#define CERTIFICATE_SETTINGS "ssl,ssl_cert_file,ssl_key_file"
#define TUNED_SETTINGS                                                                                       \
    "wal_keep_size,max_slot_wal_keep_size,wal_sender_timeout,password_encryption,hot_standby_feedback,"      \
    "sync_replication_slots,tcp_keepalives_idle,tcp_keepalives_interval,tcp_keepalives_count"

typedef bool (*line_test)(const char *line, const void *data);

static const char *drop_lines(const char *text, line_test drops, const void *data)
{
    struct text rest;
    text_begin(&rest);
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        if (!drops(*line, data)) {
            text_add(&rest, "%s\n", *line);
        }
    }
    return text_end(&rest);
}

/* Takes the markers of a block away, and those of its lines that @drops. */
static const char *unwrap(const char *text, const char *label, line_test drops, const void *data)
{
    struct text rest;
    bool is_inside = false;
    text_begin(&rest);
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        if (!block_follow(*line, label, &is_inside) && !(is_inside && drops(*line, data))) {
            text_add(&rest, "%s\n", *line);
        }
    }
    return text_end(&rest);
}

/* --- PostgreSQL's settings */

const char *setting_find(const char *text, const char *name)
{
    struct setting_line setting;
    const char *value = "";
    for (const char *line = text; *line != '\0'; line = next_line(line)) {
        if (setting_parse(line, &setting) && strcmp(setting.name, name) == 0) {
            value = text_printf("%s", setting.value);
        }
    }
    return value;
}

struct origin {
    const json_t *written;
    bool is_copy;
    bool uses_our_certificate; /* The one in force is from pgregent's CA. */
};

static bool is_own_setting(const char *line, const void *data)
{
    const struct origin *origin = data;
    struct setting_line setting;
    if (!setting_parse(line, &setting)) {
        return false;
    }
    const char *name = setting.name, *value = setting.value;
    const char *written = json_string_value(json_object_get(origin->written, name));
    bool is_unchanged = origin->written == NULL || (written != NULL && strcmp(written, value) == 0);
    /* A copy cannot tell the primary's own values from pgregent's, except for the timeout of release 0.2.0. */
    bool is_tuned = origin->is_copy ? strcmp(name, "wal_sender_timeout") == 0 && strcmp(value, "5s") == 0
                                    : text_lists(TUNED_SETTINGS, name);
    return text_lists("pgregent.stamp," POOL_ACCESS "," NOCANCEL_ENABLED, name) ||
           (is_unchanged &&
            (is_tuned || (origin->uses_our_certificate && text_lists(CERTIFICATE_SETTINGS, name))));
}

const char *undo_settings(const char *text, const json_t *written, bool is_copy)
{
    bool uses_our_certificate = starts_with(setting_find(text, "ssl_cert_file"), TLS_DIR "/");
    return unwrap(block_remove(text, NOCANCEL_BLOCK), "settings", is_own_setting,
                  &(struct origin){written, is_copy, uses_our_certificate});
}

static bool is_comment(const char *line, const void *data)
{
    (void)data;
    return *line == '#';
}

static bool is_never(const char *line, const void *data)
{
    (void)line;
    (void)data;
    return false;
}

const char *undo_declared_settings(const char *text, const char *parameters)
{
    return undo_declared_rules(
        text_replace(text, DECLARED_INCLUDE, drop_lines(parameters, is_comment, NULL)));
}

const char *undo_declared_rules(const char *text)
{
    return strstr(text, "# BEGIN pgregent") == NULL ? text : unwrap(text, DECLARED_BLOCK, is_never, NULL);
}

/* As the controllers do in a release (controller/act/steps/release.c). */
static bool is_own_auto_setting(const char *line, const void *data)
{
    static const char ours[] =
        "wal_receiver_status_interval=0,recovery_min_apply_delay=0,max_standby_streaming_delay=0,restore_command=,"
        "default_transaction_read_only=on,session_preload_libraries=pgregent_fenced,"
        "session_preload_libraries=\"pgregent_fenced\",synchronized_standby_slots=";
    struct setting_line setting;
    if (!setting_parse(line, &setting)) {
        return false;
    }
    const char *name = setting.name, *value = setting.value;
    (void)data;
    return text_lists("pgregent.stamp,wal_receiver_timeout,wal_retrieve_retry_interval," UNVERIFIED_SETTING,
                      name) ||
           text_lists(ours, text_printf("%s=%s", name, value)) ||
           (text_lists("primary_slot_name,synchronized_standby_slots", name) &&
            strstr(value, "pgregent_") != NULL);
}

static bool is_listed_setting(const char *line, const void *names)
{
    struct setting_line setting;
    return setting_parse(line, &setting) && text_lists(names, setting.name);
}

const char *undo_auto_settings(const char *text, bool drops_upstream, bool drops_standby_names)
{
    if (*setting_find(text, "pgregent.stamp") != '\0') { /* Otherwise no controller has written here. */
        text = drop_lines(text, is_own_auto_setting, NULL);
    }
    text = drop_lines(text, is_listed_setting, drops_upstream ? "primary_conninfo,primary_slot_name" : "");
    return drop_lines(text, is_listed_setting, drops_standby_names ? "synchronous_standby_names" : "");
}

/* --- pg_hba.conf */

/* "" if the line has fewer. */
static const char *field_of(const char *line, unsigned index)
{
    line += strspn(line, " \t");
    for (; index > 0; index--) {
        line += strcspn(line, " \t");
        line += strspn(line, " \t");
    }
    return text_printf("%.*s", (int)strcspn(line, " \t"), line);
}

/* A list of users without pgregent's. */
static const char *other_users(const char *list)
{
    const char *others = "";
    for (char **user = text_split(list, ','); *user != NULL; user++) {
        if (!text_lists(OWN_USERS, text_trim(*user))) {
            others = text_printf("%s%s%s", others, *others == '\0' ? "" : ", ", text_trim(*user));
        }
    }
    return others;
}

static bool is_own_rule(const char *line, const void *data)
{
    (void)data;
    return *field_of(line, 0) != '#' && *field_of(line, 2) != '\0' && *other_users(field_of(line, 2)) == '\0';
}

static bool is_client_rule(const char *line, const void *networks)
{
    return is_own_rule(line, NULL) || admission_is_rule(line) ||
           (starts_with(line, "hostssl all all ") && text_lists("md5,scram-sha-256", field_of(line, 4)) &&
            *field_of(line, 5) == '\0' &&
            (*(const char *)networks == '\0' || text_lists(networks, field_of(line, 3))));
}

const char *undo_rules(const char *text, const char *networks)
{
    return unwrap(unwrap(undo_declared_rules(text), "roles", is_own_rule, NULL), "clients", is_client_rule,
                  networks);
}

bool rules_admit(const char *text, const char *network)
{
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        if (strcmp(field_of(*line, 0), "host") == 0 && strcmp(field_of(*line, 1), "all") == 0 &&
            strcmp(field_of(*line, 2), "all") == 0 && strcmp(field_of(*line, 3), network) == 0) {
            return text_lists("trust,md5,scram-sha-256", field_of(*line, 4));
        }
    }
    return false;
}

/* --- PgBouncer */

static bool is_own_user(const char *line, const void *data)
{
    (void)data;
    return *line == '"' && text_lists(OWN_USERS, text_printf("%.*s", (int)strcspn(line + 1, "\""), line + 1));
}

const char *undo_users(const char *text, bool keeps_roles)
{
    const char *begin = strstr(text, USERS_BEGIN),
               *end = begin == NULL ? NULL : strstr(begin, USERS_END "\n");
    if (end != NULL && !keeps_roles) {
        text = text_printf("%.*s%s", (int)(begin - text), text, end + strlen(USERS_END "\n"));
    }
    return drop_lines(text, is_own_user, NULL);
}

/* What any release has written. A key alone stands for a value that depends on the host. */
static bool is_own_pooler_setting(const char *key, const char *value)
{
    static const char written[] =
        "log_connections=0,log_disconnections=0,"
        "listen_addr=*,pool_mode=transaction,max_client_conn=800,ignore_startup_parameters=extra_float_digits,"
        "auth_type=hba,auth_type=scram-sha-256,auth_type=md5,client_tls_sslmode=require,server_tls_sslmode=prefer,"
        "server_tls_sslmode=require,server_tls_sslmode=verify-ca,server_login_retry=1,listen_backlog=4096,"
        "server_idle_timeout=3,tcp_keepidle=10,tcp_keepintvl=10,tcp_keepintvl=2,tcp_keepcnt=8,"
        "default_pool_size,max_db_connections,"
        "client_tls_ecdhcurve=prime256v1,log_stats=0,max_user_connections,logfile=,pidfile=,"
        "unix_socket_dir=/run/postgresql";
    return text_lists(written, key) || text_lists(written, text_printf("%s=%s", key, value)) ||
           strstr(value, "/pgregent") != NULL;
}

json_t *undo_pooler_settings(const char *ini, bool only_edits)
{
    /* Release 0.2.0 wrote these. They cut clients that pause, or need its role. */
    static const char obsolete[] =
        "tcp_user_timeout=2000,tcp_keepidle=1,tcp_keepintvl=1,server_connect_timeout=5,"
        "auth_user=pgregent_pooler";
    json_t *settings = ini_section(ini, "pgbouncer"), *kept = keep_json(json_object()), *json;
    json_t *outside = ini_section(block_remove(ini, "settings"), "pgbouncer");
    const char *key;
    json_object_foreach(settings, key, json)
    {
        const char *value = json_string_value(json);
        bool is_list = text_lists("admin_users,stats_users", key);
        bool is_ours = text_lists(obsolete, text_printf("%s=%s", key, value)) ||
                       (strcmp(key, "auth_query") == 0 && strstr(value, "pgregent_pooler.") != NULL) ||
                       (is_list && *other_users(value) == '\0') ||
                       (only_edits && is_own_pooler_setting(key, value));
        if (!is_ours && !json_equal(json, json_object_get(outside, key))) {
            put_text(kept, key, is_list ? other_users(value) : value);
        }
    }
    return kept;
}

const char *ini_assign(const char *text, const char *section, json_t *values)
{
    json_t *present = ini_section(text, section), *missing = keep_json(json_object()), *value;
    const char *key, *heading = text_printf("[%s]", section);
    json_object_foreach(values, key, value)
    {
        if (json_object_get(present, key) == NULL) {
            (void)json_object_set_nocheck(missing, key, value);
        }
    }
    const char *added = pools_format(missing);
    bool is_inside = strcmp(section, "databases") == 0;
    struct text edited;
    text_begin(&edited);
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        const char *trimmed = text_trim(*line);
        is_inside = *trimmed == '[' ? starts_with(trimmed, heading) : is_inside;
        key = json_object_iter_key(json_object_iter(ini_section(*line, "databases")));
        value = is_inside && key != NULL ? json_object_get(values, key) : NULL;
        if (value != NULL && !json_equal(value, json_object_get(present, key))) {
            text_add(&edited, "%s = %s\n", key, json_string_value(value));
        } else {
            text_add(&edited, "%s\n", *line);
        }
        if (is_inside && *trimmed == '[') {
            text_add(&edited, "%s", added);
            added = "";
        }
    }
    if (*added != '\0') {
        text_add(&edited, "%s\n%s", heading, added);
    }
    return text_end(&edited);
}
