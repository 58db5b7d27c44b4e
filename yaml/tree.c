#include "yaml/tree.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "yaml/document.h"
#include "yaml/spelling.h"

/* --- Reading */

struct reader {
    struct document document;
    unsigned n_nodes; /* Aliases can repeat a node any number of times, */
    size_t n_bytes;   /* and its text. */
    struct error *err;
};

enum { TEXT_BYTES_MAX = 1024 * 1024 };

static int read_scalar(struct reader *reader, const yaml_node_t *node, json_t **ret_json)
{
    const char *text = (const char *)node->data.scalar.value;
    size_t length = node->data.scalar.length;
    yaml_scalar_style_t style = node->data.scalar.style;
    bool is_block = style == YAML_LITERAL_SCALAR_STYLE || style == YAML_FOLDED_SCALAR_STYLE;
    reader->n_bytes += length;
    while (is_block && length > 0 && text[length - 1] == '\n') {
        length--;
    }
    *ret_json = memchr(text, '\0', length) == NULL ? json_stringn(text, length) : NULL;
    return *ret_json != NULL ? ERR_OK
                             : document_refuse(&reader->document, node, reader->err, "invalid character");
}

static int read_node(struct reader *reader, const yaml_node_t *node, unsigned depth, json_t **ret_json);

/* NOLINTNEXTLINE(misc-no-recursion): bounded by DOCUMENT_DEPTH_MAX. */
static int read_list(struct reader *reader, const yaml_node_t *list, unsigned depth, json_t *array)
{
    int rv = ERR_OK;
    for (const yaml_node_item_t *item = list->data.sequence.items.start;
         rv == ERR_OK && item < list->data.sequence.items.top; item++) {
        json_t *value = NULL;
        rv = read_node(reader, document_node(&reader->document, *item), depth + 1, &value);
        (void)json_array_append_new(array, value);
    }
    return rv;
}

static const char *key_text(const yaml_node_t *key)
{
    const char *text = key->type == YAML_SCALAR_NODE ? (const char *)key->data.scalar.value : NULL;
    return text != NULL && strlen(text) == key->data.scalar.length ? text : NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): bounded by DOCUMENT_DEPTH_MAX. */
static int read_map(struct reader *reader, const yaml_node_t *map, unsigned depth, json_t *object)
{
    struct document_entries entries;
    int rv = document_entries(&reader->document, map, &entries, reader->err);
    for (unsigned i = 0; rv == ERR_OK && i < entries.n; i++) {
        const struct document_entry *entry = &entries.list[i], *first = entries.list;
        const char *name = key_text(entry->key);
        char shown[DOCUMENT_SHOWN_SIZE];
        if (name == NULL) {
            return document_refuse(&reader->document, entry->key, reader->err, "expected a key, not %s",
                                   document_show(entry->key, shown));
        }
        reader->n_bytes += strlen(name);
        while (strcmp(key_text(first->key), name) != 0) {
            first++;
        }
        if (first == entry) {
            json_t *value = NULL;
            rv = read_node(reader, entry->value, depth + 1, &value);
            (void)json_object_set_new(object, name, value);
        } else if (first->source == entry->source) { /* Otherwise it overrides a merged one. */
            rv = document_refuse(&reader->document, entry->key, reader->err,
                                 "%s is given twice, first in line %zu", document_show(entry->key, shown),
                                 first->key->start_mark.line + 1);
        }
    }
    return rv;
}

/* The caller owns @ret_json even after an error. */
/* NOLINTNEXTLINE(misc-no-recursion): bounded by DOCUMENT_DEPTH_MAX. */
static int read_node(struct reader *reader, const yaml_node_t *node, unsigned depth, json_t **ret_json)
{
    if (depth > DOCUMENT_DEPTH_MAX || ++reader->n_nodes > DOCUMENT_TOKENS_MAX ||
        reader->n_bytes > TEXT_BYTES_MAX) {
        return document_refuse(&reader->document, node, reader->err,
                               "aliases are circular, or repeat too much");
    }
    if (document_is_null(node)) {
        *ret_json = json_null();
        return ERR_OK;
    }
    if (node->type == YAML_SCALAR_NODE) {
        return read_scalar(reader, node, ret_json);
    }
    *ret_json = node->type == YAML_SEQUENCE_NODE ? json_array() : json_object();
    return node->type == YAML_SEQUENCE_NODE ? read_list(reader, node, depth, *ret_json)
                                            : read_map(reader, node, depth, *ret_json);
}

static int find_section(struct reader *reader, const char *key, const yaml_node_t **node)
{
    struct document_entries entries = {0};
    int rv = *node != NULL && (*node)->type == YAML_MAPPING_NODE
                 ? document_entries(&reader->document, *node, &entries, reader->err)
                 : ERR_OK;
    *node = NULL;
    for (unsigned i = 0; *node == NULL && i < entries.n; i++) {
        const char *name = key_text(entries.list[i].key);
        *node = name != NULL && spelling_is_same(name, key) ? entries.list[i].value : NULL;
    }
    return rv;
}

int tree_read(const char *text, size_t length, const char *name, const char *key, json_t **ret_json,
              struct error *err)
{
    struct reader reader = {.err = err};
    json_t *json = NULL;
    int rv = document_open(&reader.document, text, length, name, err);
    if (rv != ERR_OK) {
        return rv;
    }
    const yaml_node_t *node = document_root(&reader.document);
    rv = key == NULL ? ERR_OK : find_section(&reader, key, &node);
    if (rv == ERR_OK && node != NULL && !document_is_null(node)) {
        rv = read_node(&reader, node, 0, &json);
    }
    document_close(&reader.document);
    if (rv != ERR_OK) {
        json_decref(json);
        return rv;
    }
    *ret_json = json;
    return ERR_OK;
}

/* --- Writing */

/* Other tools edit these files too. So a text has no quotes only if no YAML reader could take it for a Boolean, a
 * number or a date. */
static bool is_plain(const char *text)
{
    static const char *const words[] = {"null", "true", "false", "on", "off", "yes", "no", "y", "n"};
    size_t length = strlen(text), n_digits = strspn(text, "0123456789");
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (strcasecmp(text, words[i]) == 0) {
            return false;
        }
    }
    for (const char *c = text; *c != '\0'; c++) {
        if (!isascii(*c) || (!isalnum(*c) && strchr("_./-, ", *c) == NULL)) {
            return false;
        }
    }
    if (n_digits > 0) { /* 200 and 64MB */
        return (*text != '0' || length == 1) &&
               text[n_digits + strspn(text + n_digits, "kMGTBmsinhd")] == '\0';
    }
    return isalpha((unsigned char)*text) && text[length - 1] != ' ';
}

/* The code point at @text if YAML takes it for a line break or does not allow it; otherwise 0. */
static unsigned find_unprintable(const unsigned char *text, size_t *ret_length)
{
    *ret_length = *text < 0x80 ? 1 : *text < 0xe0 ? 2 : *text < 0xf0 ? 3 : 4;
    unsigned point = *ret_length == 1 ? *text : *text & (0xffU >> (*ret_length + 1));
    for (size_t i = 1; i < *ret_length; i++) {
        point = point << 6 | (text[i] & 0x3fU);
    }
    bool is_unprintable = point < 0x20 || (point >= 0x7f && point < 0xa0) || point == 0x2028 ||
                          point == 0x2029 || point == 0xfeff || point == 0xfffe || point == 0xffff;
    return is_unprintable ? point : 0;
}

static void write_text(FILE *out, const char *text)
{
    size_t length;
    bool needs_escapes = false;
    if (is_plain(text)) {
        (void)fputs(text, out);
        return;
    }
    for (const char *c = text; *c != '\0'; c += length) {
        needs_escapes |= find_unprintable((const unsigned char *)c, &length) != 0;
    }
    /* Single quotes where they will do, as in postgresql.conf. */
    const char quote = needs_escapes ? '"' : '\'';
    (void)fputc(quote, out);
    for (const char *c = text; *c != '\0'; c += length) {
        unsigned point = find_unprintable((const unsigned char *)c, &length);
        if (point != 0) {
            (void)fprintf(out, "\\u%04x", point);
        } else {
            bool is_special = *c == quote || (needs_escapes && *c == '\\');
            (void)fprintf(out, "%s%.*s", !is_special ? "" : needs_escapes ? "\\" : "'", (int)length, c);
        }
    }
    (void)fputc(quote, out);
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the caller's object. */
static void write_map(FILE *out, json_t *object, int indent)
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
    {
        (void)fprintf(out, "%*s", indent, "");
        write_text(out, name);
        if (json_is_string(value)) {
            (void)fputs(": ", out);
            write_text(out, json_string_value(value));
            (void)fputc('\n', out);
            continue;
        }
        bool is_empty = json_object_size(value) + json_array_size(value) == 0;
        (void)fputs(!is_empty ? ":\n" : json_is_array(value) ? ": []\n" : ": {}\n", out);
        write_map(out, value, indent + 2);
        for (size_t i = 0; i < json_array_size(value); i++) {
            const char *item = json_string_value(json_array_get(value, i));
            (void)fprintf(out, "%*s- ", indent + 2, "");
            write_text(out, item == NULL ? "" : item);
            (void)fputc('\n', out);
        }
    }
}

char *tree_write(const json_t *object)
{
    char *text = NULL;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    if (out == NULL) {
        return NULL;
    }
    json_t *copy = json_deep_copy(object); /* jansson iterates only over objects that may be changed. */
    write_map(out, copy, 0);
    (void)fputs(json_object_size(copy) == 0 ? "{}\n" : "", out);
    json_decref(copy);
    (void)fclose(out);
    return text;
}
