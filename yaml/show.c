/* The way back: from structs to what people write, and to what differs between two of them. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "yaml/keys.h"

enum { PATH_TEXT_SIZE = 160 };

/* YAML needs no quotes for these. (A colon would do, but not before a space.) */
#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./-"

static const void *at(const void *object, size_t offset)
{
    return (const char *)object + offset;
}

const char *key_default(const struct key *key)
{
    bool is_single = key->shape == KEY_SINGLE;
    if (key->implied != NULL) {
        return key->implied;
    }
    if (is_single ? key->fallback == NULL : key->elements_least > 0) {
        return "required";
    }
    return is_single && *key->fallback != '\0' ? key->fallback : "none";
}

/* A key without a default leaves its member zero. */
static bool is_omitted(const struct key *key, const void *object)
{
    const char *value = at(object, key->offset);
    size_t zeros = 0;
    while (zeros < key->type.size && value[zeros] == 0) {
        zeros++;
    }
    return key->fallback != NULL && *key->fallback == '\0' && zeros == key->type.size;
}

static char *format_single(const struct key *key, const void *object, char *ret_text)
{
    if (is_omitted(key, object)) {
        *ret_text = '\0';
        return ret_text;
    }
    return value_format(&key->type, at(object, key->offset), ret_text, VALUE_TEXT_SIZE);
}

static unsigned count_elements(const struct key *key, const void *object)
{
    return *(const unsigned *)at(object, key->count_offset);
}

static const void *element_at(const struct key *key, const void *object, unsigned i)
{
    return at(object, key->offset + i * key->element_size);
}

/* Not given, and without a default. */
static bool is_empty(const struct key *key, const void *object)
{
    char text[VALUE_TEXT_SIZE];
    if (key->shape == KEY_TREE) {
        return true;
    }
    if (key->shape == KEY_LIST) {
        return count_elements(key, object) == 0;
    }
    if (key->shape == KEY_SINGLE) {
        return *format_single(key, object, text) == '\0';
    }
    const struct key *inner = key->keys;
    while (inner->name != NULL && is_empty(inner, object)) {
        inner++;
    }
    return inner->name == NULL;
}

static void write_text(FILE *out, const char *text)
{
    if (isalnum((unsigned char)*text) != 0 && text[strspn(text, PLAIN_CHARACTERS)] == '\0' &&
        strcasecmp(text, "null") != 0) {
        (void)fputs(text, out);
        return;
    }
    (void)fputc('"', out);
    for (; *text != '\0'; text++) {
        (void)fprintf(out, *text == '"' || *text == '\\' ? "\\%c" : "%c", *text);
    }
    (void)fputc('"', out);
}

static bool is_list_of_values(const struct key *key)
{
    return key->shape == KEY_LIST && key->keys == NULL;
}

/* [barman, "debezium_*"] */
static void write_values(FILE *out, const struct key *key, const void *object)
{
    char text[VALUE_TEXT_SIZE];
    (void)fputc('[', out);
    for (unsigned i = 0; i < count_elements(key, object); i++) {
        (void)fputs(i == 0 ? "" : ", ", out);
        write_text(out, value_format(&key->type, element_at(key, object, i), text, sizeof text));
    }
    (void)fputc(']', out);
}

/* {name: pg1, host: 10.0.1.1, host_ops: {ssh: pg1}} */
static void write_map(FILE *out, const struct key *keys, const void *object)
{
    char text[VALUE_TEXT_SIZE];
    const char *separator = "{";
    for (const struct key *key = keys; key->name != NULL; key++) {
        if (is_empty(key, object)) {
            continue;
        }
        (void)fprintf(out, "%s%s: ", separator, key->name);
        separator = ", ";
        if (key->shape == KEY_MAP) {
            write_map(out, key->keys, object);
        } else if (is_list_of_values(key)) {
            write_values(out, key, object);
        } else {
            write_text(out, format_single(key, object, text));
        }
    }
    (void)fputc('}', out);
}

static void write_key(FILE *out, const struct key *key, const void *object)
{
    char text[VALUE_TEXT_SIZE];
    if (is_list_of_values(key)) {
        (void)fputc(' ', out);
        write_values(out, key, object);
    } else if (key->shape == KEY_LIST) {
        for (unsigned i = 0; i < count_elements(key, object); i++) {
            (void)fputs("\n  - ", out);
            write_map(out, key->keys, element_at(key, object, i));
        }
    } else if (key->shape == KEY_MAP) {
        (void)fputc(' ', out);
        write_map(out, key->keys, object);
    } else {
        (void)fputc(' ', out);
        write_text(out, format_single(key, object, text));
    }
}

char *keys_write(const struct key *keys, const void *object)
{
    char *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    if (out == NULL) {
        return NULL;
    }
    for (const struct key *key = keys; key->name != NULL; key++) {
        if (!is_empty(key, object)) {
            (void)fprintf(out, "%s:", key->name);
            write_key(out, key, object);
            (void)fputc('\n', out);
        }
    }
    (void)fclose(out);
    return text;
}

/* --- Differences */

/* The element of the list in @object that has the same first member. */
static const void *find_namesake(const struct key *key, const void *element, const void *object)
{
    char name[VALUE_TEXT_SIZE], other[VALUE_TEXT_SIZE];
    (void)format_single(key->keys, element, name);
    for (unsigned i = 0; i < count_elements(key, object); i++) {
        if (strcmp(name, format_single(key->keys, element_at(key, object, i), other)) == 0) {
            return element_at(key, object, i);
        }
    }
    return NULL;
}

struct comparison {
    const struct key *keys;
    const void *before, *after; /* NULL: it is on one side only. */
    keys_difference_cb report;
    void *data;
};

static void compare_maps(const struct comparison *c, const char *path);

static void compare_elements(const struct comparison *c, const char *path)
{
    char name[VALUE_TEXT_SIZE], inner_path[PATH_TEXT_SIZE], *text = NULL;
    size_t size;
    (void)snprintf(inner_path, sizeof inner_path, "%s.%s", path,
                   format_single(c->keys, c->before != NULL ? c->before : c->after, name));
    if (c->before != NULL && c->after != NULL) {
        compare_maps(c, inner_path);
        return;
    }
    FILE *out = open_memstream(&text, &size);
    if (out != NULL) {
        write_map(out, c->keys, c->before != NULL ? c->before : c->after);
        (void)fclose(out);
        c->report(c->data, inner_path, c->before != NULL ? text : NULL, c->after != NULL ? text : NULL, NULL);
        free(text);
    }
}

static void compare_lists(const struct comparison *c, const struct key *key, const char *path)
{
    struct comparison inner = *c;
    inner.keys = key->keys;
    for (unsigned i = 0; i < count_elements(key, c->before); i++) {
        inner.before = element_at(key, c->before, i);
        inner.after = find_namesake(key, inner.before, c->after);
        compare_elements(&inner, path);
    }
    inner.before = NULL;
    for (unsigned i = 0; i < count_elements(key, c->after); i++) {
        inner.after = element_at(key, c->after, i);
        if (find_namesake(key, inner.after, c->before) == NULL) {
            compare_elements(&inner, path);
        }
    }
}

/* A list of values differs as a whole. Empty text: it has no element. */
static char *format_for_comparison(const struct key *key, const void *object, char *ret_text)
{
    if (!is_list_of_values(key)) {
        return format_single(key, object, ret_text);
    }
    (void)memset(ret_text, 0, VALUE_TEXT_SIZE);
    FILE *out = is_empty(key, object) ? NULL : fmemopen(ret_text, VALUE_TEXT_SIZE - 1, "w");
    if (out != NULL) {
        write_values(out, key, object);
        (void)fclose(out);
    }
    return ret_text;
}

static void compare_maps(const struct comparison *c, const char *path)
{
    for (const struct key *key = c->keys; key->name != NULL; key++) {
        char inner_path[PATH_TEXT_SIZE], before[VALUE_TEXT_SIZE], after[VALUE_TEXT_SIZE];
        (void)snprintf(inner_path, sizeof inner_path, "%s%s%s", path, *path == '\0' ? "" : ".", key->name);
        if (key->shape == KEY_LIST && !is_list_of_values(key)) {
            compare_lists(c, key, inner_path);
        } else if (key->shape == KEY_MAP) {
            struct comparison inner = *c;
            inner.keys = key->keys;
            compare_maps(&inner, inner_path);
        } else if (key->shape != KEY_TREE && strcmp(format_for_comparison(key, c->before, before),
                          format_for_comparison(key, c->after, after)) != 0) {
            c->report(c->data, inner_path, before, after, key->implied);
        }
    }
}

void keys_compare(const struct key *keys, const void *before, const void *after, keys_difference_cb report,
                  void *data)
{
    const struct comparison c = {keys, before, after, report, data};
    compare_maps(&c, "");
}
