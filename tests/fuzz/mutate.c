/* libFuzzer changes bytes, and sees nothing of what happens inside jansson: nearly all that it makes of JSON is not JSON any
 * more. So most changes are made here, to one member, by the tables that the decoder has itself. */
#include <stdlib.h>
#include <string.h>

#include "base/fields.h"
#include "tests/fuzz/fuzz.h"

static size_t draw(size_t n)
{
    return (size_t)random() % n;
}

/* Mostly one that counts something; else around where a number of bits ends. */
static json_t *make_number(void)
{
    uint64_t edge = (1ULL << draw(64)) + draw(3) - 1;
    return json_integer(draw(4) > 0 ? (json_int_t)draw(8) : (json_int_t)edge);
}

/* A name that means something, or one letter up to more often than there is room for. */
static json_t *make_text(size_t size)
{
    static const char *const names[] = {"", "main", "pg1", "pg2", "pg3", "pg4"};
    static const char letters[] = "a'\\% \n/";
    char text[4096];
    size_t length = (draw(2) == 0 ? size - 1 + draw(2) : draw(size + 1)) % sizeof text;
    (void)memset(text, letters[draw(sizeof letters - 1)], length);
    return draw(3) > 0 ? json_string(names[draw(sizeof names / sizeof *names)]) : json_stringn(text, length);
}

static json_t *make_word(const char *const *words)
{
    size_t n = 1;
    while (words[n] != NULL) {
        n++;
    }
    return json_string(words[draw(n)]);
}

static void change_member(const struct schema *schema, json_t *object);

/* A new reference, to take the place of @old, which may be NULL. */
static json_t *make_value(const struct field *field, json_t *old)
{
    switch (field->type) {
    case FIELD_TYPE_BOOL: return json_boolean(!json_is_true(old));
    case FIELD_TYPE_U32:
    case FIELD_TYPE_U64:
    case FIELD_TYPE_I64: return make_number();
    case FIELD_TYPE_LSN: return json_sprintf("%X/%X", 0U - (draw(8) == 0), (unsigned)draw(256) << 24);
    case FIELD_TYPE_TEXT: return make_text(field->size);
    case FIELD_TYPE_ENUM: return make_word(field->names);
    case FIELD_TYPE_STRUCT:
    case FIELD_TYPE_JSON:
    case FIELD_TYPE_END: break;
    }
    json_t *object = json_is_object(old) ? json_incref(old) : json_object();
    change_member(field->schema, object);
    return object;
}

/* One element is changed or added; or there are as many as fit, or one more. */
static json_t *make_list(const struct field *field, json_t *old)
{
    json_t *list = json_is_array(old) ? json_incref(old) : json_array();
    size_t at = draw(json_array_size(list) + 1), size = draw(16) == 0 ? field->count_max + draw(2) : 0;
    (void)json_array_insert_new(list, at, make_value(field, json_array_get(list, at)));
    (void)json_array_remove(list, at + 1);
    while (json_array_size(list) < size) {
        (void)json_array_append_new(list, json_deep_copy(json_array_get(list, at)));
    }
    return list;
}

static void change_member(const struct schema *schema, json_t *object)
{
    size_t n = 1;
    while (schema->fields[n].type != FIELD_TYPE_END) {
        n++;
    }
    /* What is there is more likely to be read than what is not. */
    const struct field *field = &schema->fields[draw(n)];
    for (size_t tries = draw(n); tries > 0 && json_object_get(object, field->name) == NULL; tries--) {
        field = &schema->fields[draw(n)];
    }
    json_t *old = json_object_get(object, field->name);
    if (old != NULL && draw(8) == 0) {
        (void)json_object_del(object, field->name);
    } else {
        (void)json_object_set_new(object, field->name,
                                  field->count_max > 0 ? make_list(field, old) : make_value(field, old));
    }
}

/* Where there are no tables: a new reference to @old with something inside it changed, or to a value of any type. */
static json_t *make_any(json_t *old)
{
    size_t n = json_array_size(old) + json_object_size(old);
    if (n > 0 && draw(8) > 0) {
        size_t at = draw(n);
        void *member = json_object_iter(old);
        for (size_t i = 0; i < at; i++) {
            member = json_object_iter_next(old, member);
        }
        (void)(member == NULL
                   ? json_array_set_new(old, at, make_any(json_array_get(old, at)))
                   : json_object_iter_set_new(old, member, make_any(json_object_iter_value(member))));
        return json_incref(old);
    }
    switch (draw(6)) {
    case 0: return json_null();
    case 1: return json_boolean(draw(2));
    case 2: return make_number();
    case 3: return make_text(512);
    case 4: return json_object();
    default: return json_pack("[OO]", old, old);
    }
}

size_t mutate_lines(const struct schema *schema, uint8_t *bytes, size_t length, size_t room)
{
    json_t *lines = json_array();
    for (size_t at = 0, end; at < length; at = end + 1) {
        const uint8_t *newline = memchr(bytes + at, '\n', length - at);
        end = newline == NULL ? length : (size_t)(newline - bytes);
        (void)json_array_append_new(lines, json_loadb((const char *)bytes + at, end - at, 0, NULL));
    }
    if (json_array_size(lines) == 0) {
        (void)json_array_append_new(lines, json_object());
    }
    size_t n = json_array_size(lines), chosen = draw(n), used = 0;
    json_t *line = json_array_get(lines, chosen);
    switch (draw(8)) {
    case 0: (void)json_array_insert_new(lines, draw(n + 1), json_deep_copy(line)); break;
    case 1: (void)json_array_remove(lines, draw(n)); break;
    default:
        if (schema->fields == NULL) {
            (void)json_array_set_new(lines, chosen, make_any(line));
        } else {
            change_member(schema, line);
        }
        break;
    }
    json_array_foreach(lines, n, line)
    {
        size_t size = json_dumpb(line, (char *)bytes + used, room - used, JSON_COMPACT);
        if (size >= room - used) {
            break;
        }
        bytes[used + size] = '\n';
        used += size + 1;
    }
    json_decref(lines);
    return used;
}
