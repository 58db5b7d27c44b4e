#include "setup/patroni/parse.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "setup/host/text.h"

/* Aliases can be circular, and can repeat a node any number of times. */
enum { DEPTH_MAX = 32, BYTES_MAX = 1024 * 1024, NODE_COST = 16 };

struct reader {
    yaml_document_t document;
    size_t cost, line;
};

static bool is_word_of(const char *words, const char *text)
{
    return *text != '\0' && strchr(text, ',') == NULL && text_lists(words, text);
}

static json_t *read_scalar(const yaml_node_t *node)
{
    const char *text = (const char *)node->data.scalar.value;
    char *end;
    if (node->data.scalar.style != YAML_PLAIN_SCALAR_STYLE) {
        return json_string(text);
    }
    if (*text == '\0' || is_word_of("~,null,Null,NULL", text)) {
        return json_null();
    }
    bool is_true = is_word_of("true,True,TRUE,yes,Yes,YES,on,On,ON", text);
    if (is_true || is_word_of("false,False,FALSE,no,No,NO,off,Off,OFF", text)) {
        return json_boolean(is_true);
    }
    errno = 0;
    long long number = strtoll(text, &end, 0);
    return *end == '\0' && errno == 0 ? json_integer(number) : json_string(text);
}

static json_t *read_node(struct reader *reader, int index, unsigned depth);

/* NOLINTNEXTLINE(misc-no-recursion): bounded by DEPTH_MAX. */
static bool read_pair(struct reader *reader, const yaml_node_pair_t *pair, unsigned depth, json_t *object)
{
    const yaml_node_t *key = yaml_document_get_node(&reader->document, pair->key);
    json_t *value = keep_json(read_node(reader, pair->value, depth + 1));
    if (value == NULL || key->type != YAML_SCALAR_NODE) {
        return false;
    }
    reader->cost += key->data.scalar.length;
    if (strcmp((const char *)key->data.scalar.value, "<<") != 0) {
        return json_object_set(object, (const char *)key->data.scalar.value, value) == 0;
    }
    for (size_t i = 0; i < json_array_size(value); i++) {
        (void)json_object_update_missing(object, json_array_get(value, i));
    }
    return json_is_array(value) || json_object_update_missing(object, value) == 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): bounded by DEPTH_MAX. */
static json_t *read_node(struct reader *reader, int index, unsigned depth)
{
    const yaml_node_t *node = yaml_document_get_node(&reader->document, index);
    reader->line = node->start_mark.line + 1;
    reader->cost += NODE_COST + (node->type == YAML_SCALAR_NODE ? node->data.scalar.length : 0);
    if (depth > DEPTH_MAX || reader->cost > BYTES_MAX) {
        return NULL;
    }
    if (node->type == YAML_SCALAR_NODE) {
        return read_scalar(node);
    }
    json_t *json = keep_json(node->type == YAML_SEQUENCE_NODE ? json_array() : json_object());
    bool is_good = true;
    if (node->type == YAML_SEQUENCE_NODE) {
        for (const yaml_node_item_t *item = node->data.sequence.items.start;
             is_good && item < node->data.sequence.items.top; item++) {
            is_good = json_array_append_new(json, read_node(reader, *item, depth + 1)) == 0;
        }
    } else {
        for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start;
             is_good && pair < node->data.mapping.pairs.top; pair++) {
            is_good = read_pair(reader, pair, depth, json);
        }
    }
    return is_good ? json_incref(json) : NULL;
}

json_t *patroni_parse(const char *text, size_t *ret_line)
{
    struct reader reader = {.line = 1};
    yaml_parser_t parser;
    json_t *json = NULL;
    *ret_line = 1;
    if (strlen(text) > BYTES_MAX || !yaml_parser_initialize(&parser)) {
        return NULL;
    }
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, strlen(text));
    if (yaml_parser_load(&parser, &reader.document)) {
        json = yaml_document_get_root_node(&reader.document) == NULL ? json_null() : read_node(&reader, 1, 0);
        yaml_document_delete(&reader.document);
        *ret_line = json == NULL ? reader.line : 1;
    } else {
        *ret_line = parser.problem_mark.line + 1;
    }
    yaml_parser_delete(&parser);
    json = keep_json(json_is_null(json) ? json_object() : json);
    return json_is_object(json) ? json : NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): bounded by DEPTH_MAX. */
void patroni_overlay(json_t *config, json_t *later)
{
    const char *key;
    json_t *value;
    json_object_foreach(later, key, value)
    {
        json_t *earlier = json_object_get(config, key);
        if (json_is_null(value)) {
            (void)json_object_del(config, key);
        } else if (json_is_object(value) && json_is_object(earlier)) {
            patroni_overlay(earlier, value);
        } else {
            (void)json_object_set_new(config, key, json_deep_copy(value));
        }
    }
}

json_t *patroni_get(const json_t *config, const char *path)
{
    json_t *value = NULL;
    for (char **key = text_split(path, '.'); *key != NULL; key++) {
        config = value = json_object_get(config, *key);
    }
    return json_is_null(value) ? NULL : value;
}
