#include "controller/core/schema.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "controller/core/core.h"

static void fill_one(const struct field *field, char *value, unsigned *seed);

/* Every member gets a value of its own that is not zero, every list its full length. */
static void fill(const struct schema *schema, char *object, unsigned *seed)
{
    for (const struct field *f = schema->fields; f->type != FIELD_TYPE_END; f++) {
        unsigned count = f->count_max == 0 ? 1 : f->count_max;
        for (unsigned i = 0; i < count; i++) {
            fill_one(f, object + f->offset + i * f->size, seed);
        }
        if (f->count_max != 0 && !f->uncounted) {
            (void)memcpy(object + f->count_offset, &f->count_max, sizeof f->count_max);
        }
    }
}

static void fill_one(const struct field *field, char *value, unsigned *seed)
{
    int word = 0;
    uint64_t number = field->limit == 0 ? ++*seed : 1 + ++*seed % (field->limit - 1);
    switch (field->type) {
    case FIELD_TYPE_BOOL: *(bool *)value = true; break;
    case FIELD_TYPE_U32:
    case FIELD_TYPE_U64:
    case FIELD_TYPE_I64:
    case FIELD_TYPE_LSN: (void)memcpy(value, &number, field->size); break;
    case FIELD_TYPE_TEXT: (void)memset(value, 'a' + (int)(number % 26), field->size - 1); break;
    case FIELD_TYPE_ENUM:
        while (field->names[word + 1] != NULL) {
            word++;
        }
        assert_int_not_equal(word, 0);
        (void)memcpy(value, &word, sizeof word);
        break;
    case FIELD_TYPE_STRUCT: fill(field->schema, value, seed); break;
    case FIELD_TYPE_JSON:
    case FIELD_TYPE_END: fail();
    }
}

static void check_round_trip(const struct schema *schema)
{
    unsigned seed = 0;
    char *object = calloc(1, schema->size);
    char *back = calloc(1, schema->size);
    fill(schema, object, &seed);
    char *text = fields_to_text(schema, object);
    assert_non_null(text);
    struct error err = {0};
    if (fields_from_text(schema, text, strlen(text), back, &err) != ERR_OK) {
        fail_msg("%s: %s", schema->name, err.message);
    }
    assert_memory_equal(object, back, schema->size);
    free(text);
    free(back);
    free(object);
}

static size_t alignment(const struct schema *schema);

static size_t field_alignment(const struct field *field)
{
    switch (field->type) {
    case FIELD_TYPE_BOOL:
    case FIELD_TYPE_TEXT: return 1;
    case FIELD_TYPE_U32:
    case FIELD_TYPE_ENUM: return sizeof(uint32_t);
    case FIELD_TYPE_U64:
    case FIELD_TYPE_I64:
    case FIELD_TYPE_LSN: return sizeof(uint64_t);
    case FIELD_TYPE_STRUCT: return alignment(field->schema);
    case FIELD_TYPE_JSON:
    case FIELD_TYPE_END: break;
    }
    fail();
    return 0;
}

static size_t alignment(const struct schema *schema)
{
    size_t most = 1;
    for (const struct field *f = schema->fields; f->type != FIELD_TYPE_END; f++) {
        most = field_alignment(f) > most ? field_alignment(f) : most;
    }
    return most;
}

static size_t round_up(size_t offset, size_t to)
{
    return (offset + to - 1) / to * to;
}

static void check_no_gap(const struct schema *schema)
{
    size_t end = 0;
    for (const struct field *f = schema->fields; f->type != FIELD_TYPE_END; f++) {
        if (f->count_max != 0 && !f->uncounted) {
            assert_int_equal(f->count_offset, round_up(end, sizeof(unsigned)));
            end = f->count_offset + sizeof(unsigned);
        }
        if (f->offset != round_up(end, field_alignment(f))) {
            fail_msg("%s: a member before \"%s\" has no field", schema->name, f->name);
        }
        end = f->offset + f->size * (f->count_max == 0 ? 1 : f->count_max);
    }
    if (round_up(end, alignment(schema)) != schema->size) {
        fail_msg("%s: its last member has no field", schema->name);
    }
}

#define SCHEMAS(X)                                                                                           \
    X(position)                                                                                              \
    X(spec)                                                                                                  \
    X(node_spec)                                                                                             \
    X(frontend_spec)                                                                                         \
    X(settings)                                                                                              \
    X(rule)                                                                                                  \
    X(restart_step)                                                                                          \
    X(restart)                                                                                               \
    X(schedule)                                                                                              \
    X(record)                                                                                                \
    X(node)                                                                                                  \
    X(frozen)                                                                                                \
    X(timeline)                                                                                              \
    X(recovery)                                                                                              \
    X(hook_result)                                                                                           \
    X(entry)                                                                                                 \
    X(observation)                                                                                           \
    X(sender)                                                                                                \
    X(request)                                                                                               \
    X(result)                                                                                                \
    X(command)

static void test_every_struct_reads_what_it_writes(void **state)
{
    (void)state;
#define X(name) check_round_trip(&name##_schema);
    SCHEMAS(X)
#undef X
}

/* A member added to a struct and forgotten in its table would be lost on its way to the other controllers.
 * (One that fits into padding escapes this test, and is for test_through_json.sh.) */
static void test_tables_leave_no_gap(void **state)
{
    (void)state;
#define X(name) check_no_gap(&name##_schema);
    SCHEMAS(X)
#undef X
}

/* What a hook prints reaches the record through the leader's log; it must not be able to stop an entry. */
static void test_text_that_is_not_utf8_is_written_as_ascii(void **state)
{
    (void)state;
    struct hook_result result = {.output = "caf\xe9 closed"};
    struct hook_result back;
    char *text = fields_to_text(&hook_result_schema, &result);
    assert_non_null(text);
    assert_int_equal(fields_from_text(&hook_result_schema, text, strlen(text), &back, NULL), ERR_OK);
    assert_string_equal(back.output, "caf? closed");
    free(text);
}

/* The core takes these numbers for places in its arrays, and for bits. */
static void test_node_that_no_record_has_room_for_is_refused(void **state)
{
    (void)state;
    static const struct {
        const struct schema *schema;
        const char *text;
        int code;
    } cases[] = {
        {&record_schema, "{\"primary\": 15}", ERR_OK},
        {&record_schema, "{\"primary\": 16}", ERR_INVALID},
        {&record_schema, "{\"primary\": 4294967295}", ERR_OK},
        {&record_schema, "{\"recovery\": {\"candidate\": 4294967294}}", ERR_INVALID},
        {&entry_schema, "{\"rule\": {\"names\": [0, 15]}}", ERR_OK},
        {&entry_schema, "{\"rule\": {\"names\": [0, 16]}}", ERR_INVALID},
        {&entry_schema, "{\"rule\": {\"primary\": 4294967295}}", ERR_INVALID},
        {&command_schema, "{\"upstream\": 16}", ERR_INVALID},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const char *text = cases[i].text;
        void *object = malloc(cases[i].schema->size);
        if (fields_from_text(cases[i].schema, text, strlen(text), object, NULL) != cases[i].code) {
            fail_msg("%s", text);
        }
        free(object);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_struct_reads_what_it_writes),
        cmocka_unit_test(test_tables_leave_no_gap),
        cmocka_unit_test(test_text_that_is_not_utf8_is_written_as_ascii),
        cmocka_unit_test(test_node_that_no_record_has_room_for_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
