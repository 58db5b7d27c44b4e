/* Structs in and out of JSON by one table of fields each.
 *
 * What the controllers write to their logs, snapshots and each other, what the command line and the API show,
 * and what the replayer reads back, are the same structs; the table says once how each member is called and
 * bounded. A member that is zero is not written, and one that is missing decodes as zero.
 *
 *     static const struct field position_fields[] = {
 *         FIELD_U32(struct position, timeline), FIELD_LSN(struct position, lsn), FIELD_END};
 *     const struct schema position_schema = SCHEMA("position", struct position, position_fields);
 *
 * A member or enum value that was added after format 1 is marked with the format that introduced it
 * (docs/reference/upgrading.md). An object needs that format only while the member is not zero, or has that value:
 *
 *     FIELD_TEXT(struct node_spec, replication_host, .since = 2),
 *     FIELD_ENUM(struct entry, kind, entry_names, FIELD_VALUES_SINCE([ENTRY_EXAMPLE] = 2)),
 *
 * Likewise an array with `.growth` needs that format only while it has more elements than fitted before.
 *
 * A message that was released before it had a table keeps its keys, and says where an absent member differs from zero:
 *
 *     FIELD_BOOL(struct leader_orders, starts, .key = "start", FIELD_IF(struct leader_orders, has_start)),
 */
#ifndef BASE_FIELDS_H
#define BASE_FIELDS_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

enum field_type {
    FIELD_TYPE_END,
    FIELD_TYPE_BOOL,
    FIELD_TYPE_U32,
    FIELD_TYPE_U64, /* past INT64_MAX written as text */
    FIELD_TYPE_I64,
    FIELD_TYPE_LSN,    /* uint64_t, written as "X/Y" */
    FIELD_TYPE_TEXT,   /* char[size], always terminated */
    FIELD_TYPE_ENUM,   /* an enum (of int size), written by name */
    FIELD_TYPE_STRUCT, /* another struct with a table of its own */
    FIELD_TYPE_JSON,   /* json_t *, a document of another module. A decoded one is borrowed. */
};

struct schema;

struct field {
    const char *name;
    const char *key;  /* In JSON; NULL: @name. */
    size_t condition; /* FIELD_IF(); 0: none. */
    bool is_prose;    /* FIELD_TYPE_TEXT: fields_read() cuts it to fit, and keeps only printable ASCII. */
    enum field_type type;
    size_t offset;
    size_t size; /* Of one element. */
    /* Arrays: @count_max elements at @offset, of which the unsigned at @count_offset says how many are used.
     * A single member has count_max 0. */
    size_t count_offset;
    unsigned count_max;
    bool uncounted;           /* An array without a count: zeros at its end are not written. */
    uint32_t limit;           /* FIELD_TYPE_U32: a place in an array of so many elements; 0: any number. */
    bool may_be_none;         /* UINT32_MAX is allowed beside those. */
    const char *const *names; /* FIELD_TYPE_ENUM: terminated by NULL */
    const struct schema *schema;
    unsigned since;              /* The format that introduced the member; 0: format 1. */
    const uint8_t *values_since; /* FIELD_TYPE_ENUM: the same for each value; NULL: all are of format 1. */
    struct {
        unsigned since;     /* The format that enlarged the array; 0: none did. */
        unsigned count_max; /* In the formats before. */
        const char *name;   /* Of what does not fit those, for people. */
    } growth;
};

/* The member is written, even if it is zero, exactly when the bool @flag is set. Decoding sets that. */
#define FIELD_IF(owner, flag) .condition = (offsetof(owner, flag) + 1)

#define FIELD_VALUES_MAX        64
#define FIELD_VALUES_SINCE(...) .values_since = ((const uint8_t[FIELD_VALUES_MAX]){__VA_ARGS__})

struct schema {
    const char *name;
    size_t size;
    const struct field *fields;
};

#define FIELD_SIZE(owner, member) sizeof(((owner *)0)->member)
#define FIELD_ONE(owner, member, kind, ...)                                                                  \
    {                                                                                                        \
        .name = #member, .type = FIELD_TYPE_##kind, .offset = offsetof(owner, member),                       \
        .size = FIELD_SIZE(owner, member), __VA_ARGS__                                                       \
    }
#define FIELD_BOOL(owner, member, ...) FIELD_ONE(owner, member, BOOL, __VA_ARGS__)
#define FIELD_U32(owner, member, ...)  FIELD_ONE(owner, member, U32, __VA_ARGS__)
#define FIELD_U64(owner, member, ...)  FIELD_ONE(owner, member, U64, __VA_ARGS__)
#define FIELD_I64(owner, member, ...)  FIELD_ONE(owner, member, I64, __VA_ARGS__)
#define FIELD_LSN(owner, member, ...)  FIELD_ONE(owner, member, LSN, __VA_ARGS__)
#define FIELD_TEXT(owner, member, ...) FIELD_ONE(owner, member, TEXT, __VA_ARGS__)
#define FIELD_JSON(owner, member, ...)                                                                       \
    {                                                                                                        \
        .name = #member, .type = FIELD_TYPE_JSON, .offset = offsetof(owner, member),                         \
        .size = sizeof(json_t *), __VA_ARGS__                                                                \
    }
#define FIELD_ENUM(owner, member, enum_names, ...)                                                           \
    FIELD_ONE(owner, member, ENUM, .names = (enum_names), __VA_ARGS__)
#define FIELD_STRUCT(owner, member, of_schema, ...)                                                          \
    FIELD_ONE(owner, member, STRUCT, .schema = &(of_schema), __VA_ARGS__)

/* `unsigned count; element member[N];` */
#define FIELD_ARRAY(owner, member, count, kind, ...)                                                         \
    {                                                                                                        \
        .name = #member, .type = FIELD_TYPE_##kind, .offset = offsetof(owner, member),                       \
        .size = FIELD_SIZE(owner, member[0]), .count_offset = offsetof(owner, count),                        \
        .count_max = FIELD_SIZE(owner, member) / FIELD_SIZE(owner, member[0]), __VA_ARGS__                   \
    }
#define FIELD_STRUCTS(owner, member, count, of_schema, ...)                                                  \
    FIELD_ARRAY(owner, member, count, STRUCT, .schema = &(of_schema), __VA_ARGS__)

/* `element member[N];` where the place means something: slots of a record. */
#define FIELD_SLOTS(owner, member, kind, ...)                                                                \
    {                                                                                                        \
        .name = #member, .type = FIELD_TYPE_##kind, .offset = offsetof(owner, member),                       \
        .size = FIELD_SIZE(owner, member[0]), .uncounted = true,                                             \
        .count_max = FIELD_SIZE(owner, member) / FIELD_SIZE(owner, member[0]), __VA_ARGS__                   \
    }
#define FIELD_END                                                                                            \
    {                                                                                                        \
        .type = FIELD_TYPE_END                                                                               \
    }

#define SCHEMA(schema_name, type, table)                                                                     \
    {                                                                                                        \
        .name = (schema_name), .size = sizeof(type), .fields = (table)                                       \
    }

/* A new reference, or NULL when memory ran out. */
json_t *fields_encode(const struct schema *schema, const void *object);

/* The same without the members that were added after @format. */
json_t *fields_encode_as(const struct schema *schema, const void *object, unsigned format);

/* JSON is UTF-8. What a hook printed need not be, nor what was cut to fit into @size:
 * then only the ASCII is kept. */
json_t *fields_encode_text(const char *text, size_t size);
/* The same for a terminated text. null if it is NULL or empty. */
json_t *fields_encode_optional(const char *text);

/* Fill @ret_object (all of it: what is not named becomes zero). On an error it says which member and what was
 * expected, and @ret_object holds nothing of use. */
int fields_decode(const struct schema *schema, const json_t *json, void *ret_object, struct error *err);

/* The same for a message that may be of any release, and of which every usable part counts. A member that does not fit
 * its field is zero, and an array ends where it is full. @json may be anything, or NULL. */
void fields_read(const struct schema *schema, const json_t *json, void *ret_object);

/* Drops the references of the FIELD_JSON() members, for an object that owns them. */
void fields_release(const struct schema *schema, void *object);

/* The lowest format that can hold @object. Above 1, @ret_name (optional) is the member or enum value that needs
 * it. */
unsigned fields_format(const struct schema *schema, const void *object, const char **ret_name);

/* The first member or enum value in @json that @schema does not have, or NULL. fields_decode() ignores unknown
 * members, which suits reports from other controllers but not the Raft log. The result points into @json. */
const char *fields_find_unknown(const struct schema *schema, const json_t *json);

/* Encoding and decoding as text. The caller frees the result of fields_to_text() with free(). */
char *fields_to_text(const struct schema *schema, const void *object);
int fields_from_text(const struct schema *schema, const char *text, size_t length, void *ret_object,
                     struct error *err);

#endif
