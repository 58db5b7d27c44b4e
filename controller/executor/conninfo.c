#include <inttypes.h>
#include <libpq-fe.h>
#include <stdio.h>
#include <string.h>

#include "controller/executor/action.h"

/* How standbys log in to their primary. An adoption writes this over what an operator had there. */

/* To the end of @text, as much as fits. */
static void add(char *text, size_t size, const char *more)
{
    size_t used = strlen(text);
    (void)snprintf(text + used, size - used, "%s", more);
}

/* keyword='value', with libpq's escapes. */
static void add_option(char *text, size_t size, const char *keyword, const char *value)
{
    if (value[0] == '\0') {
        return;
    }
    add(text, size, text[0] != '\0' ? " " : "");
    add(text, size, keyword);
    add(text, size, "='");
    for (; *value != '\0'; value++) {
        const char escaped[] = {'\\', *value, '\0'};
        add(text, size, *value == '\'' || *value == '\\' ? escaped : escaped + 1);
    }
    add(text, size, "'");
}

char *conninfo_format(const struct record *record, uint32_t upstream, const char *name, char *ret_text,
                      size_t size)
{
    const struct settings *settings = &record->settings;
    const struct node_spec *node = &record->nodes[upstream].spec;
    char port[16];
    (void)snprintf(port, sizeof port, "%" PRIu32, node->port);
    ret_text[0] = '\0';
    add_option(ret_text, size, "host", node->host);
    add_option(ret_text, size, "port", port);
    add_option(ret_text, size, "user", settings->replication_user);
    add_option(ret_text, size, "passfile", settings->replication_passfile);
    add_option(ret_text, size, "sslmode", settings->replication_sslmode);
    add_option(ret_text, size, "application_name", name);
    return ret_text;
}

#define BLANKS " \t\n\r\f\v"

/* The end of the option that begins at @at; @ret_length: of its keyword. As conninfo_parse() in fe-connect.c reads it. */
static const char *end_option(const char *at, size_t *ret_length)
{
    *ret_length = strcspn(at, "=" BLANKS);
    at += *ret_length;
    at += strspn(at, BLANKS);
    at += *at == '=';
    at += strspn(at, BLANKS);
    bool is_quoted = *at == '\'';
    at += is_quoted;
    while (*at != '\0' && (is_quoted ? *at != '\'' : strchr(BLANKS, *at) == NULL)) {
        at += *at == '\\' && at[1] != '\0' ? 2 : 1;
    }
    return at + (is_quoted && *at == '\'');
}

static bool is_known(const PQconninfoOption *options, const char *keyword, size_t length)
{
    for (; options != NULL && options->keyword != NULL; options++) {
        if (strlen(options->keyword) == length && strncmp(options->keyword, keyword, length) == 0) {
            return true;
        }
    }
    return false;
}

/* pg_basebackup writes down every option that it knows. A newer one knows some that our libpq would refuse, and all the
 * others with them. */
static PQconninfoOption *parse(const char *conninfo)
{
    PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
    if (options != NULL) {
        return options;
    }
    PQconninfoOption *all = PQconninfoParse("", NULL);
    char known[CONNINFO_SIZE] = "";
    size_t used = 0, length;
    for (const char *at = conninfo + strspn(conninfo, BLANKS), *end; *at != '\0';
         at = end + strspn(end, BLANKS)) {
        end = end_option(at, &length);
        if (is_known(all, at, length) && used + (size_t)(end - at) + 2 < sizeof known) {
            used += (size_t)snprintf(known + used, sizeof known - used, "%.*s ", (int)(end - at), at);
        }
    }
    PQconninfoFree(all);
    return PQconninfoParse(known, NULL);
}

char *conninfo_show(const char *conninfo, char *ret_text, size_t size)
{
    PQconninfoOption *options = parse(conninfo);
    ret_text[0] = '\0';
    for (const PQconninfoOption *it = options; it != NULL && it->keyword != NULL; it++) {
        if (it->val != NULL) {
            add_option(ret_text, size, it->keyword, strchr(it->dispchar, '*') != NULL ? "***" : it->val);
        }
    }
    PQconninfoFree(options);
    return ret_text;
}

char *conninfo_lost(const char *old, const char *new, char *ret_text, size_t size)
{
    PQconninfoOption *before = parse(old), *after = parse(new);
    ret_text[0] = '\0';
    /* Both have all that libpq knows, in its order. */
    for (unsigned i = 0; before != NULL && after != NULL && before[i].keyword != NULL; i++) {
        const char *value = before[i].val, *usual = before[i].compiled;
        bool says_something = value != NULL && (usual == NULL || strcmp(value, usual) != 0);
        if (says_something && after[i].val == NULL && strcmp(before[i].keyword, "hostaddr") != 0) {
            add(ret_text, size, ret_text[0] != '\0' ? ", " : "");
            add(ret_text, size, before[i].keyword);
        }
    }
    PQconninfoFree(before);
    PQconninfoFree(after);
    return ret_text;
}
