#include "controller/act/executor/grant.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/core/schema.h"

#define X(name, text) text,
static const char *const type_names[] = {GRANT_TYPE_MAP(X) NULL};
#undef X

static const struct field header_fields[] = {
    FIELD_ENUM(struct grant_header, type, type_names),
    FIELD_TEXT(struct grant_header, cluster),
    FIELD_TEXT(struct grant_header, node),
    FIELD_TEXT(struct grant_header, controller),
    FIELD_U64(struct grant_header, term),
    FIELD_U64(struct grant_header, serial),
    FIELD_U64(struct grant_header, ticket),
    FIELD_U32(struct grant_header, code, .limit = ERR_NR),
    FIELD_END,
};
const struct schema grant_header_schema = SCHEMA("grant_header", struct grant_header, header_fields);

static bool has_node(const struct record *record, uint32_t node)
{
    return node < NODES_MAX && record->nodes[node].spec.name[0] != '\0';
}

bool grant_allows(const struct record *record, const struct command *command)
{
    const enum command_kind kind = command->kind;
    const bool has_upstream = kind == COMMAND_FOLLOW || kind == COMMAND_FORWARD;
    const bool is_step = has_upstream || kind == COMMAND_FREEZE || kind == COMMAND_INSTALL ||
                         kind == COMMAND_PROMOTE || kind == COMMAND_PROVE;
    return is_step && record_is_unsettled(record) && record->n_rules > 0 && has_node(record, command->node) &&
           (!has_upstream || has_node(record, command->upstream));
}

/* Without the large parts, which no delegated step reads, a grant fits into TCP's initial window. */
static json_t *encode_record(const struct record *record)
{
    struct record *copy = allocate(sizeof *copy);
    (void)memcpy(copy, record, offsetof(struct record, n_history));
    json_t *json = fields_encode(&record_schema, copy);
    free(copy);
    return json;
}

int grant_send(const struct grant_link *link, uint32_t to_id, const struct grant_message *message)
{
    return link->send(
        link->data, to_id,
        json_pack("{s:s, s:o, s:o*, s:o*, s:o*}", "kind", GRANT_MESSAGE, "header",
                  fields_encode(&grant_header_schema, &message->header), "command",
                  message->command == NULL ? NULL : fields_encode(&command_schema, message->command),
                  "record", message->record == NULL ? NULL : encode_record(message->record), "result",
                  message->result == NULL ? NULL : fields_encode(&result_schema, message->result)));
}

/* A member that a later release has added could change what a step must do. */
static int decode_whole(const struct schema *schema, const json_t *json, void *ret_object, struct error *err)
{
    const char *unknown = fields_find_unknown(schema, json);
    return unknown != NULL
               ? error_set(err, ERR_INVALID, "a %s has the unknown member %s", schema->name, unknown)
               : fields_decode(schema, json, ret_object, err);
}

static int decode_grant(const json_t *json, struct grant_message *message, struct error *err)
{
    const struct grant_header *header = &message->header;
    struct command *command = message->command = allocate(sizeof *command);
    struct record *record = message->record = allocate(sizeof *record);
    int code = decode_whole(&command_schema, json_object_get(json, "command"), command, err);
    if (code == ERR_OK) {
        code = decode_whole(&record_schema, json_object_get(json, "record"), record, err);
    }
    if (code == ERR_OK && (header->ticket == 0 || !grant_allows(record, command) ||
                           strcmp(record->settings.cluster, header->cluster) != 0 ||
                           strcmp(record->nodes[command->node].spec.name, header->node) != 0)) {
        code =
            error_set(err, ERR_INVALID, "a grant is not for a step of a recovery on the node that it names");
    }
    return code;
}

int grant_decode(const json_t *json, struct grant_message *ret_message, struct error *err)
{
    *ret_message = (struct grant_message){0};
    int code =
        fields_decode(&grant_header_schema, json_object_get(json, "header"), &ret_message->header, err);
    if (code == ERR_OK && ret_message->header.type == GRANT_RUN) {
        code = decode_grant(json, ret_message, err);
    } else if (code == ERR_OK && ret_message->header.type == GRANT_REPORT) {
        ret_message->result = allocate(sizeof *ret_message->result);
        code = decode_whole(&result_schema, json_object_get(json, "result"), ret_message->result, err);
    }
    if (code != ERR_OK) {
        grant_release(ret_message);
    }
    return code;
}

void grant_release(struct grant_message *message)
{
    free(message->command);
    free(message->record);
    free(message->result);
    *message = (struct grant_message){0};
}
