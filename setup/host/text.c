#include "setup/host/text.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "cluster/spec.h"

struct kept {
    void *memory;
    json_t *json;
    struct kept *next;
};

static struct kept *everything;

static void keep(void *memory, json_t *json)
{
    struct kept *kept = allocate(sizeof *kept);
    *kept = (struct kept){memory, json, everything};
    everything = kept;
}

void *keep_memory(void *memory)
{
    if (memory == NULL) {
        abort();
    }
    keep(memory, NULL);
    return memory;
}

json_t *keep_json(json_t *json)
{
    keep(NULL, json);
    return json;
}

void keep_nothing(void)
{
    while (everything != NULL) {
        struct kept *kept = everything;
        everything = kept->next;
        free(kept->memory);
        json_decref(kept->json);
        free(kept);
    }
}

void text_begin(struct text *text)
{
    text->stream = string_open(&text->bytes, &text->length);
}

void text_add(struct text *text, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vfprintf(text->stream, format, args);
    va_end(args);
}

char *text_end(struct text *text)
{
    return keep_memory(fclose(text->stream) == 0 ? text->bytes : NULL);
}

char *text_printf(const char *format, ...)
{
    struct text text;
    va_list args;
    text_begin(&text);
    va_start(args, format);
    (void)vfprintf(text.stream, format, args);
    va_end(args);
    return text_end(&text);
}

char **text_split(const char *text, char separator)
{
    size_t n = 2;
    for (const char *at = text; *at != '\0'; at++) {
        n += *at == separator;
    }
    char **pieces = keep_memory(calloc(n, sizeof *pieces)), *rest = keep_memory(strdup(text));
    for (n = 0; rest != NULL && *rest != '\0'; n++) {
        pieces[n] = strsep(&rest, (const char[]){separator, '\0'});
    }
    return pieces;
}

char *text_trim(const char *text)
{
    text += strspn(text, " \t\r\n");
    size_t length = strlen(text);
    while (length > 0 && isspace((unsigned char)text[length - 1])) {
        length--;
    }
    return keep_memory(strndup(text, length));
}

const char *text_replace(const char *text, const char *part, const char *replacement)
{
    const char *found = strstr(text, part);
    return found == NULL
               ? text
               : text_printf("%.*s%s%s", (int)(found - text), text, replacement, found + strlen(part));
}

bool text_lists(const char *list, const char *word)
{
    char **item = text_split(list, ',');
    while (*item != NULL && strcmp(text_trim(*item), word) != 0) {
        item++;
    }
    return *item != NULL;
}

const char *text_list_keys(json_t *object)
{
    const char *list = "", *key;
    json_t *value;
    json_object_foreach(object, key, value)
    {
        list = text_printf("%s%s%s", list, *list == '\0' ? "" : ", ", key);
    }
    return list;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

const char **text_sort_keys(json_t *object)
{
    const char **keys = keep_memory(calloc(json_object_size(object) + 1, sizeof *keys)), *key;
    json_t *value;
    size_t n = 0;
    json_object_foreach(object, key, value)
    {
        keys[n++] = key;
    }
    qsort(keys, n, sizeof *keys, compare_names);
    return keys;
}

void put_text(json_t *object, const char *key, const char *value)
{
    (void)json_object_set_new_nocheck(object, key, json_string_nocheck(value));
}

json_t *find_named(const json_t *parent, const char *list, const char *name)
{
    JSON_EACH (item, json_object_get(parent, list)) {
        if (strcmp(json_text_at(item, "name"), name) == 0) {
            return item;
        }
    }
    return NULL;
}

bool text_is_name(const char *text)
{
    return *text != '\0' && strlen(text) < NAME_SIZE && !starts_with(text, "pgregent") &&
           text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789_-")] == '\0';
}

static const char *quote(const char *value, char mark)
{
    struct text text;
    text_begin(&text);
    text_add(&text, "%c", mark);
    for (; *value != '\0'; value++) {
        bool is_special = *value == mark || *value == '\\' || *value == '\n';
        text_add(&text, "%s%c", is_special ? "\\" : "", *value == '\n' ? 'n' : *value);
    }
    text_add(&text, "%c", mark);
    return text_end(&text);
}

const char *quote_yaml(const char *value)
{
    return quote(value, '"');
}

const char *quote_setting(const char *value)
{
    return quote(value, '\'');
}

const char *host_and_port(const char *host, int port)
{
    return text_printf(strchr(host, ':') == NULL ? "%s:%d" : "[%s]:%d", host, port);
}

const char *block_format(const char *label, const char *content)
{
    return text_printf(BLOCK_FORMAT, label, content, label);
}

const char *block_remove(const char *text, const char *label)
{
    text = *text == '\0' || ends_with(text, "\n") ? text : text_printf("%s\n", text);
    const struct block block = block_find(text, label);
    return block.end == NULL ? text : text_printf("%.*s%s", (int)(block.begin - text), text, block.after);
}

const char *block_replace(const char *text, const char *label, const char *lines, const char *replacement)
{
    const struct block block = block_find(text, label);
    const char *found = block.end == NULL ? NULL : strstr(block.first - 1, text_printf("\n%s", lines));
    return found == NULL || found + 1 + strlen(lines) > block.end
               ? text
               : text_printf("%.*s%s%s", (int)(found + 1 - text), text, replacement,
                             found + 1 + strlen(lines));
}
