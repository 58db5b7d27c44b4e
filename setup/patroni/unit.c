#include "setup/patroni/unit.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_stream.h"
#include "setup/host/system.h"
#include "setup/host/text.h"

/* The first has precedence. */
static const char *const directories[] = {"/etc/systemd/system", "/run/systemd/system",
                                          "/usr/local/lib/systemd/system", "/usr/lib/systemd/system",
                                          "/lib/systemd/system"};
enum { DIRECTORIES_NR = sizeof directories / sizeof directories[0] };

/* Takes the next word from @text, without its quotes. One of @separators ends it. NULL at the end. */
static char *take_word(const char **text, const char *separators)
{
    const char *at = *text + strspn(*text, separators);
    struct text word;
    char quote = '\0';
    if (*at == '\0') {
        return NULL;
    }
    text_begin(&word);
    for (; *at != '\0' && (quote != '\0' || strchr(separators, *at) == NULL); at++) {
        if (*at == '\\' && at[1] != '\0' && quote != '\'') {
            at++;
            text_add(&word, "%c", *at == 'n' ? '\n' : *at);
        } else if (quote == '\0' ? *at == '"' || *at == '\'' : *at == quote) {
            quote = quote == '\0' ? *at : '\0';
        } else {
            text_add(&word, "%c", *at);
        }
    }
    *text = at;
    return text_end(&word);
}

static void assign(json_t *variables, const char *assignment)
{
    size_t length = strcspn(assignment, "=");
    if (assignment[length] == '=') {
        (void)json_object_set_new(variables, text_trim(text_printf("%.*s", (int)length, assignment)),
                                  json_string_nocheck(text_trim(assignment + length + 1)));
    }
}

static void read_environment_file(json_t *variables, const char *text)
{
    while (*(text += strspn(text, " \t\r\n")) != '\0') {
        if (*text == '#' || *text == ';') {
            text += strcspn(text, "\n");
        } else {
            assign(variables, take_word(&text, "\n"));
        }
    }
}

/* Replaces %i, $NAME and ${NAME}. */
static const char *expand(const char *text, const char *instance, const json_t *variables)
{
    struct text result;
    text_begin(&result);
    while (*text != '\0') {
        if (*text == '%' && tolower((unsigned char)text[1]) == 'i') {
            text_add(&result, "%s", instance);
            text += 2;
        } else if (*text == '$' && variables != NULL) {
            const char *name = text + 1 + (text[1] == '{');
            for (text = name; isalnum((unsigned char)*text) || *text == '_'; text++) {
            }
            text_add(&result, "%s", json_text_at(variables, text_printf("%.*s", (int)(text - name), name)));
            text += *text == '}';
        } else {
            text_add(&result, "%c", *text++);
        }
    }
    return text_end(&result);
}

/* It may come after python3, or be inside `sh -c`. NULL: @command does not run Patroni. */
static const char *find_argument(const char *command)
{
    char *plain = text_printf("%s", command);
    const char *argument = NULL;
    for (char *at = plain; *at != '\0'; at++) {
        *at = strchr("\"';\t", *at) != NULL ? ' ' : *at;
    }
    for (char **word = text_split(plain, ' '); *word != NULL; word++) {
        const char *base = strrchr(*word, '/') != NULL ? strrchr(*word, '/') + 1 : *word;
        if (argument != NULL && **word != '\0' && **word != '-') {
            return *word;
        }
        argument = strcmp(base, "patroni") == 0 || strcmp(base, "patroni.py") == 0 ? "" : argument;
    }
    return argument;
}

/* The values of @key, since the last empty one. */
static json_t *find_values(const char *text, const char *key)
{
    json_t *values = keep_json(json_array());
    char *joined = text_printf("%s", text);
    for (char *at = joined; (at = strstr(at, "\\\n")) != NULL;) {
        at[0] = at[1] = ' ';
    }
    for (char **line = text_split(joined, '\n'); *line != NULL; line++) {
        const char *start = *line + strspn(*line, " \t");
        const char *rest = starts_with(start, key) ? text_trim(start + strlen(key)) : "";
        if (strcmp(rest, "=") == 0) {
            (void)json_array_clear(values);
        } else if (*rest == '=') {
            (void)json_array_append_new(values, json_string_nocheck(text_trim(rest + 1)));
        }
    }
    return values;
}

static const char *find_value(const char *text, const char *key)
{
    const json_t *values = find_values(text, key);
    size_t n = json_array_size(values);
    return n == 0 ? "" : json_string_value(json_array_get(values, n - 1));
}

static json_t *read_variables(const char *root, const char *text, const char *instance)
{
    json_t *variables = keep_json(json_object()), *values = find_values(text, "Environment");
    for (size_t i = 0; i < json_array_size(values); i++) {
        const char *rest = expand(json_string_value(json_array_get(values, i)), instance, NULL), *word;
        while ((word = take_word(&rest, " \t")) != NULL) {
            assign(variables, word);
        }
    }
    values = find_values(text, "EnvironmentFile");
    for (size_t i = 0; i < json_array_size(values); i++) {
        const char *path = expand(json_string_value(json_array_get(values, i)), instance, NULL);
        read_environment_file(variables, file_text(text_printf("%s%s", root, path + (*path == '-'))));
    }
    return variables;
}

bool patroni_read_unit(const char *root, const char *name, const char *text, struct patroni_unit *ret_unit)
{
    const char *at = strchr(name, '@'), *key;
    const char *instance = at == NULL || strlen(at) <= strlen("@.service")
                               ? "*"
                               : text_printf("%.*s", (int)(strlen(at) - strlen("@.service")), at + 1);
    if (strstr(text, "patroni") == NULL) {
        return false;
    }
    json_t *variables = read_variables(root, text, instance), *value;
    const char *path = find_argument(expand(find_value(text, "ExecStart"), instance, variables));
    void *next;
    if (path == NULL) {
        return false;
    }
    json_object_foreach_safe(variables, next, key, value)
    {
        if (!starts_with(key, "PATRONI_")) {
            (void)json_object_del(variables, key);
        }
    }
    if (*path != '\0' && *path != '/') {
        const char *directory = expand(find_value(text, "WorkingDirectory"), instance, NULL);
        path = text_printf("%s/%s", directory + (*directory == '-'), path);
    }
    *ret_unit = (struct patroni_unit){.name = name, .path = path, .variables = variables};
    return true;
}

/* A mask reads as "", so the file below it counts. */
static const char *read_first(const char *root, const char *name)
{
    const char *text = "";
    for (size_t i = 0; i < DIRECTORIES_NR && *text == '\0'; i++) {
        const char *path = text_printf("%s%s/%s", root, directories[i], name);
        text = path_exists(path) ? file_text(path) : "";
    }
    return text;
}

/* Adds the names in @below of each directory to the object @names, without a ".d" at their end. */
static void add_names(const char *root, const char *below, const char *suffix, json_t *names)
{
    for (size_t i = 0; i < DIRECTORIES_NR; i++) {
        char **name = list_directory(text_printf("%s%s/%s", root, directories[i], below));
        for (; name != NULL && *name != NULL; name++) {
            (*name)[strlen(*name) - (ends_with(*name, ".d") ? 2 : 0)] = '\0';
            if (ends_with(*name, suffix)) {
                (void)json_object_set_new(names, *name, json_string(below));
            }
        }
    }
}

static const char *read_whole(const char *root, const char *name)
{
    const char *template = text_printf("%.*s@.service", (int)strcspn(name, "@"), name);
    const char *text = read_first(root, name);
    json_t *drop_ins = keep_json(json_object());
    if (strchr(name, '@') != NULL) {
        text = *text != '\0' ? text : read_first(root, template);
        add_names(root, text_printf("%s.d", template), ".conf", drop_ins);
    }
    add_names(root, text_printf("%s.d", name), ".conf", drop_ins);
    for (const char **sorted = text_sort_keys(drop_ins); *sorted != NULL; sorted++) {
        text = text_printf("%s\n%s", text,
                           read_first(root, text_printf("%s/%s", json_text_at(drop_ins, *sorted), *sorted)));
    }
    return text;
}

const struct patroni_unit *patroni_list_units(const char *root)
{
    json_t *names = keep_json(json_object()), *value;
    const char *name;
    add_names(root, "", ".service", names);
    struct patroni_unit *units = keep_memory(calloc(json_object_size(names) + 1, sizeof *units)),
                        *end = units;
    json_object_foreach(names, name, value)
    {
        end += patroni_read_unit(root, name, read_whole(root, name), end);
    }
    return units;
}
