#include "agent/configure/snapshot.h"

#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/server/own_files.h"
#include "agent/settings.h"
#include "base/block.h"
#include "base/memory.h"
#include "cluster/way_back.h"

/* A file may be in any encoding, so each byte becomes one character. */
static json_t *encode(const char *bytes)
{
    char *text = allocate(2 * strlen(bytes) + 1), *out = text;
    for (const unsigned char *at = (const unsigned char *)bytes; *at != '\0'; at++) {
        if (*at >= 0x80) {
            *out++ = (char)(0xc0 | *at >> 6);
        }
        *out++ = (char)(*at >= 0x80 ? *at & 0xbf : *at);
    }
    json_t *json = json_string(text);
    free(text);
    return json;
}

static char *decode(const json_t *json)
{
    char *bytes = allocate(json_string_length(json) + 1), *out = bytes;
    for (const unsigned char *at = (const unsigned char *)json_string_value(json); at != NULL && *at != '\0';
         at++) {
        bool is_pair = *at >= 0x80 && at[1] != '\0';
        *out++ = (char)(is_pair ? *at << 6 | (at[1] & 0x3f) : *at);
        at += is_pair;
    }
    return bytes;
}

static bool is_newer(const char *path, uint64_t than_us)
{
    struct stat status;
    return stat(path, &status) == 0 &&
           (uint64_t)status.st_ctim.tv_sec * 1000000 + (uint64_t)status.st_ctim.tv_nsec / 1000 > than_us;
}

json_t *snapshot_take(const struct agent_config *config, uint64_t loaded_us)
{
    char config_file[PATH_MAX], declared[PATH_MAX];
    struct names paths, parameter_paths;
    json_t *files = json_object(), *rules = json_object();
    json_t *snapshot = json_pack("{s:o, s:o, s:o}", "files", files, "altered",
                                 parameters_read_altered(config->data_dir), "rules", rules);
    bool is_loaded = !is_newer(TEXT("%s/" AUTO_CONF, config->data_dir), loaded_us);
    own_files_list_configuration(config->data_dir, declared_find_config(config, config_file), true, &paths);
    own_files_list_configuration(config->data_dir, config_file, false, &parameter_paths);
    (void)path_beside(config_file, DECLARED_FILE, declared);
    for (size_t i = 0; i < paths.n; i++) {
        char *text = path_is_same(paths.list[i], declared) ? NULL : file_load(paths.list[i]);
        if (text != NULL) {
            char *rest = declared_block_put(text, "", true);
            if (!names_have(&parameter_paths, paths.list[i])) {
                (void)json_object_set_new(rules, path_normalize(paths.list[i]), json_true());
            }
            (void)json_object_set_new(files, path_normalize(paths.list[i]), encode(rest));
            is_loaded &= !is_newer(paths.list[i], loaded_us);
            free(rest);
        }
        free(text);
    }
    names_release(&paths);
    names_release(&parameter_paths);
    if (!is_loaded) {
        json_decref(snapshot);
        return NULL;
    }
    return snapshot;
}

json_t *snapshot_load(const struct agent_config *config)
{
    char config_file[PATH_MAX];
    json_t *snapshot = json_load_file(SNAPSHOT_PATH(config), 0, NULL);
    if (json_object_get(json_object_get(snapshot, "files"), declared_find_config(config, config_file)) ==
        NULL) {
        json_decref(snapshot);
        return NULL;
    }
    return snapshot;
}

/* The members of @to that @from lacks or has with another value, and null for those that only @from has. */
static json_t *find_changes(json_t *from, json_t *to)
{
    json_t *changes = json_object(), *value;
    const char *name;
    json_object_foreach(from, name, value)
    {
        if (json_object_get(to, name) == NULL) {
            (void)json_object_set_new(changes, name, json_null());
        }
    }
    json_object_foreach(to, name, value)
    {
        if (!json_equal(value, json_object_get(from, name))) {
            (void)json_object_set(changes, name, value);
        }
    }
    return changes;
}

/* --- What a rollback spares */

static bool is_of_rules(const json_t *snapshot, const char *path)
{
    return json_object_get(json_object_get(snapshot, "rules"), path) != NULL;
}

static void adopt_rules(json_t *snapshot, const json_t *now)
{
    json_t *files = json_object_get(snapshot, "files"), *value;
    const char *path;
    json_object_foreach(json_object_get(snapshot, "rules"), path, value)
    {
        (void)json_object_del(files, path);
    }
    json_object_foreach(json_object_get(now, "rules"), path, value)
    {
        (void)json_object_set(files, path, json_object_get(json_object_get(now, "files"), path));
    }
    (void)json_object_set(snapshot, "rules", json_object_get(now, "rules"));
}

/* A new object of the last line in @text for each guard. */
static json_t *read_guards(const char *text)
{
    json_t *lines = json_object();
    struct setting_line setting;
    for (const char *line = text; *line != '\0'; line = next_line(line)) {
        if (setting_parse(line, &setting) && way_back_is_guard(setting.name)) {
            (void)json_object_set_new(lines, setting.name, json_stringn(line, strcspn(line, "\n")));
        }
    }
    return lines;
}

/* @good is NULL for a new file. A changed line takes the place of the old one, since a later include may override it. */
static json_t *adopt_lines(const json_t *good, const json_t *edited)
{
    const char *old = good != NULL ? json_string_value(good) : "", *name;
    json_t *before = read_guards(old), *after = read_guards(json_string_value(edited));
    json_t *changes = find_changes(before, after), *result = NULL, *value;
    struct setting_line setting;
    char *text = NULL;
    size_t length;
    FILE *out = json_object_size(changes) > 0 ? open_memstream(&text, &length) : NULL;
    if (out != NULL) {
        for (const char *line = old; *line != '\0'; line = next_line(line)) {
            value = setting_parse(line, &setting) ? json_object_get(changes, setting.name) : NULL;
            if (value == NULL) {
                (void)fprintf(out, "%.*s\n", (int)strcspn(line, "\n"), line);
            } else if (json_is_string(value)) {
                (void)fprintf(out, "%s\n", json_string_value(value));
            }
        }
        json_object_foreach(changes, name, value)
        {
            if (json_object_get(before, name) == NULL) {
                (void)fprintf(out, "%s\n", json_string_value(value));
            }
        }
        result = fclose(out) == 0 ? json_string(text) : NULL;
    }
    free(text);
    json_decref(before);
    json_decref(after);
    json_decref(changes);
    return result;
}

static void adopt_parameters(json_t *snapshot, const json_t *now)
{
    json_t *files = json_object_get(snapshot, "files"), *altered = json_object_get(snapshot, "altered");
    json_t *changes = find_changes(altered, json_object_get(now, "altered")), *value;
    const char *name;
    json_object_foreach(changes, name, value)
    {
        if (way_back_is_guard(name)) {
            (void)(json_is_null(value) ? json_object_del(altered, name)
                                       : json_object_set(altered, name, value));
        }
    }
    json_decref(changes);
    json_object_foreach(json_object_get(now, "files"), name, value)
    {
        json_t *text = is_of_rules(now, name) ? NULL : adopt_lines(json_object_get(files, name), value);
        if (text != NULL) {
            (void)json_object_set_new(files, name, text);
        }
    }
}

bool snapshot_adopt(const struct agent_config *config, json_t *snapshot, unsigned kinds, uint64_t loaded_us)
{
    json_t *now = snapshot_take(config, UINT64_MAX), *ignored;
    const char *path;
    bool is_loaded = true;
    json_object_foreach(json_object_get(now, "rules"), path, ignored)
    {
        is_loaded &= !is_newer(path, loaded_us);
    }
    if (is_loaded && (kinds & GUARDS_RULES) != 0) {
        adopt_rules(snapshot, now);
    }
    if (is_loaded && (kinds & GUARDS_PARAMETERS) != 0) {
        adopt_parameters(snapshot, now);
    }
    json_decref(now);
    return is_loaded;
}

/* --- Restoring */

static json_t *find_changes_in(const struct agent_config *config, const json_t *snapshot, const char *member)
{
    json_t *now = snapshot_take(config, UINT64_MAX);
    json_t *changes = find_changes(json_object_get(now, member), json_object_get(snapshot, member));
    json_decref(now);
    return changes;
}

json_t *snapshot_compare(const struct agent_config *config, const json_t *snapshot, json_t **ret_altered)
{
    json_t *kept = json_array(), *changes = find_changes_in(config, snapshot, "files"), *text;
    const char *path;
    json_object_foreach(changes, path, text)
    {
        (void)json_array_append_new(kept, json_string(TEXT("%s" REJECTED_SUFFIX, path)));
    }
    json_decref(changes);
    *ret_altered = find_changes_in(config, snapshot, "altered");
    if (json_object_size(*ret_altered) > 0) {
        (void)json_array_append_new(kept,
                                    json_string(TEXT("%s/" AUTO_CONF REJECTED_SUFFIX, config->data_dir)));
    }
    return kept;
}

/* The declared block stays as it is now. */
static bool restore_file(const char *path, const json_t *good)
{
    const char *aside = TEXT("%s" REJECTED_SUFFIX, path);
    if (json_is_null(good)) {
        return rename(path, aside) == 0 && path_sync(dirname(TEXT("%s", path)));
    }
    char *edited = file_load(path), *block = declared_block_get(edited != NULL ? edited : "");
    char *old = decode(good), *text = declared_block_put(old, block, strcmp(block, DECLARED_INCLUDE) == 0);
    bool is_restored = (edited == NULL || strcmp(edited, text) == 0 || declared_replace(aside, edited)) &&
                       declared_replace(path, text);
    free(edited);
    free(block);
    free(old);
    free(text);
    return is_restored;
}

const char *snapshot_restore(const struct agent_config *config, const json_t *snapshot,
                             char ret_path[PATH_MAX])
{
    json_t *changes = find_changes_in(config, snapshot, "files"), *good;
    const char *path, *failed = NULL;
    json_object_foreach(changes, path, good)
    {
        if (failed == NULL && !restore_file(path, good)) {
            failed = text_format(ret_path, PATH_MAX, "%s", path);
        }
    }
    json_decref(changes);
    return failed;
}
