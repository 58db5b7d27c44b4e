#include "cluster/archive_settings.h"

#include <string.h>

#include "base/names.h"
#include "cluster/repository.h"

static const char *find_value(const json_t *scope, const char *name)
{
    return json_string_value(json_object_get(json_object_get(scope, "parameters"), name));
}

bool archive_settings_are_declared(const json_t *declaration)
{
    const char *command = find_value(declaration, "archive_command");
    return command != NULL && strstr(command, "/" PGBACKREST_CONFIG " --stanza=") != NULL;
}

void archive_settings_keep(const json_t *present, json_t *proposed)
{
    if (!archive_settings_are_declared(present)) {
        return;
    }
    if (json_object_get(proposed, "parameters") == NULL) {
        (void)json_object_set_new(proposed, "parameters", json_object());
    }
    for (const char *const *name = ARGUMENTS("archive_mode", "archive_command", "archive_timeout");
         *name != NULL; name++) {
        if (find_value(proposed, *name) == NULL && find_value(present, *name) != NULL) {
            (void)json_object_set_new(json_object_get(proposed, "parameters"), *name,
                                      json_string(find_value(present, *name)));
        }
    }
}

/* @value NULL: it is not declared, so a node has the cluster's, and the cluster that of the servers' own files. */
static bool is_harmless(const char *name, const char *value, bool is_for_node, const char *command)
{
    if (strcmp(name, "archive_library") == 0) {
        return value == NULL || *value == '\0';
    }
    if (value == NULL) {
        return is_for_node;
    }
    if (strcmp(name, "archive_command") == 0) {
        return strcmp(value, command) == 0;
    }
    return matches_any(ARGUMENTS("[Oo][Nn]", "[Aa]lways", "ALWAYS", "[Tt]rue", "[Yy]es", "1"), value);
}

static const char *find_in_scope(const json_t *present, const json_t *proposed, bool is_for_node,
                                 const char *command)
{
    static const char *const names[] = {"archive_command", "archive_mode", "archive_library"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *before = find_value(present, names[i]), *after = find_value(proposed, names[i]);
        const bool is_same = before == NULL || after == NULL ? before == after : strcmp(before, after) == 0;
        /* While a set-up is unfinished, other settings can still be changed. */
        if (!is_same && !is_harmless(names[i], after, is_for_node, command)) {
            return names[i];
        }
    }
    return NULL;
}

const char *archive_settings_find_harm(const json_t *present, const json_t *proposed, const char *command)
{
    const char *harm = find_in_scope(present, proposed, false, command), *node;
    json_t *scope;
    json_object_foreach(json_object_get(proposed, "nodes"), node, scope)
    {
        if (harm == NULL) {
            harm =
                find_in_scope(json_object_get(json_object_get(present, "nodes"), node), scope, true, command);
        }
    }
    return harm;
}
