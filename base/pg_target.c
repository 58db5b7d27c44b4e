#include "base/pg_target.h"

#include <stdio.h>
#include <string.h>

#include "base/pg_options.h"

/* `password=''`: not from the environment. Keepalives and tcp_user_timeout end a session whose peer is gone
 * in 2 to 3 s; R8 relies on it. */
#define CONNECTION_BASICS                                                                                    \
    "password='' gssencmode=disable keepalives=1 keepalives_idle=1 keepalives_interval=1 "                   \
    "keepalives_count=2 "                                                                                    \
    "tcp_user_timeout=2000"

#define SERVER_OPTIONS "-c client_min_messages=warning " PG_OWN_OPTIONS /* Warnings must come. */

enum { PARAMETERS_MAX = 64 }; /* libpq knows about 40. */

const char *pg_target_option(const PQconninfoOption *options, const char *keyword)
{
    while (options->keyword != NULL && strcmp(options->keyword, keyword) != 0) {
        options++;
    }
    return options->val;
}

static bool set_default(PQconninfoOption *options, const char *keyword, const char *value)
{
    for (PQconninfoOption *o = options; o->keyword != NULL; o++) {
        if (strcmp(o->keyword, keyword) == 0 && o->val == NULL && value != NULL && value[0] != '\0') {
            o->val = strdup(value); /* PQconninfoFree() frees it. */
            return o->val != NULL;
        }
    }
    return true;
}

int pg_target_parse(const struct pg_target *target, PQconninfoOption **ret_options)
{
    char port[12];
    (void)snprintf(port, sizeof port, "%u", target->port);
    PQconninfoOption *options = PQconninfoParse(target->dsn != NULL ? target->dsn : "", NULL);
    if (options == NULL || pg_target_option(options, "password") != NULL) {
        PQconninfoFree(options);
        return ERR_INVALID;
    }
    const struct {
        const char *keyword, *value;
    } defaults[] = {
        {"host", target->host},
        {"port", target->port > 0 ? port : NULL},
        {"user", target->user},
        {"dbname", target->dbname},
        {"passfile", target->passfile},
        {"sslmode", target->sslmode},
        {"channel_binding", target->requires_binding ? "require" : NULL},
        {"application_name", target->application_name},
        {"replication", target->replication ? "database" : NULL},
        {"options", target->dsn != NULL        ? NULL /* Poolers do not take them. */
                    : target->loads_no_library ? SERVER_OPTIONS " -c session_preload_libraries="
                                               : SERVER_OPTIONS},
    };
    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++) {
        if (!set_default(options, defaults[i].keyword, defaults[i].value)) {
            PQconninfoFree(options);
            return ERR_NOMEM;
        }
    }
    *ret_options = options;
    return 0;
}

PGconn *pg_target_dial(const PQconninfoOption *options, const char *address)
{
    /* libpq takes the first dbname apart, if told so; what comes later precedes it. */
    const char *keywords[PARAMETERS_MAX] = {"dbname", "hostaddr"};
    const char *values[PARAMETERS_MAX] = {CONNECTION_BASICS, address};
    size_t n = 2;
    for (; options->keyword != NULL && n < PARAMETERS_MAX - 1; options++) {
        if (options->val != NULL) {
            keywords[n] = options->keyword;
            values[n++] = options->val;
        }
    }
    PGconn *conn = PQconnectStartParams(keywords, values, 1);
    (void)PQsetErrorVerbosity(conn, PQERRORS_VERBOSE); /* For pg_target_refusal(). */
    return conn;
}

void pg_error_set(struct error *err, int code, const char *sqlstate, const char *text)
{
    (void)error_set(err, code, "%.*s", (int)strcspn(text, "\n"), text);
    (void)snprintf(err->sqlstate, sizeof err->sqlstate, "%.5s", sqlstate);
}

/* "FATAL:  57P03: the database system is starting up\nLOCATION: …": libpq has no other place for this
 * SQLSTATE. The word before it depends on the server's language; the two spaces do not. */
bool pg_target_refusal(const char *message, struct error *ret_err)
{
    for (const char *p = strstr(message, ":  "); p != NULL; p = strstr(p + 1, ":  ")) {
        if (strspn(p + 3, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == 5 && strncmp(p + 8, ": ", 2) == 0) {
            pg_error_set(ret_err, ERR_REJECTED, p + 3, p + 10);
            return true;
        }
    }
    return false;
}

bool pg_literal_format(const char *text, char *ret_text, size_t size)
{
    size_t used = 0;
    if (strlen(text) * 2 + sizeof "E''" > size) { /* Enough for the worst. */
        return false;
    }
    if (strchr(text, '\\') != NULL) {
        ret_text[used++] = 'E';
    }
    ret_text[used++] = '\'';
    for (; *text != '\0'; text++) {
        if (*text == '\'' || *text == '\\') {
            ret_text[used++] = *text;
        }
        ret_text[used++] = *text;
    }
    ret_text[used++] = '\'';
    ret_text[used] = '\0';
    return true;
}
