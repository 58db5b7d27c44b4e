#include "agent/configure/effect.h"

#include <stdlib.h>
#include <string.h>

#include "agent/server/server.h"
#include "agent/worker/local.h"
#include "base/clock.h"
#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/pg_blocking.h"
#include "cluster/declaration.h"
#include "cluster/nocancel.h"

enum { PRIMARY_MS = 2000 };

void effect_add_names(json_t *names, const json_t *from, const json_t *to)
{
    json_t *differences = declaration_differences(from, to);
    for (size_t i = 0; i < json_array_size(differences); i++) {
        const char *name = json_text_at(json_array_get(differences, i), "name");
        if (*name != '\0') {
            (void)json_object_set_new(names, name, json_true());
        }
    }
    json_decref(differences);
}

char *effect_format_value(const char *value, const char *unit, char ret_text[PHRASE_SIZE])
{
    static const struct {
        const char *name;
        long long factor; /* To the next one; 0: there is none. */
    } units[] = {{"B", 1024},  {"kB", 1024}, {"MB", 1024}, {"GB", 1024}, {"TB", 0},
                 {"ms", 1000}, {"s", 60},    {"min", 60},  {"h", 24},    {"d", 0}};
    char *end, *base;
    long long number = strtoll(value, &end, 10), size = strtoll(unit, &base, 10); /* "8kB" */
    size_t i = 0;
    while (i < sizeof units / sizeof units[0] && strcmp(units[i].name, base) != 0) {
        i++;
    }
    if (i == sizeof units / sizeof units[0] || *end != '\0' || number <= 0 || number > INT_MAX) {
        return text_format(ret_text, PHRASE_SIZE, "%s", value);
    }
    for (number *= size > 0 ? size : 1; units[i].factor != 0 && number % units[i].factor == 0; i++) {
        number /= units[i].factor;
    }
    return text_format(ret_text, PHRASE_SIZE, "%lld%s", number, units[i].name);
}

enum column { NAME, SETTING, UNIT, NEEDS_RESTART, AUTOMATIC };

/* "" for a parameter that the server does not know, or while it is down. */
static const char *look_up(const PGresult *settings, const char *name, enum column column)
{
    for (int row = 0; row < PQntuples(settings); row++) {
        if (strcmp(PQgetvalue(settings, row, NAME), name) == 0) {
            return PQgetvalue(settings, row, (int)column);
        }
    }
    return "";
}

/* The agent adds its own library to whatever session_preload_libraries becomes. */
static const char *skip_own_library(const char *value)
{
    const char *own = value != NULL ? strstr(value, "/" NOCANCEL_LIBRARY "\"") : NULL;
    return own == NULL ? value : strchr(own, '"') + strspn(strchr(own, '"'), "\", ");
}

static json_t *show(const char *value, const char *unit)
{
    char text[PHRASE_SIZE];
    if (value == NULL) {
        return json_null();
    }
    return *value == '\0'
               ? json_string("")
               : json_printable(declaration_is_secret("", value) ? "(hidden)"
                                                                 : effect_format_value(value, unit, text));
}

void effect_drop_unchanged(struct job *job, json_t *names, const json_t *parameters)
{
    /* A value that waits for a restart is not `applied`. */
    static const char sql[] =
        "SELECT lower(f.name), f.setting, CASE WHEN s.vartype = 'bool' AND f.setting ~* '^(true|false)$'"
        " THEN CASE WHEN f.setting ~* 'true' THEN 'on' ELSE 'off' END ELSE f.setting END"
        " FROM pg_file_settings f LEFT JOIN pg_settings s ON lower(s.name) = lower(f.name)"
        " WHERE f.applied AND s.pending_restart IS NOT TRUE AND NOT EXISTS (SELECT FROM pg_file_settings l"
        "  WHERE lower(l.name) = lower(f.name) AND l.seqno > f.seqno)";
    PGresult *files = local_is_running(job) && json_object_size(names) > 0 ? local_ask(job, sql) : NULL;
    for (int row = 0; row < PQntuples(files); row++) {
        const char *name = PQgetvalue(files, row, 0);
        const char *wanted = json_string_value(json_object_get(parameters, name));
        if (wanted != NULL && (strcmp(wanted, PQgetvalue(files, row, 1)) == 0 ||
                               strcmp(wanted, PQgetvalue(files, row, 2)) == 0)) {
            (void)json_object_del(names, name);
        }
    }
    PQclear(files);
}

json_t *effect_list_changes(struct job *job, json_t *names, const char *const *options)
{
    /* The last column has the value that stands for one that the server works out, such as wal_buffers = -1. */
    static const char sql[] =
        "SELECT lower(name), setting, unit, context = 'postmaster',"
        " CASE WHEN source IN ('default', 'override') THEN boot_val END FROM pg_settings";
    PGresult *settings = local_is_running(job) && json_object_size(names) > 0 ? local_ask(job, sql) : NULL;
    json_t *changes = json_array();
    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at)) {
        struct program old, new;
        const char *name = json_object_iter_key(at), *unit = look_up(settings, name, UNIT);
        bool needs_restart = strcmp(look_up(settings, name, NEEDS_RESTART), "t") == 0;
        const char *to = skip_own_library(server_show_with(job, name, options, &new));
        const char *from = needs_restart     ? look_up(settings, name, SETTING)
                           : options != NULL ? skip_own_library(server_show(job, name, &old))
                                             : to;
        bool is_same = from == NULL || to == NULL
                           ? from == to
                           : strcmp(from, to) == 0 || (needs_restart && *to != '\0' &&
                                                       strcmp(look_up(settings, name, AUTOMATIC), to) == 0);
        if (!is_same) {
            (void)json_array_append_new(changes, json_pack("{s:s, s:o, s:o, s:b}", "name", name, "from",
                                                           show(from, unit), "to", show(to, unit), "restart",
                                                           needs_restart));
        }
    }
    PQclear(settings);
    return changes;
}

json_t *effect_list_pending(const json_t *changes)
{
    json_t *names = NULL;
    JSON_EACH (change, changes) {
        if (json_is_true(json_object_get(change, "restart"))) {
            names = names != NULL ? names : json_array();
            (void)json_array_append(names, json_object_get(change, "name"));
        }
    }
    return names;
}

/* --- Limits */

/* 0 if it does not answer. */
static long ask_primary(PGconn *connection, const char *name, uint64_t deadline_ms)
{
    struct error err;
    PGresult *result = pg_until(&deadline_ms)
                           ? pg_blocking_run(connection, TEXT("SHOW %s", name), pg_until, &deadline_ms, &err)
                           : NULL;
    long value = PQntuples(result) == 1 ? strtol(PQgetvalue(result, 0, 0), NULL, 10) : 0;
    PQclear(result);
    return value;
}

static const char *const limits[][2] = {{"max_connections", "max_connections setting:"},
                                        {"max_worker_processes", "max_worker_processes setting:"},
                                        {"max_wal_senders", "max_wal_senders setting:"},
                                        {"max_prepared_transactions", "max_prepared_xacts setting:"},
                                        {"max_locks_per_transaction", "max_locks_per_xact setting:"}};

bool effect_limits_admit(struct job *job, const char *directory)
{
    struct program control = {.arguments = ARGUMENTS(TEXT("%s/pg_controldata", job->bin), directory)},
                   program;
    bool admits = program_run(job, &control) == 0;
    for (size_t i = 0; admits && i < sizeof limits / sizeof limits[0]; i++) {
        const char *value = server_show(job, limits[i][0], &program);
        admits = value != NULL && strtoull(value, NULL, 10) >= number_after(control.output, limits[i][1]);
    }
    return admits;
}

/* pg_control has what the standby has replayed. The primary may have been restarted with more since. */
json_t *effect_find_low_limits(struct job *job, const char *const *options)
{
    json_t *low = json_object();
    struct program control = {.arguments = ARGUMENTS(TEXT("%s/pg_controldata", job->bin), job->data)},
                   program;
    if (!path_exists(TEXT("%s/standby.signal", job->data)) || program_run(job, &control) != 0) {
        return low;
    }
    const char *conninfo = server_show_with(job, "primary_conninfo", options, &program);
    PGconn *primary =
        conninfo == NULL || *conninfo == '\0'
            ? NULL
            : PQconnectdbParams(
                  (const char *[]){"dbname", "replication", "application_name", "connect_timeout", NULL},
                  (const char *[]){conninfo, "true", "pgregent_settings", "2", NULL}, 1);
    uint64_t deadline_ms = PQstatus(primary) == CONNECTION_OK ? clock_now_ms() + PRIMARY_MS : 0;
    long least[sizeof limits / sizeof limits[0]];
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        long replayed = (long)number_after(control.output, limits[i][1]);
        long running = ask_primary(primary, limits[i][0], deadline_ms);
        least[i] = running > replayed ? running : replayed;
    }
    PQfinish(primary);
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        const char *value = server_show_with(job, limits[i][0], options, &program);
        if (value != NULL && strtol(value, NULL, 10) < least[i]) {
            (void)json_object_set_new(low, limits[i][0], json_sprintf("%ld", least[i]));
        }
    }
    return low;
}
