#include "agent/declared.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/postmaster.h"
#include "agent/settings.h"
#include "base/block.h"
#include "base/json_stream.h"
#include "base/memory.h"

#define HEADING "# pgregent overwrites this file. Change it with \"pgregent config\".\n"

const char *const declared_sections[DECLARED_NR] = {"parameters", "hba", "ident"};

char *declared_find_config(const struct agent_config *config, char ret_path[PATH_MAX])
{
    struct names options = {0};
    options_add_last(config, config->data_dir, &options);
    const char *file = options_config_file(&options);
    (void)text_format(ret_path, PATH_MAX, "%s",
                      file != NULL && *file == '/' ? file : TEXT("%s/postgresql.conf", config->data_dir));
    names_release(&options);
    return path_normalize(ret_path);
}

char *path_beside(const char *path, const char *name, char ret_path[PATH_MAX])
{
    return text_format(ret_path, PATH_MAX, "%s/%s", dirname(TEXT("%s", path)), name);
}

/* --- Texts */

static char *copy_part(const char *text, size_t length)
{
    return memcpy(allocate(length + 1), text, length);
}

char *declared_block_get(const char *text)
{
    const struct block block = block_find(text, DECLARED_BLOCK);
    return block.end == NULL ? copy_part("", 0) : copy_part(block.first, (size_t)(block.end - block.first));
}

char *declared_block_put(const char *text, const char *content, bool is_last)
{
    char *rest = copy_part(text, strlen(text)), *result;
    size_t length;
    for (struct block old; (old = block_find(rest, DECLARED_BLOCK)).end != NULL;) {
        (void)memmove(rest + (old.begin - rest), old.after, strlen(old.after) + 1);
    }
    if (*content == '\0') {
        return rest;
    }
    const char *own = block_skip(rest, "roles");
    const char *place = is_last ? rest + strlen(rest) : own != NULL ? own : rest;
    FILE *out = string_open(&result, &length);
    (void)fprintf(out, "%.*s%s" BLOCK_FORMAT "%s", (int)(place - rest), rest,
                  place == rest || place[-1] == '\n' ? "" : "\n", DECLARED_BLOCK, content, DECLARED_BLOCK,
                  place);
    (void)fclose(out);
    free(rest);
    return result;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

char *declared_format(const json_t *settings, enum declared_file file, enum rule_role role)
{
    json_t *section = json_object_get(settings, declared_sections[file]);
    struct names names = {0};
    char *text;
    size_t length;
    FILE *out = string_open(&text, &length);
    for (void *at = json_object_iter(section); at != NULL; at = json_object_iter_next(section, at)) {
        names_add(&names, json_object_iter_key(at));
    }
    if (names.n > 0) {
        qsort((void *)names.list, names.n, sizeof *names.list, compare_names);
        (void)fputs(HEADING, out);
    }
    for (size_t i = 0; i < names.n; i++) {
        setting_write(out, names.list[i], json_text_at(section, names.list[i]));
    }
    for (size_t i = 0; i < json_array_size(section); i++) {
        const char *rule = json_string_value(json_array_get(section, i));
        const enum rule_role on =
            rule != NULL && file == DECLARED_HBA ? declaration_take_role(&rule) : ON_ANY;
        if (on == ON_ANY) {
            (void)fprintf(out, "%s\n", rule != NULL ? rule : "");
        } else {
            (void)fprintf(out, "%c%s" RULE_ROLE_MARK "%s\n", role == on || role == ON_ANY ? ' ' : '#', rule,
                          rule_role_names[on]);
        }
    }
    (void)fclose(out);
    names_release(&names);
    return text;
}

/* @ret_length is that of the rule, which follows the first byte. */
static enum rule_role read_mark(const char *line, int *ret_length)
{
    for (enum rule_role role = 0; role < ON_ANY && (*line == ' ' || *line == '#'); role++) {
        const char *mark = PHRASE(RULE_ROLE_MARK "%s\n", rule_role_names[role]);
        *ret_length = (int)(next_line(line) - line - 1) - (int)strlen(mark);
        if (*ret_length > 0 && starts_with(line + 1 + *ret_length, mark)) {
            return role;
        }
    }
    return ON_ANY;
}

bool declared_select(char *text, enum rule_role role)
{
    const struct block block = block_find(text, DECLARED_BLOCK);
    bool has_changed = false;
    for (const char *line = block.first; line != block.end; line = next_line(line)) {
        const enum rule_role on = read_mark(line, &(int){0});
        if (on != ON_ANY && (*line == ' ') != (on == role)) {
            text[line - text] = on == role ? ' ' : '#';
            has_changed = true;
        }
    }
    return has_changed;
}

/* --- Reading */

json_t *parameters_read(const char *path)
{
    json_t *parameters = json_object();
    struct setting_line setting;
    char *text = file_load(path);
    for (const char *line = text; line != NULL && *line != '\0'; line = next_line(line)) {
        if (setting_parse(line, &setting)) {
            (void)json_object_set_new(parameters, setting.name, json_string(setting.value));
        }
    }
    free(text);
    return parameters;
}

/* A fence or a freeze may rest on these (controller/act/steps/settings.h). */
bool parameter_is_controllers(const char *name, const char *value)
{
    static const char names[] =
        " primary_conninfo primary_slot_name synchronous_standby_names restore_command"
        " synchronized_standby_slots default_transaction_read_only recovery_min_apply_delay"
        " wal_receiver_timeout wal_retrieve_retry_interval wal_receiver_status_interval=0"
        " max_standby_streaming_delay=0 session_preload_libraries=" FENCE_LIBRARY " ";
    return starts_with(name, "pgregent.") || starts_with(name, "recovery_target") ||
           strstr(names, TEXT(" %s ", name)) != NULL || strstr(names, TEXT(" %s=%s ", name, value)) != NULL;
}

json_t *parameters_read_altered(const char *data)
{
    json_t *parameters = parameters_read(TEXT("%s/" AUTO_CONF, data)), *value;
    const char *name;
    void *next;
    json_object_foreach_safe(parameters, next, name, value)
    {
        if (parameter_is_controllers(name, json_string_value(value))) {
            (void)json_object_del(parameters, name);
        }
    }
    return parameters;
}

static char *read_block(const char *path)
{
    char *text = file_load(path), *block = declared_block_get(text != NULL ? text : "");
    free(text);
    return block;
}

static bool includes_parameters(const struct declared_paths *paths)
{
    char *block = read_block(paths->of[DECLARED_CONFIG]);
    bool includes = strcmp(block, DECLARED_INCLUDE) == 0;
    free(block);
    return includes;
}

json_t *declared_read(const struct declared_paths *paths)
{
    char path[PATH_MAX];
    json_t *settings =
        json_pack("{s:o}", "parameters",
                  includes_parameters(paths)
                      ? parameters_read(path_beside(paths->of[DECLARED_CONFIG], DECLARED_FILE, path))
                      : json_object());
    for (enum declared_file file = DECLARED_HBA; file < DECLARED_NR; file++) {
        json_t *rules = json_array();
        char *block = read_block(paths->of[file]);
        for (const char *line = block; *line != '\0'; line = next_line(line)) {
            int length;
            const enum rule_role on = read_mark(line, &length);
            (void)json_array_append_new(
                rules, on == ON_ANY ? json_stringn(line, strcspn(line, "\n"))
                                    : json_sprintf("%s: %.*s", rule_role_names[on], length, line + 1));
        }
        (void)json_object_set_new(settings, declared_sections[file], rules);
        free(block);
    }
    return settings;
}

bool declared_is_written(const struct declared_paths *paths, const json_t *settings)
{
    json_t *found = declared_read(paths);
    bool is_same = json_equal(found, settings);
    json_decref(found);
    return is_same;
}

/* --- Writing */

bool declared_replace(const char *path, const char *text)
{
    char real[PATH_MAX], temporary[PATH_MAX], *old = file_load(path);
    bool is_same = old != NULL && strcmp(old, text) == 0;
    free(old);
    path = realpath(path, real) != NULL ? real : path;
    return is_same ||
           file_replace_through(path, path_beside(path, DECLARED_TEMPORARY "new", temporary), text, true);
}

static bool write_block(const char *path, const char *content, enum declared_file file)
{
    char *old = file_load(path);
    if (old == NULL && (errno != ENOENT || file != DECLARED_IDENT)) { /* A server runs without that one. */
        return false;
    }
    char *text = declared_block_put(old != NULL ? old : "", content, file == DECLARED_CONFIG);
    bool is_written = (old == NULL && *text == '\0') || declared_replace(path, text);
    free(old);
    free(text);
    return is_written;
}

bool declared_write(const struct declared_paths *paths, const json_t *settings, enum declared_file file,
                    enum rule_role role)
{
    char included[PATH_MAX], *text = declared_format(settings, file, role);
    const char *path = paths->of[file];
    (void)path_beside(path, DECLARED_FILE, included);
    bool is_written = file != DECLARED_CONFIG ? write_block(path, text, file)
                      : *text != '\0'
                          ? declared_replace(included, text) && write_block(path, DECLARED_INCLUDE, file)
                          : write_block(path, "", file) && tree_remove(included);
    free(text);
    return is_written;
}
