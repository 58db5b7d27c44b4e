#include "agent/pooler/routes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "cluster/pool_lists.h"

#define BLANKS " \t\r"
#define PLAIN  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"

enum { PAUSABLE_LENGTH_MAX = 61 }; /* An argument of the console has 63 bytes, with its quotes. */

/* Copies a word that ends at one of @stops, or that stands in single quotes. Returns what follows it. */
static const char *read_word(const char *at, const char *stops, char *ret_word, size_t size)
{
    at += strspn(at, BLANKS);
    bool is_quoted = *at == '\'';
    size_t length = is_quoted ? strcspn(at + 1, "'") : strcspn(at, stops);
    (void)text_format(ret_word, size, "%.*s", (int)length, at + is_quoted);
    at += is_quoted + length;
    while (is_quoted && *at == '\'') { /* Two quotes stand for one, and the word goes on. */
        at += at[1] == '\'' ? 2 + strcspn(at + 2, "'") : 1;
    }
    return at + strspn(at, BLANKS);
}

static bool read_entry(const char *line, struct route *ret_route)
{
    char key[32], value[HOST_SIZE], host[HOST_SIZE] = "", port[8] = "5432";
    line = read_word(line, BLANKS "=", ret_route->database, sizeof ret_route->database);
    if (*line != '=' || strchr(";#%", *ret_route->database) != NULL) {
        return false;
    }
    for (line++; *(line = read_word(line, BLANKS "=", key, sizeof key)) == '=';) {
        line = read_word(line + 1, BLANKS, value, sizeof value);
        if (strcmp(key, "host") == 0) {
            (void)text_format(host, sizeof host, "%s", value);
        } else if (strcmp(key, "port") == 0) {
            (void)text_format(port, sizeof port, "%s", value);
        }
    }
    (void)text_format(ret_route->server, sizeof ret_route->server, "%s %s", host, port);
    return *host != '\0';
}

bool routes_find(const char *text, const char *wanted, struct route *ret_route)
{
    bool is_in_databases = true;
    *ret_route = (struct route){0};
    for (size_t length; *text != '\0'; text += length + (text[length] == '\n')) {
        struct route entry;
        text += strspn(text, BLANKS);
        length = strcspn(text, "\n");
        is_in_databases = *text == '[' ? starts_with(text, "[databases]") : is_in_databases;
        if (!is_in_databases || !read_entry(TEXT("%.*s", (int)length, text), &entry)) {
            continue;
        }
        bool is_write_pool = !ends_with(entry.database, "_ro") && !starts_with(entry.database, "pgregent_");
        if (*wanted != '\0' ? strcmp(entry.database, wanted) == 0 : is_write_pool) {
            *ret_route = entry;
            if (strcmp(entry.database, "*") != 0) {
                break;
            }
        }
    }
    return *ret_route->database != '\0';
}

bool route_includes(const char *route, const char *server)
{
    const char *port = strrchr(route, ' ');
    for (const char *host = route; port != NULL && host < port; host += strcspn(host, ", ") + 1) {
        if (strcmp(TEXT("%.*s%s", (int)strcspn(host, ", "), host, port), server) == 0) {
            return true;
        }
    }
    return false;
}

bool routes_lead_to(const char *text, const char *server)
{
    for (size_t length; *text != '\0'; text += length + (text[length] == '\n')) {
        struct route entry;
        length = strcspn(text, "\n");
        if (read_entry(TEXT("%.*s", (int)length, text), &entry) && route_includes(entry.server, server)) {
            return true;
        }
    }
    return false;
}

/* --- Rerouting */

static bool has_word(const char *list, const char *word)
{
    return strstr(TEXT(" %s ", list), PHRASE(" %s ", word)) != NULL;
}

/* From "pg2=10.0.1.2:5432 pg3=[fd00::3]:5432", those at @site if that is not NULL. PgBouncer has one port for a list of
 * hosts, so standbys on another port are left out. */
static bool find_read_route(const json_t *variables, const char *site, struct route_plan *plan)
{
    char *rest = TEXT("%s", json_text_at(variables, "PGREGENT_REPLICAS")), *route = plan->read_route;
    const char *first_port = NULL;
    size_t used = 0;
    for (char *name; (name = strsep(&rest, " ")) != NULL;) {
        char *host = strchr(name, '='), *port = strrchr(name, ':');
        if (host == NULL || port == NULL || port < host) {
            continue;
        }
        *host++ = *port++ = '\0';
        host += *host == '[';
        if ((site == NULL ||
             has_word(json_text_at(variables, "PGREGENT_REPLICA_SITES"), PHRASE("%s=%s", name, site))) &&
            (first_port == NULL || strcmp(port, first_port) == 0)) {
            used += strlen(text_format(route + used, sizeof plan->read_route - used, "%s%.*s",
                                       first_port != NULL ? "," : "", (int)strcspn(host, "]"), host));
            first_port = port;
        }
    }
    if (first_port != NULL) {
        (void)text_format(route + used, sizeof plan->read_route - used, " %s", first_port);
    }
    return first_port != NULL;
}

static bool is_route(const char *route)
{
    const size_t host = strspn(route, PLAIN ",:%");
    return host > 0 && route[host] == ' ' && route[host + 1] != '\0' &&
           route[host + 1 + strspn(route + host + 1, "0123456789")] == '\0';
}

/* "NAME = host=HOST port=PORT", and options without quotes. */
static bool reroute_entry(const char *line, const json_t *variables, struct route_plan *plan, FILE *out)
{
    const size_t length = strspn(line, PLAIN);
    const char *name = PHRASE("%.*s", (int)length, line), *at = line + length;
    if (length == 0 || length > PAUSABLE_LENGTH_MAX || starts_with(name, "pgregent_reload_test") ||
        !starts_with(at, " = host=") || strpbrk(at, "'\t\r") != NULL) {
        return false;
    }
    at += strlen(" = host=");
    at += strcspn(at, " ");
    if (!starts_with(at, " port=")) {
        return false;
    }
    const char *options = at + 1 + strcspn(at + 1, " "), *dbname = strstr(options, " dbname=");
    const char *suffix = json_text_at(variables, "PGBOUNCER_READONLY_SUFFIX");
    if (strstr(options, " host=") != NULL || strstr(options, " port=") != NULL ||
        strstr(options, " =") != NULL || strstr(options, "= ") != NULL) {
        return false;
    }
    const bool is_reader = has_word(json_text_at(variables, "PGBOUNCER_READONLY"), name) ||
                           (*suffix != '\0' && ends_with(name, suffix) && dbname != NULL &&
                            !has_word(options, PHRASE("dbname=%s", name)));
    const char *route = is_reader ? plan->read_route : plan->write_route, *port = strchr(route, ' ');
    (void)json_object_set_new(is_reader ? plan->readers : plan->writers, name, json_true());
    (void)fprintf(out, "%s = host=%.*s port=%s%s\n", name, (int)(port - route), route, port + 1, options);
    return true;
}

bool route_plan_make(const char *text, const json_t *variables, struct route_plan *ret_plan)
{
    size_t size;
    *ret_plan = (struct route_plan){.writers = json_object(), .readers = json_object()};
    (void)text_format(ret_plan->write_route, sizeof ret_plan->write_route, "%s %s",
                      json_text_at(variables, "PGREGENT_PRIMARY_HOST"),
                      json_text_at(variables, "PGREGENT_PRIMARY_PORT"));
    if (!find_read_route(variables, json_text_at(variables, "PGBOUNCER_SITE"), ret_plan) &&
        !find_read_route(variables, NULL, ret_plan)) {
        (void)memcpy(ret_plan->read_route, ret_plan->write_route, sizeof ret_plan->write_route);
    }
    FILE *out = open_memstream(&ret_plan->text, &size);
    if (out == NULL) {
        return false;
    }
    bool is_plain = is_route(ret_plan->write_route) && is_route(ret_plan->read_route) &&
                    *json_text_at(variables, "PGBOUNCER_DATABASES") == '\0';
    for (size_t length; is_plain && *text != '\0'; text += length + (text[length] == '\n')) {
        length = strcspn(text, "\n");
        const char *line = TEXT("%.*s", (int)length, text);
        if (strchr(";#", line[strspn(line, BLANKS)]) != NULL || strcmp(line, "[databases]") == 0 ||
            starts_with(text, NO_WILDCARD)) {
            (void)fprintf(out, "%s\n", line);
        } else {
            is_plain = reroute_entry(line, variables, ret_plan, out);
        }
        is_plain &= length < PATH_MAX;
    }
    char *listed = TEXT("%s", json_text_at(variables, "PGBOUNCER_READONLY"));
    for (const char *name; (name = strsep(&listed, " ")) != NULL;) {
        is_plain &= *name == '\0' || json_object_get(ret_plan->readers, name) != NULL;
    }
    return fclose(out) == 0 && is_plain && json_object_size(ret_plan->writers) > 0;
}

void route_plan_release(struct route_plan *plan)
{
    json_decref(plan->writers);
    json_decref(plan->readers);
    free(plan->text);
    *plan = (struct route_plan){0};
}

/* A rejected entry is logged whole. */
static int length_without_password(const char *message)
{
    size_t length = strcspn(message, "\n");
    const char *password = strstr(message, "password");
    return (int)(password != NULL && (size_t)(password - message) < length ? (size_t)(password - message)
                                                                           : length);
}

char *pooler_log_find_error(const char *log, char *ret_text, size_t size)
{
    const char *error = NULL;
    *ret_text = '\0';
    for (size_t length; *log != '\0'; log += length + (log[length] == '\n')) {
        length = strcspn(log, "\n");
        const char *level = strstr(log, "] "); /* After the process id. */
        bool is_bare = level == NULL || level >= log + length;
        level = is_bare ? log : level + 2;
        if (length > 0 && (is_bare || starts_with(level, "FATAL "))) {
            (void)text_format(ret_text, size, "%.*s%s%.*s",
                              error == NULL ? 0 : length_without_password(error), error == NULL ? "" : error,
                              error == NULL ? "" : "; ", length_without_password(level), level);
        } else if (starts_with(level, "LOG process up")) {
            *ret_text = '\0';
        }
        bool is_error = is_bare || starts_with(level, "ERROR ") || starts_with(level, "WARNING ");
        error = !is_error ? NULL : error == NULL ? level : error;
    }
    return ret_text;
}
