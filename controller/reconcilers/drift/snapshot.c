#include "controller/reconcilers/drift/snapshot.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/declaration.h"
#include "controller/reconcilers/drift/value.h"

static void put(json_t *object, const char *key, const char *text)
{
    (void)json_object_set_new(object, key, json_string_nocheck(text)); /* A file need not be in UTF-8. */
}

void snapshot_add_parameter(struct snapshot *snapshot, const struct parameter_row *row)
{
    const bool is_on_command_line = strcmp(row->source, "command line") == 0;
    const char *configured = is_on_command_line   ? row->setting
                             : *row->file != '\0' ? row->file_value
                                                  : row->boot_value;
    /* With any other source, this session's value is not the server's: it is the role's, the database's or the client's,
     * or is derived from the hardware. The tcp_ parameters show what the socket has. */
    const char *running = configured;
    if (strcmp(row->source, "default") == 0) {
        running = row->boot_value;
    } else if (strcmp(row->source, "configuration file") == 0 && !starts_with(row->name, "tcp_")) {
        running = row->setting;
    }
    const char *slash = strrchr(row->file, '/');
    json_t *entry = json_object();
    put(entry, "type", row->type);
    put(entry, "unit", row->unit);
    put(entry, "context", row->context);
    put(entry, "default", row->boot_value);
    put(entry, "running", running);
    put(entry, "configured", configured);
    put(entry, "origin", is_on_command_line ? row->source : slash != NULL ? slash + 1 : row->file);
    snapshot->parameters = snapshot->parameters != NULL ? snapshot->parameters : json_object();
    (void)json_object_set_new(snapshot->parameters, row->name, entry);
}

void snapshot_clear(struct snapshot *snapshot)
{
    json_decref(snapshot->parameters);
    snapshot->parameters = NULL;
    for (enum rule_file file = 0; file < FILE_NR; file++) {
        rules_release(&snapshot->rules[file]);
    }
}

static const char *get(const json_t *entry, const char *key)
{
    const char *text = json_string_value(json_object_get(entry, key));
    return text != NULL ? text : "";
}

/* An extension's text, a command or a connection string can hold a secret in any form. */
static bool may_be_secret(const char *name, const struct parameter *it)
{
    if (*it->type != '\0' && strcmp(it->type, "string") != 0) {
        return false;
    }
    return *it->type == '\0' || strchr(name, '.') != NULL || ends_with(name, "_command") ||
           ends_with(name, "_conninfo") || declaration_is_secret(name, it->running) ||
           declaration_is_secret(name, it->configured);
}

struct parameter parameter_read(const struct snapshot *snapshot, const struct snapshot *other,
                                const char *name)
{
    const json_t *entry = json_object_get(snapshot->parameters, name);
    /* Without a type, the parameter is of a library that the server has not loaded. */
    const json_t *typed = *get(entry, "type") != '\0' ? entry : json_object_get(other->parameters, name);
    struct parameter it = {.type = get(typed, "type"),
                           .unit = get(typed, "unit"),
                           .origin = get(entry, "origin"),
                           .needs_restart = strcmp(get(typed, "context"), "postmaster") == 0};
    if (entry != NULL || *it.type != '\0') {
        const char *standard = get(typed, "default");
        it.running = value_normalize(it.type, it.unit, entry != NULL ? get(entry, "running") : standard);
        it.configured =
            value_normalize(it.type, it.unit, entry != NULL ? get(entry, "configured") : standard);
        it.is_secret = may_be_secret(name, &it);
    }
    return it;
}

void parameter_release(struct parameter *parameter)
{
    free(parameter->running);
    free(parameter->configured);
}

/* PostgreSQL shows "iso,mdy" as "ISO, MDY". */
static bool is_respelled(const char *a, const char *b)
{
    for (;; a++, b++) {
        a += strspn(a, " ");
        b += strspn(b, " ");
        if (*a == '\0' || tolower((unsigned char)*a) != tolower((unsigned char)*b)) {
            return *a == *b;
        }
    }
}

bool values_are_equal(const char *name, const char *a, const char *b)
{
    if (a == NULL || b == NULL) {
        return a == b;
    }
    return strcmp(name, "datestyle") == 0 || ends_with(name, "timezone") ? is_respelled(a, b)
                                                                         : strcmp(a, b) == 0;
}
