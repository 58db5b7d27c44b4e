#include "setup/files/pooler_ini.h"

#include <string.h>

#include "setup/host/text.h"

#define REPLACED   ";pgregent: "
#define PLAIN_NAME "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"

enum { POOL_NAME_MAX = 63 };

/* Follows the headings in @section. Returns the key of a line that has one, else NULL. */
static const char *read_line(const char *raw, const char **section, const char **ret_value)
{
    const char *line = text_trim(raw), *equals = strchr(line, '=');
    if (*line == '[') {
        *section = text_printf("%.*s", (int)strcspn(line + 1, "]"), line + 1);
    }
    if (equals == NULL || strchr("[;#%", *line) != NULL) {
        return NULL;
    }
    *ret_value = text_trim(equals + 1);
    return text_trim(text_printf("%.*s", (int)(equals - line), line));
}

json_t *ini_section(const char *text, const char *section)
{
    json_t *keys = keep_json(json_object());
    const char *current = "databases", *value;
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        const char *key = read_line(*line, &current, &value);
        if (key != NULL && strcmp(current, section) == 0) {
            put_text(keys, key, value);
        }
    }
    return keys;
}

const char *ini_setting(const char *text, const char *key, const char *fallback)
{
    const char *value = json_string_value(json_object_get(ini_section(text, "pgbouncer"), key));
    return value != NULL ? value : fallback;
}

bool ini_has_include(const char *text)
{
    char **line = text_split(text, '\n');
    while (*line != NULL && !starts_with(text_trim(*line), "%include")) {
        line++;
    }
    return *line != NULL;
}

const char *pools_format(json_t *entries)
{
    struct text text;
    const char *key;
    json_t *value;
    text_begin(&text);
    json_object_foreach(entries, key, value)
    {
        text_add(&text, "%s = %s\n", key, json_string_value(value));
    }
    return text_end(&text);
}

static const char *routes_block(const char *routes_file)
{
    return block_format("pools", text_printf("[databases]\n%%include %s\n", routes_file));
}

/* PgBouncer stops reading at the first error, and keeps the entries that it has read by then. So the routes come before
 * the settings, where a mistake would keep it from following a failover. */
static const char *include_routes(const char *text, const char *routes_file)
{
    struct text edited;
    const char *section = "databases", *value, *block = routes_block(routes_file);
    text_begin(&edited);
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        (void)read_line(*line, &section, &value);
        if (strcmp(section, "pgbouncer") == 0) {
            text_add(&edited, "%s", block);
            block = "";
        }
        text_add(&edited, "%s\n", *line);
    }
    text_add(&edited, "%s", block);
    return text_end(&edited);
}

const char *ini_advance_routes(const char *text, const char *routes_file)
{
    const char *block = routes_block(routes_file), *found = strstr(text, block);
    return found != NULL && strcmp(found, block) == 0
               ? include_routes(text_printf("%.*s", (int)(found - text), text), routes_file)
               : text;
}

/* A second [pgbouncer] heading would reset every setting to its default, so ours go under the first. */
const char *ini_edit(const char *text, json_t *settings, json_t *moved, const char *routes_file)
{
    struct text edited;
    const char *section = "databases", *value;
    bool has_settings = false;
    text_begin(&edited);
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        const char *key = read_line(*line, &section, &value);
        bool is_main = strcmp(section, "pgbouncer") == 0;
        json_t *replaced = is_main ? settings : strcmp(section, "databases") == 0 ? moved : NULL;
        text_add(&edited, "%s%s\n", key != NULL && json_object_get(replaced, key) != NULL ? REPLACED : "",
                 *line);
        if (is_main && !has_settings) {
            text_add(&edited, "%s", block_format("settings", pools_format(settings)));
            has_settings = true;
        }
    }
    const char *result = text_end(&edited);
    return has_settings ? include_routes(result, routes_file) : NULL;
}

const char *ini_set(const char *text, const char *key, const char *value)
{
    struct text edited;
    const char *section = "databases", *old, *setting = text_printf("%s = %s\n", key, value);
    bool lacks_block = strstr(text, "# BEGIN pgregent settings") == NULL, is_ours = false;
    text_begin(&edited);
    for (char **line = text_split(text, '\n'); *line != NULL; line++) {
        const char *found = read_line(*line, &section, &old);
        bool is_main = strcmp(section, "pgbouncer") == 0;
        bool is_replaced = is_main && found != NULL && strcmp(found, key) == 0;
        (void)block_follow(*line, "settings", &is_ours);
        if (!is_replaced || !is_ours) {
            text_add(&edited, "%s%s\n", is_replaced ? REPLACED : "", *line);
        }
        if (is_main && (lacks_block || is_ours)) {
            text_add(&edited, "%s", lacks_block ? block_format("settings", setting) : setting);
            setting = "";
            lacks_block = false;
        }
    }
    return text_end(&edited);
}

const char *ini_restore(const char *text)
{
    struct text restored;
    text_begin(&restored);
    for (char **line = text_split(block_remove(block_remove(text, "settings"), "pools"), '\n'); *line != NULL;
         line++) {
        text_add(&restored, "%s\n", *line + (starts_with(*line, REPLACED) ? strlen(REPLACED) : 0));
    }
    return text_end(&restored);
}

/* Reads `name = value` or `name = 'it''s'` at @rest, and moves on. @ret_value keeps its quotes. */
static bool next_option(const char **rest, const char **ret_name, const char **ret_value)
{
    const char *name = *rest + strspn(*rest, " \t"), *value = strchr(name, '=');
    if (value == NULL) {
        return false;
    }
    *ret_name = text_printf("%.*s", (int)strcspn(name, " \t="), name);
    value += 1 + strspn(value + 1, " \t");
    const char *end = value;
    while (*end == '\'') {
        end += 1 + strcspn(end + 1, "'");
        end += *end == '\'';
    }
    end += end == value ? strcspn(value, " \t") : 0;
    *ret_value = text_printf("%.*s", (int)(end - value), value);
    *rest = end;
    return true;
}

const char *entry_option(const char *entry, const char *name)
{
    const char *key, *value, *found = NULL;
    while (next_option(&entry, &key, &value)) {
        if (strcmp(key, name) == 0) {
            found = *value == '\'' ? text_printf("%.*s", (int)strcspn(value + 1, "'"), value + 1) : value;
        }
    }
    return found;
}

const char *entry_reroute(const char *entry, const char *host, int port)
{
    struct text text;
    const char *key, *value;
    text_begin(&text);
    text_add(&text, "host=%s port=%d", host, port);
    while (next_option(&entry, &key, &value)) {
        if (strcmp(key, "host") != 0 && strcmp(key, "port") != 0) {
            text_add(&text, " %s=%s", key, value);
        }
    }
    return text_end(&text);
}

static bool is_free(const char *name, json_t *all, json_t *reserved)
{
    return name[strspn(name, PLAIN_NAME)] == '\0' && strlen(name) <= POOL_NAME_MAX &&
           strcmp(name, "pgbouncer") != 0 && json_object_get(all, name) == NULL &&
           json_object_get(reserved, name) == NULL;
}

bool entry_is_read_pool(const char *name, const char *entry)
{
    const char *database = entry_option(entry, "dbname");
    size_t length = strlen(name), suffix = strlen(READ_SUFFIX);
    return length > suffix && strcmp(name + length - suffix, READ_SUFFIX) == 0 && database != NULL &&
           strcmp(database, name) != 0;
}

json_t *pools_missing(json_t *entries, const char *const *databases, json_t *reserved)
{
    json_t *missing = keep_json(json_object()), *all = keep_json(json_copy(entries)), *value;
    const char *wildcard = json_string_value(json_object_get(entries, "*")), *name;
    for (; wildcard != NULL && *databases != NULL; databases++) {
        if (is_free(*databases, all, reserved)) {
            put_text(missing, *databases, wildcard);
            put_text(all, *databases, wildcard);
        }
    }
    json_object_foreach(all, name, value)
    {
        const char *entry = json_string_value(value), *reader = text_printf("%s" READ_SUFFIX, name);
        if (!entry_is_read_pool(name, entry) && is_free(reader, all, reserved)) {
            put_text(missing, reader,
                     entry_option(entry, "dbname") != NULL ? entry
                                                           : text_printf("%s dbname=%s", entry, name));
        }
    }
    return missing;
}
