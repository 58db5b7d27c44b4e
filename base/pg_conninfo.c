#include "base/pg_conninfo.h"

#include <ctype.h>
#include <libpq-fe.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define BLANKS " \t\n\r\f\v"

const char *pg_conninfo_keyword(const struct pg_conninfo *conninfo, unsigned index)
{
    return conninfo->text + conninfo->options[index].keyword;
}

const char *pg_conninfo_value(const struct pg_conninfo *conninfo, unsigned index)
{
    return conninfo->text + conninfo->options[index].value;
}

/* conninfo->n if it is absent. */
static unsigned find(const struct pg_conninfo *conninfo, const char *keyword)
{
    unsigned i = 0;
    while (i < conninfo->n && strcmp(pg_conninfo_keyword(conninfo, i), keyword) != 0) {
        i++;
    }
    return i;
}

const char *pg_conninfo_get(const struct pg_conninfo *conninfo, const char *keyword)
{
    unsigned i = find(conninfo, keyword);
    return i < conninfo->n ? pg_conninfo_value(conninfo, i) : NULL;
}

static size_t store(struct pg_conninfo *conninfo, const char *text)
{
    size_t offset = conninfo->used, size = strlen(text) + 1;
    (void)memcpy(conninfo->text + offset, text, size);
    conninfo->used += size;
    return offset;
}

bool pg_conninfo_set(struct pg_conninfo *conninfo, const char *keyword, const char *value)
{
    unsigned i = find(conninfo, keyword);
    if (i == PG_CONNINFO_OPTIONS_MAX ||
        strlen(keyword) + strlen(value) + 2 > sizeof conninfo->text - conninfo->used) {
        return false;
    }
    if (i == conninfo->n) {
        conninfo->options[conninfo->n++].keyword = store(conninfo, keyword);
    }
    conninfo->options[i].value = store(conninfo, value);
    return true;
}

void pg_conninfo_remove(struct pg_conninfo *conninfo, const char *keyword)
{
    unsigned i = find(conninfo, keyword);
    if (i < conninfo->n) {
        conninfo->n--;
        (void)memmove(conninfo->options + i, conninfo->options + i + 1,
                      (conninfo->n - i) * sizeof conninfo->options[0]);
    }
}

/* libpq's defaults, which pg_basebackup -R spells out. */
static const char *const defaults[][2] = {
    {"channel_binding", "prefer"},
    {"gssdelegation", "0"},
    {"gssencmode", "prefer"},
    {"krbsrvname", "postgres"},
    {"load_balance_hosts", "disable"},
    {"ssl_min_protocol_version", "TLSv1.2"},
    {"sslcertmode", "allow"},
    {"sslcompression", "0"},
    {"sslmode", "prefer"},
    {"sslnegotiation", "postgres"},
    {"sslsni", "1"},
    {"target_session_attrs", "any"},
    {NULL, NULL},
};

const char *pg_conninfo_default(const char *keyword)
{
    unsigned i = 0;
    while (defaults[i][0] != NULL && strcmp(defaults[i][0], keyword) != 0) {
        i++;
    }
    return defaults[i][1];
}

void pg_conninfo_drop_defaults(struct pg_conninfo *conninfo)
{
    for (unsigned i = 0; defaults[i][0] != NULL && pg_conninfo_get(conninfo, "service") == NULL; i++) {
        const char *value = pg_conninfo_get(conninfo, defaults[i][0]);
        if (value != NULL && strcmp(value, defaults[i][1]) == 0) {
            pg_conninfo_remove(conninfo, defaults[i][0]);
        }
    }
}

bool pg_conninfo_is_secret(const char *keyword)
{
    /* password, sslpassword, oauth_client_secret, scram_client_key, scram_server_key */
    return strstr(keyword, "password") != NULL || strstr(keyword, "secret") != NULL ||
           strstr(keyword, "_key") != NULL;
}

static bool add_parsed(struct pg_conninfo *conninfo, const char *keyword, const char *value)
{
    size_t length = strspn(keyword, "abcdefghijklmnopqrstuvwxyz0123456789_");
    return length > 0 && keyword[length] == '\0' && pg_conninfo_set(conninfo, keyword, value);
}

/* Removes quotes and escapes in place, and returns what follows the value; NULL if a quote is left open. */
static char *unquote(char *value)
{
    bool is_quoted = *value == '\'';
    char *from = value + is_quoted, *to = value;
    while (*from != '\0' && (is_quoted ? *from != '\'' : strchr(BLANKS, *from) == NULL)) {
        from += *from == '\\';
        if (*from != '\0') {
            *to++ = *from++;
        }
    }
    bool is_at_end = *from == '\0';
    *to = '\0';
    if (is_at_end) {
        return is_quoted ? NULL : from;
    }
    return from + 1;
}

/* Goes on after a word without a value: pg_stat_wal_receiver does not quote values that contain blanks. */
static bool parse_pairs(char *at, struct pg_conninfo *conninfo)
{
    bool is_valid = true;
    for (at += strspn(at, BLANKS); *at != '\0'; at += strspn(at, BLANKS)) {
        char *keyword = at, *end = at + strcspn(at, "=" BLANKS);
        at = end + strspn(end, BLANKS);
        if (*at != '=') {
            is_valid = false;
            continue;
        }
        *end = '\0';
        char *value = at + 1 + strspn(at + 1, BLANKS);
        at = unquote(value);
        if (at == NULL) {
            return false;
        }
        is_valid &= add_parsed(conninfo, keyword, value);
    }
    return is_valid;
}

static bool percent_decode(char *text)
{
    char *to = text;
    for (const char *from = text; *from != '\0'; to++) {
        if (*from != '%') {
            *to = *from++;
            continue;
        }
        if (!isxdigit((unsigned char)from[1]) || !isxdigit((unsigned char)from[2])) {
            return false;
        }
        const char digits[] = {from[1], from[2], '\0'};
        *to = (char)strtoul(digits, NULL, 16);
        if (*to == '\0') {
            return false;
        }
        from += 3;
    }
    *to = '\0';
    return true;
}

static bool parse_parameter(char *keyword, struct pg_conninfo *conninfo)
{
    char *value = strchr(keyword, '=');
    if (value == NULL) {
        return false;
    }
    *value++ = '\0';
    if (!percent_decode(keyword) || !percent_decode(value)) {
        return false;
    }
    if (strcmp(keyword, "ssl") == 0 && strcmp(value, "true") == 0) { /* libpq's alias for JDBC's sake. */
        return add_parsed(conninfo, "sslmode", "require");
    }
    return add_parsed(conninfo, keyword, value);
}

/* Only the parameters can be unknown to our libpq, so it reads the part before them. */
static bool parse_uri(char *uri, struct pg_conninfo *conninfo)
{
    char *authority = strstr(uri, "://") + 3;
    char *user_end = authority + strcspn(authority, "@/"); /* A password may contain a question mark. */
    char *query = strchr(*user_end == '@' ? user_end : authority, '?');
    if (query != NULL) {
        *query++ = '\0';
    }
    PQconninfoOption *options = PQconninfoParse(uri, NULL);
    bool is_valid = options != NULL;
    for (const PQconninfoOption *it = options; it != NULL && it->keyword != NULL; it++) {
        is_valid &= it->val == NULL || add_parsed(conninfo, it->keyword, it->val);
    }
    PQconninfoFree(options);
    while (query != NULL && *query != '\0') {
        is_valid &= parse_parameter(strsep(&query, "&"), conninfo);
    }
    return is_valid;
}

bool pg_conninfo_parse(const char *text, struct pg_conninfo *ret_conninfo)
{
    char copy[PG_CONNINFO_TEXT_SIZE];
    ret_conninfo->n = 0;
    ret_conninfo->used = 0;
    if ((size_t)snprintf(copy, sizeof copy, "%s", text) >= sizeof copy) {
        return false;
    }
    bool is_uri = starts_with(copy, "postgresql://") || starts_with(copy, "postgres://");
    return is_uri ? parse_uri(copy, ret_conninfo) : parse_pairs(copy, ret_conninfo);
}

struct output {
    char *text;
    size_t size;
    size_t length; /* Counts what did not fit, too. */
};

static void put(struct output *out, char c)
{
    if (out->length + 1 < out->size) {
        out->text[out->length] = c;
        out->text[out->length + 1] = '\0';
    }
    out->length++;
}

static void put_escaped(struct output *out, const char *text)
{
    for (; *text != '\0'; text++) {
        if (*text == '\'' || *text == '\\') {
            put(out, '\\');
        }
        put(out, *text);
    }
}

bool pg_conninfo_format(const struct pg_conninfo *conninfo, char *ret_text, size_t size)
{
    struct output out = {.text = ret_text, .size = size};
    ret_text[0] = '\0';
    for (unsigned i = 0; i < conninfo->n; i++) {
        if (i > 0) {
            put(&out, ' ');
        }
        put_escaped(&out, pg_conninfo_keyword(conninfo, i));
        put(&out, '=');
        put(&out, '\'');
        put_escaped(&out, pg_conninfo_value(conninfo, i));
        put(&out, '\'');
    }
    return out.length < size;
}

char *pg_conninfo_application_name(const char *text, char *ret_name, size_t size)
{
    struct pg_conninfo conninfo;
    (void)pg_conninfo_parse(text, &conninfo);
    const char *name = pg_conninfo_get(&conninfo, "application_name");
    if (name == NULL) {
        name = pg_conninfo_get(&conninfo, "fallback_application_name");
    }
    (void)snprintf(ret_name, size, "%s", name != NULL ? name : "");
    return ret_name;
}
