#include "agent/worker/local.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "agent/declared.h"
#include "agent/postmaster.h"
#include "agent/settings.h"
#include "agent/trial.h"
#include "base/clock.h"
#include "base/json_stream.h"
#include "base/pg_blocking.h"
#include "base/pg_conninfo.h"
#include "base/pg_options.h"
#include "cluster/probe_role.h"

#define SESSION_NAME "pgregent_settings"
/* Whatever the files say. */
#define OWN_OPTIONS "-c session_preload_libraries= -c client_min_messages=error " PG_OWN_OPTIONS

enum { ANSWER_MS = 10000, RELOAD_LOOKS = 500, LOOK_EVERY_MS = 10, LOGIN_ATTEMPTS = 3, LOGIN_PAUSE_MS = 200 };

static PGconn *session;

bool local_is_running(const struct job *job)
{
    struct postmaster postmaster;
    return postmaster_read(job->data, &postmaster);
}

/* As the agent's own user, or else as the one in health.dsn. */
static PGconn *log_in_locally(const struct job *job, const char *database, const char *options,
                              bool is_walsender)
{
    struct postmaster postmaster;
    char host[PATH_MAX];
    (void)postmaster_read(job->data, &postmaster);
    const char *keywords[] = {"dbname",          "host",    "port",        "dbname", "application_name",
                              "connect_timeout", "options", "replication", NULL};
    const char *values[] = {NULL,
                            postmaster_host(&postmaster, job->data, host),
                            TEXT("%u", postmaster.port),
                            database,
                            SESSION_NAME,
                            "5",
                            options,
                            is_walsender ? "database" : NULL,
                            NULL};
    PGconn *connection = PQconnectdbParams(keywords, values, 0);
    if (PQstatus(connection) != CONNECTION_OK && *job->config->health_dsn != '\0') {
        PQfinish(connection);
        values[0] = job->config->health_dsn;
        connection = PQconnectdbParams(keywords, values, 1);
    }
    return connection;
}

PGconn *local_connect(const struct job *job, bool is_walsender)
{
    return log_in_locally(job, "postgres", OWN_OPTIONS, is_walsender);
}

PGconn *local_connect_to(const struct job *job, const char *database)
{
    return log_in_locally(job, database, OWN_OPTIONS, false);
}

/* Only a verbose message has the SQLSTATE of a failed login: "… FATAL:  XX000: relation mapping file …". */
static void read_failure(const char *text, struct local_failure *ret_failure)
{
    const char *code = text_after(text, ":  ");
    const bool has_code = strspn(code, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == 5 && code[5] == ':';
    const char *message = has_code ? code + strlen("XX000: ") : pg_skip_address(text);
    (void)text_format(ret_failure->sqlstate, sizeof ret_failure->sqlstate, "%s", has_code ? code : "");
    (void)text_format(ret_failure->message, PHRASE_SIZE, "%.*s", (int)strcspn(message, "\n"), message);
}

PGresult *local_visit(struct job *job, const char *database, const char *sql,
                      struct local_failure *ret_failure)
{
    struct error err;
    PGconn *connection = local_connect_to(job, database);
    (void)PQsetErrorVerbosity(connection, PQERRORS_VERBOSE);
    if (PQstatus(connection) != CONNECTION_OK) {
        PQreset(connection);
    }
    PGresult *rows = pg_blocking_run(connection, sql, job_is_awaited, job, &err);
    if (rows == NULL) {
        read_failure(*PQerrorMessage(connection) != '\0' ? PQerrorMessage(connection) : err.message,
                     ret_failure);
    }
    if (rows == NULL && PQconnectionNeedsPassword(connection)) {
        (void)text_format(ret_failure->sqlstate, sizeof ret_failure->sqlstate, "28P01");
    }
    PQfinish(connection);
    return rows;
}

static PGresult *run(const char *sql, struct error *err)
{
    uint64_t deadline_ms = clock_now_ms() + ANSWER_MS;
    PGresult *result = pg_blocking_run(session, sql, pg_until, &deadline_ms, err);
    if (result == NULL) {
        PQfinish(session);
        session = NULL;
    }
    return result;
}

PGresult *local_try(struct job *job, const char *sql, struct error *err)
{
    /* The server may have been restarted since the last statement. */
    PQclear(session != NULL ? run("SELECT", err) : NULL);
    if (session == NULL && !local_is_running(job)) {
        (void)error_set(err, ERR_NOT_LISTENING, "the server is not running");
        return NULL;
    }
    session = session != NULL ? session : local_connect(job, false);
    return run(sql, err);
}

PGresult *local_ask(struct job *job, const char *sql)
{
    struct error err;
    PGresult *result = local_try(job, sql, &err);
    if (result == NULL) {
        job_try_later(job, PROBLEM(.code = "local_query_failed",
                                   .message = TEXT("could not ask the local server: %s", err.message)));
    }
    return result;
}

char *local_quote(struct job *job, const char *text)
{
    PQclear(local_ask(job, "SELECT"));
    char *literal = PQescapeLiteral(session, text, strlen(text));
    job_require(job, literal != NULL, "quote", "a value");
    return literal;
}

/* --- Changing it */

/* "" if the server cannot be asked. */
static const char *ask_load_time(struct job *job, char ret_time[PHRASE_SIZE])
{
    struct error err;
    PGresult *result = local_try(job, "SELECT extract(epoch FROM pg_conf_load_time())", &err);
    (void)text_format(ret_time, PHRASE_SIZE, "%s", result == NULL ? "" : PQgetvalue(result, 0, 0));
    PQclear(result);
    return ret_time;
}

/* The postmaster passes the signal on, and takes no connection until it has read all files. */
void local_reload(struct job *job)
{
    struct postmaster postmaster;
    char before[PHRASE_SIZE], now[PHRASE_SIZE];
    (void)ask_load_time(job, before);
    if (!postmaster_read(job->data, &postmaster) || kill(postmaster.pid, SIGHUP) != 0) {
        return;
    }
    for (unsigned i = 0; i < RELOAD_LOOKS && *before != '\0' && strcmp(ask_load_time(job, now), before) == 0;
         i++) {
        uv_sleep(LOOK_EVERY_MS);
    }
}

/* ALTER SYSTEM would quote the whole text of these as a single item. */
static bool is_quoted_list(const char *name)
{
    return ends_with(name, "_libraries") || strcmp(name, "search_path") == 0 ||
           strcmp(name, "temp_tablespaces") == 0 || strcmp(name, "unix_socket_directories") == 0;
}

static void format_value(struct job *job, const char *name, const char *value, FILE *out)
{
    struct names items = {0};
    if (is_quoted_list(name)) {
        setting_split_list(value, &items);
    } else {
        names_add(&items, value);
    }
    for (size_t i = 0; i < items.n; i++) {
        char *literal = local_quote(job, items.list[i]);
        (void)fprintf(out, "%s%s", i > 0 ? ", " : "", literal);
        PQfreemem(literal);
    }
    (void)fputs(items.n == 0 ? "DEFAULT" : "", out);
    names_release(&items);
}

/* A running server has to edit the file itself, or a controller's ALTER SYSTEM at the same time could be lost. */
static void alter_system(struct job *job, const char *name, const char *value)
{
    char *sql = NULL;
    size_t length = 0;
    struct error err;
    FILE *out = open_memstream(&sql, &length);
    job_require(job, out != NULL, "set", name);
    (void)fprintf(out, "ALTER SYSTEM SET \"%s\" = ", name); /* setting_parse() has read the name. */
    if (value != NULL) {
        format_value(job, name, value, out);
    } else {
        (void)fputs("DEFAULT", out);
    }
    job_require(job, fclose(out) == 0, "set", name);
    PGresult *result = value == NULL ? local_ask(job, sql) : local_try(job, sql, &err);
    if (result == NULL) { /* A value that the server no longer takes must not block a rollback. */
        PQclear(local_ask(job, "SELECT"));
        job_say(job, "could not set %s again with ALTER SYSTEM: %s", name, err.message);
    }
    PQclear(result);
    free(sql);
}

void local_alter(struct job *job, json_t *changes)
{
    const char *path = TEXT("%s/" AUTO_CONF, job->data), *name;
    json_t *change;
    json_object_foreach(changes, name, change)
    {
        json_t *all = parameters_read(path);
        const json_t *old = json_object_get(all, name);
        const struct setting_edit edits[] = {{.name = name, .value = json_string_value(change)}, {0}};
        bool is_due =
            old == NULL ? !json_is_null(change)
                        : !json_equal(old, change) && !parameter_is_controllers(name, json_string_value(old));
        json_decref(all);
        if (is_due && local_is_running(job)) {
            alter_system(job, name, edits[0].value);
        } else if (is_due) {
            job_require(job, settings_edit(path, path, edits), "write", path);
        }
    }
}

/* --- Logins */

static const struct login {
    const char *name, *who;
    const char *role; /* NULL: over the Unix socket. */
    bool is_replication;
} logins[] = {
    {"agent", "the agent", NULL, false},
    {"controller", "the controllers", "pgregent", false},
    {"standby", "the standbys", INIT_REPLICATION_ROLE, true},
    {"client", "the ordinary role " PROBE_ROLE, PROBE_ROLE, false},
};

/* At the address that the controllers use, or else at the first one that the server has. */
static PGconn *log_in_remotely(const struct job *job, const struct login *login)
{
    struct postmaster postmaster;
    struct pg_conninfo upstream;
    char host[PATH_MAX], conninfo[SETTING_VALUE_SIZE];
    json_t *cluster = json_load_file(TEXT("%s/" CLUSTER_MEMORY_FILE, job->config->state_dir), 0, NULL);
    const char *server = json_text_at(cluster, "server"), *role = NULL;
    (void)postmaster_read(job->data, &postmaster);
    *postmaster.socket_dir = '\0';
    if (login->is_replication &&
        pg_conninfo_parse(settings_find(TEXT("%s/" AUTO_CONF, job->data), "primary_conninfo", conninfo),
                          &upstream)) {
        role = pg_conninfo_get(&upstream, "user");
    }
    PGconn *connection =
        PQconnectdbParams((const char *[]){"host", "port", "user", "dbname", "replication", "passfile",
                                           "gssencmode", "application_name", "connect_timeout", NULL},
                          (const char *[]){*server != '\0' ? TEXT("%.*s", (int)strcspn(server, " "), server)
                                                           : postmaster_host(&postmaster, job->data, host),
                                           TEXT("%u", postmaster.port), role != NULL ? role : login->role,
                                           PROBE_DATABASE, login->is_replication ? "true" : NULL,
                                           "/nonexistent", "disable", SESSION_NAME, "3", NULL},
                          0);
    json_decref(cluster);
    return connection;
}

static bool works(const struct job *job, const struct login *login, char ret_reason[PHRASE_SIZE])
{
    PGconn *connection =
        login->role == NULL ? log_in_locally(job, "postgres", NULL, false) : log_in_remotely(job, login);
    const char *error = pg_skip_address(PQerrorMessage(connection));
    bool is_admitted = PQstatus(connection) == CONNECTION_OK || strstr(error, FENCE_LIBRARY) != NULL ||
                       (login->role != NULL && PQconnectionNeedsPassword(connection));
    (void)text_format(ret_reason, PHRASE_SIZE, "%s could not log in: %.*s", login->who,
                      (int)strcspn(error, "\n"), error);
    PQfinish(connection);
    return is_admitted;
}

json_t *local_list_logins(struct job *job)
{
    char reason[PHRASE_SIZE];
    json_t *names = json_object();
    for (size_t i = 0; i < sizeof logins / sizeof logins[0]; i++) {
        if (works(job, &logins[i], reason)) {
            (void)json_object_set_new(names, logins[i].name, json_true());
        }
    }
    return names;
}

bool local_locks_out(struct job *job, const json_t *names, char ret_reason[PHRASE_SIZE])
{
    char before[POSTMASTER_NAME_SIZE], after[POSTMASTER_NAME_SIZE];
    (void)trial_name_postmaster(job->data, before);
    for (size_t i = 0; *before != '\0' && i < sizeof logins / sizeof logins[0]; i++) {
        unsigned failures = 0;
        while (json_object_get(names, logins[i].name) != NULL && !works(job, &logins[i], ret_reason)) {
            if (++failures == LOGIN_ATTEMPTS) {
                return strcmp(trial_name_postmaster(job->data, after), before) == 0;
            }
            uv_sleep(LOGIN_PAUSE_MS);
        }
    }
    return false;
}
