#include "agent/pooler/routes.h"

#include <string.h>

#include "agent/files.h"

#define BLANKS " \t\r"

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

bool routes_lead_to(const char *text, const char *server)
{
    for (size_t length; *text != '\0'; text += length + (text[length] == '\n')) {
        struct route entry;
        length = strcspn(text, "\n");
        const char *port =
            read_entry(TEXT("%.*s", (int)length, text), &entry) ? strrchr(entry.server, ' ') : NULL;
        for (const char *host = entry.server; port != NULL && host < port; host += strcspn(host, ", ") + 1) {
            if (strcmp(TEXT("%.*s%s", (int)strcspn(host, ", "), host, port), server) == 0) {
                return true;
            }
        }
    }
    return false;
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
