/* GET /v1/openapi.json: openapi.yaml, which the build embeds, converted to JSON. */
#include <yaml.h>

#include "base/embedded.h"
#include "controller/service/api/internal.h"

extern const struct embedded_file openapi_files[];

/* The file's unquoted numbers, booleans and nulls are all written as in JSON. */
static json_t *convert_scalar(const yaml_node_t *node)
{
    const char *text = (const char *)node->data.scalar.value;
    json_t *literal =
        node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE ? json_loads(text, JSON_DECODE_ANY, NULL) : NULL;
    return literal != NULL ? literal : json_string(text);
}

static json_t *convert(yaml_document_t *document, const yaml_node_t *node)
{
    if (node->type == YAML_SCALAR_NODE) {
        return convert_scalar(node);
    }
    if (node->type == YAML_SEQUENCE_NODE) {
        json_t *array = json_array();
        for (const yaml_node_item_t *item = node->data.sequence.items.start;
             item < node->data.sequence.items.top; item++) {
            (void)json_array_append_new(array, convert(document, yaml_document_get_node(document, *item)));
        }
        return array;
    }
    json_t *object = json_object();
    for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top;
         pair++) {
        (void)json_object_set_new(
            object, (const char *)yaml_document_get_node(document, pair->key)->data.scalar.value,
            convert(document, yaml_document_get_node(document, pair->value)));
    }
    return object;
}

void view_description(struct exchange *exchange)
{
    yaml_parser_t parser;
    yaml_document_t document;
    json_t *json = NULL;
    if (yaml_parser_initialize(&parser)) {
        yaml_parser_set_input_string(&parser, (const unsigned char *)openapi_files->bytes,
                                     openapi_files->length);
        if (yaml_parser_load(&parser, &document)) {
            json = convert(&document, yaml_document_get_root_node(&document));
            yaml_document_delete(&document);
        }
        yaml_parser_delete(&parser);
    }
    answer_json(exchange, 200, json);
}
