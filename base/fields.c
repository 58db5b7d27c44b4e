#include "base/fields.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/position.h"

static const void *at(const void *object, size_t offset)
{
    return (const char *)object + offset;
}

static const char *key_of(const struct field *field)
{
    return field->key != NULL ? field->key : field->name;
}

static bool all_zero(const void *p, size_t size)
{
    const unsigned char *bytes = p;
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] != 0) {
            return false;
        }
    }
    return true;
}

json_t *fields_encode_text(const char *text, size_t size)
{
    size_t length = strnlen(text, size);
    json_t *json = json_stringn(text, length);
    char *ascii = json == NULL ? strndup(text, length) : NULL;
    if (ascii != NULL) {
        for (char *c = ascii; *c != '\0'; c++) {
            *c = (*c & 0x80) != 0 ? '?' : *c;
        }
        json = json_string(ascii);
        free(ascii);
    }
    return json;
}

json_t *fields_encode_optional(const char *text)
{
    return text == NULL || *text == '\0' ? json_null() : fields_encode_text(text, strlen(text) + 1);
}

/* JSON libraries know signed numbers. A system identifier is larger than those when the clock that its server
 * was born by stood past January 2038: then it is written as text. */
static json_t *encode_u64(uint64_t value)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, value);
    return value <= INT64_MAX ? json_integer((json_int_t)value) : json_string(text);
}

static bool decode_large(const json_t *json, uint64_t *ret_value)
{
    const char *text = json_string_value(json);
    if (text == NULL || strspn(text, "0123456789") != strlen(text)) {
        return false;
    }
    errno = 0;
    *ret_value = strtoull(text, NULL, 10);
    return errno == 0 && *ret_value > INT64_MAX;
}

static json_t *encode_one(const struct field *field, const void *value, unsigned format)
{
    char text[LSN_TEXT_SIZE];
    int number;
    switch (field->type) {
    case FIELD_TYPE_BOOL: return json_boolean(*(const bool *)value);
    case FIELD_TYPE_U32: return json_integer(*(const uint32_t *)value);
    case FIELD_TYPE_U64: return encode_u64(*(const uint64_t *)value);
    case FIELD_TYPE_I64: return json_integer(*(const int64_t *)value);
    case FIELD_TYPE_LSN: return json_string(lsn_format(*(const uint64_t *)value, text, sizeof text));
    case FIELD_TYPE_TEXT: return fields_encode_text(value, field->size);
    case FIELD_TYPE_ENUM:
        (void)memcpy(&number, value, sizeof number);
        return json_string(field->names[number]);
    case FIELD_TYPE_STRUCT: return fields_encode_as(field->schema, value, format);
    case FIELD_TYPE_JSON: return json_incref(*(json_t *const *)value);
    case FIELD_TYPE_END: break;
    }
    return NULL;
}

static unsigned count_used(const struct field *field, const void *object)
{
    if (!field->uncounted) {
        return *(const unsigned *)at(object, field->count_offset);
    }
    unsigned count = field->count_max;
    while (count > 0 && all_zero(at(object, field->offset + (count - 1) * field->size), field->size)) {
        count--;
    }
    return count;
}

/* How many elements of @field are written: 0 or 1 for a single member. */
static unsigned count_written(const struct field *field, const void *object)
{
    if (field->count_max > 0) {
        unsigned count = count_used(field, object);
        return count < field->count_max ? count : field->count_max;
    }
    const char *value = at(object, field->offset);
    return field->type == FIELD_TYPE_TEXT ? *value != '\0' : !all_zero(value, field->size);
}

struct need {
    unsigned format;
    const char *name;
};

static void raise_need(struct need *need, unsigned format, const char *name)
{
    if (format > need->format) {
        *need = (struct need){format, name};
    }
}

static void add_needs(struct need *need, const struct schema *schema, const void *object)
{
    for (const struct field *f = schema->fields; f->type != FIELD_TYPE_END; f++) {
        unsigned count = count_written(f, object);
        if (count > f->growth.count_max) {
            raise_need(need, f->growth.since, f->growth.name);
        }
        for (unsigned i = 0; i < count; i++) {
            const void *value = at(object, f->offset + i * f->size);
            raise_need(need, f->since, f->name);
            if (f->type == FIELD_TYPE_STRUCT) {
                add_needs(need, f->schema, value);
            } else if (f->type == FIELD_TYPE_ENUM && f->values_since != NULL) {
                unsigned number;
                (void)memcpy(&number, value, sizeof number);
                raise_need(need, number < FIELD_VALUES_MAX ? f->values_since[number] : 0, f->names[number]);
            }
        }
    }
}

unsigned fields_format(const struct schema *schema, const void *object, const char **ret_name)
{
    struct need need = {.format = 1};
    add_needs(&need, schema, object);
    if (ret_name != NULL) {
        *ret_name = need.name;
    }
    return need.format;
}

static const char *find_unknown_in(const struct field *field, const json_t *json)
{
    if (field->type == FIELD_TYPE_STRUCT) {
        return fields_find_unknown(field->schema, json);
    }
    const char *word = field->type == FIELD_TYPE_ENUM ? json_string_value(json) : NULL;
    for (unsigned i = 0; word != NULL && field->names[i] != NULL; i++) {
        if (strcmp(field->names[i], word) == 0) {
            return NULL;
        }
    }
    return word;
}

const char *fields_find_unknown(const struct schema *schema, const json_t *json)
{
    const char *name;
    json_t *member;
    json_object_foreach((json_t *)(uintptr_t)json, name, member)
    {
        const struct field *f = schema->fields;
        while (f->type != FIELD_TYPE_END && strcmp(key_of(f), name) != 0) {
            f++;
        }
        const char *unknown = f->type == FIELD_TYPE_END ? name : find_unknown_in(f, member);
        for (size_t i = 0; unknown == NULL && i < json_array_size(member); i++) {
            unknown = find_unknown_in(f, json_array_get(member, i));
        }
        if (unknown != NULL) {
            return unknown;
        }
    }
    return NULL;
}

json_t *fields_encode(const struct schema *schema, const void *object)
{
    return fields_encode_as(schema, object, UINT_MAX);
}

json_t *fields_encode_as(const struct schema *schema, const void *object, unsigned format)
{
    json_t *json = json_object();
    for (const struct field *f = schema->fields; json != NULL && f->type != FIELD_TYPE_END; f++) {
        json_t *value;
        unsigned count = count_written(f, object);
        bool is_written = f->condition != 0 ? *(const bool *)at(object, f->condition - 1) : count > 0;
        if (!is_written || f->since > format) {
            continue;
        }
        if (f->count_max == 0) {
            value = encode_one(f, at(object, f->offset), format);
        } else {
            value = json_array();
            for (unsigned i = 0; i < count; i++) {
                json_t *element = encode_one(f, at(object, f->offset + i * f->size), format);
                if (json_array_append_new(value, element) != 0) {
                    json_decref(value);
                    value = NULL;
                    break;
                }
            }
        }
        if (json_object_set_new_nocheck(json, key_of(f), value) != 0) {
            json_decref(json);
            json = NULL;
        }
    }
    return json;
}

static int wrong(const struct field *field, const char *expected, struct error *err)
{
    return error_set(err, ERR_INVALID, "\"%s\": expected %s", field->name, expected);
}

static int decode_integer(const struct field *field, const json_t *json, json_int_t least, json_int_t most,
                          json_int_t *ret_value, struct error *err)
{
    if (!json_is_integer(json) || json_integer_value(json) < least || json_integer_value(json) > most) {
        return wrong(field, "a whole number in range", err);
    }
    *ret_value = json_integer_value(json);
    return ERR_OK;
}

static int decode_u32(const struct field *field, const json_t *json, uint32_t *ret_value, struct error *err)
{
    bool is_free = field->limit == 0 || (field->may_be_none && json_integer_value(json) == UINT32_MAX);
    json_int_t number;
    int rv = decode_integer(field, json, 0, is_free ? UINT32_MAX : field->limit - 1, &number, err);
    if (rv == ERR_OK) {
        *ret_value = (uint32_t)number;
    }
    return rv;
}

static int decode_one(const struct field *field, const json_t *json, void *value, struct error *err)
{
    json_int_t number;
    int rv;
    switch (field->type) {
    case FIELD_TYPE_BOOL:
        if (!json_is_boolean(json)) {
            return wrong(field, "true or false", err);
        }
        *(bool *)value = json_is_true(json);
        return ERR_OK;
    case FIELD_TYPE_U32: return decode_u32(field, json, value, err);
    case FIELD_TYPE_U64:
        if (decode_large(json, value)) {
            return ERR_OK;
        }
        rv = decode_integer(field, json, 0, INT64_MAX, &number, err);
        if (rv == ERR_OK) {
            *(uint64_t *)value = (uint64_t)number;
        }
        return rv;
    case FIELD_TYPE_I64:
        rv = decode_integer(field, json, INT64_MIN, INT64_MAX, &number, err);
        if (rv == ERR_OK) {
            *(int64_t *)value = number;
        }
        return rv;
    case FIELD_TYPE_LSN:
        return json_is_string(json) && lsn_parse(json_string_value(json), value)
                   ? ERR_OK
                   : wrong(field, "a log position such as \"0/5000A18\"", err);
    case FIELD_TYPE_TEXT:
        if (!json_is_string(json) || json_string_length(json) >= field->size ||
            strlen(json_string_value(json)) != json_string_length(json)) {
            return error_set(err, ERR_INVALID, "\"%s\": expected text of at most %zu bytes", field->name,
                             field->size - 1);
        }
        (void)memcpy(value, json_string_value(json), json_string_length(json) + 1);
        return ERR_OK;
    case FIELD_TYPE_ENUM:
        for (int i = 0; json_is_string(json) && field->names[i] != NULL; i++) {
            if (strcmp(field->names[i], json_string_value(json)) == 0) {
                (void)memcpy(value, &i, sizeof i);
                return ERR_OK;
            }
        }
        return wrong(field, "one of its known words", err);
    case FIELD_TYPE_STRUCT: return fields_decode(field->schema, json, value, err);
    case FIELD_TYPE_JSON: *(const json_t **)value = json; return ERR_OK;
    case FIELD_TYPE_END: break;
    }
    return error_set(err, ERR_INVALID, "\"%s\": no such type", field->name);
}

static int decode_member(const struct field *field, const json_t *json, void *object, struct error *err)
{
    char *first = (char *)object + field->offset;
    if (field->count_max == 0) {
        return decode_one(field, json, first, err);
    }
    if (!json_is_array(json) || json_array_size(json) > field->count_max) {
        return error_set(err, ERR_INVALID, "\"%s\": expected a list of at most %u", field->name,
                         field->count_max);
    }
    unsigned count = (unsigned)json_array_size(json);
    for (unsigned i = 0; i < count; i++) {
        int rv = decode_one(field, json_array_get(json, i), first + i * field->size, err);
        if (rv != ERR_OK) {
            return rv;
        }
    }
    if (!field->uncounted) {
        *(unsigned *)(void *)((char *)object + field->count_offset) = count;
    }
    return ERR_OK;
}

/* NULL: it is absent. */
static const json_t *take_member(const struct field *field, const json_t *json, void *object)
{
    const json_t *member = json_object_get(json, key_of(field));
    if (member == NULL || json_is_null(member)) {
        return NULL;
    }
    if (field->condition != 0) {
        ((bool *)object)[field->condition - 1] = true;
    }
    return member;
}

int fields_decode(const struct schema *schema, const json_t *json, void *ret_object, struct error *err)
{
    (void)memset(ret_object, 0, schema->size);
    if (!json_is_object(json)) {
        return error_set(err, ERR_INVALID, "%s: expected an object", schema->name);
    }
    for (const struct field *f = schema->fields; f->type != FIELD_TYPE_END; f++) {
        const json_t *member = take_member(f, json, ret_object);
        if (member != NULL) {
            int rv = decode_member(f, member, ret_object, err);
            if (rv != ERR_OK) {
                return rv;
            }
        }
    }
    return ERR_OK;
}

static void read_one(const struct field *field, const json_t *json, char *value)
{
    struct error ignored;
    if (field->type == FIELD_TYPE_STRUCT) {
        fields_read(field->schema, json, value);
    } else if (field->is_prose && json_is_string(json)) {
        const char *text = json_string_value(json);
        for (size_t i = 0; text[i] != '\0' && i < field->size - 1; i++) {
            value[i] = text[i] >= ' ' && text[i] <= '~' ? text[i] : ' ';
        }
    } else {
        (void)decode_one(field, json, value, &ignored);
    }
}

void fields_read(const struct schema *schema, const json_t *json, void *ret_object)
{
    char *object = memset(ret_object, 0, schema->size);
    for (const struct field *f = schema->fields; f->type != FIELD_TYPE_END; f++) {
        const json_t *member = take_member(f, json, object);
        if (member != NULL && f->count_max == 0) {
            read_one(f, member, object + f->offset);
        }
        for (unsigned i = 0; i < f->count_max && i < json_array_size(member); i++) {
            read_one(f, json_array_get(member, i), object + f->offset + i * f->size);
            if (!f->uncounted) {
                *(unsigned *)(void *)(object + f->count_offset) = i + 1;
            }
        }
    }
}

void fields_release(const struct schema *schema, void *object)
{
    for (const struct field *f = schema->fields; f->type != FIELD_TYPE_END; f++) {
        void *value = (char *)object + f->offset;
        if (f->type == FIELD_TYPE_JSON) {
            json_decref(*(json_t **)value);
            *(json_t **)value = NULL;
        } else if (f->type == FIELD_TYPE_STRUCT && f->count_max == 0) {
            fields_release(f->schema, value);
        }
    }
}

char *fields_to_text(const struct schema *schema, const void *object)
{
    json_t *json = fields_encode(schema, object);
    char *text = json == NULL ? NULL : json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return text;
}

int fields_from_text(const struct schema *schema, const char *text, size_t length, void *ret_object,
                     struct error *err)
{
    json_error_t where;
    json_t *json = json_loadb(text, length, JSON_REJECT_DUPLICATES, &where);
    if (json == NULL) {
        return error_set(err, ERR_INVALID, "%s: not JSON: %s", schema->name, where.text);
    }
    int rv = fields_decode(schema, json, ret_object, err);
    json_decref(json);
    return rv;
}
