/* A released format never changes. This fails when a stored member is added without `.since`, removed, renamed or
 * resized, since an older controller would drop it or abort. Fix the schema: never edit the expected file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "controller/core/core.h"
#include "controller/core/format1/format1.h"
#include "controller/core/record.h"
#include "controller/core/schema.h"
#include "controller/service/daemon/formats.h"
#include "tests/unit/daemon/golden.h"

enum { SCHEMAS_MAX = 64 };

struct schemas {
    unsigned n;
    const struct schema *list[SCHEMAS_MAX];
};

static void add_schema(struct schemas *schemas, const struct schema *schema)
{
    for (unsigned i = 0; i < schemas->n; i++) {
        if (schemas->list[i] == schema) {
            return;
        }
    }
    assert_true(schemas->n < SCHEMAS_MAX);
    schemas->list[schemas->n++] = schema;
}

static void describe_values(FILE *out, const struct field *field, unsigned format)
{
    for (unsigned i = 0; field->names[i] != NULL; i++) {
        assert_true(i < FIELD_VALUES_MAX);
        unsigned since = field->values_since == NULL ? 0 : field->values_since[i];
        assert_true(since <= FORMAT_NEWEST);
        if (since <= format) {
            (void)fprintf(out, " %s", field->names[i]);
        }
    }
}

static void describe_field(FILE *out, const struct field *field, unsigned format)
{
    static const char *const types[] = {"", "bool", "u32", "u64", "i64", "lsn", "text", "enum", "struct"};
    (void)fprintf(out, "%s", field->name);
    if (field->count_max > 0) {
        assert_true(field->growth.since <= FORMAT_NEWEST);
        (void)fprintf(out, "[%u]", field->growth.since > format ? field->growth.count_max : field->count_max);
    }
    (void)fprintf(out, " %s", types[field->type]);
    if (field->type == FIELD_TYPE_TEXT) {
        (void)fprintf(out, " %zu", field->size);
    } else if (field->type == FIELD_TYPE_ENUM) {
        describe_values(out, field, format);
    } else if (field->type == FIELD_TYPE_STRUCT) {
        (void)fprintf(out, " %s", field->schema->name);
    } else if (field->limit > 0) {
        (void)fprintf(out, " below %u%s", field->limit, field->may_be_none ? " or none" : "");
    }
    (void)fputc('\n', out);
}

/* Everything that entries and snapshots of @format can contain, a line for each member. The caller frees it. */
static char *describe_format(unsigned format)
{
    struct schemas schemas = {.n = 2,
                              .list = {format == 1 ? &format1_entry_schema : &entry_schema,
                                       format == 1 ? &format1_record_schema : &record_schema}};
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    for (unsigned i = 0; i < schemas.n; i++) {
        for (const struct field *f = schemas.list[i]->fields; f->type != FIELD_TYPE_END; f++) {
            assert_true(f->since <= FORMAT_NEWEST);
            if (f->since > format) {
                continue;
            }
            (void)fprintf(out, "%s.", schemas.list[i]->name);
            describe_field(out, f, format);
            if (f->type == FIELD_TYPE_STRUCT) {
                add_schema(&schemas, f->schema);
            }
        }
    }
    assert_int_equal(fclose(out), 0);
    return text;
}

static void test_format_1_is_as_released(void **state)
{
    (void)state;
    char *text = describe_format(1);
    golden_expect("release-0.1.0/schema.txt", text);
    free(text);
}

static void test_format_2_is_as_released(void **state)
{
    (void)state;
    char *text = describe_format(2);
    golden_expect("release-0.2.0/schema.txt", text);
    free(text);
}

static void test_format_3_is_as_released(void **state)
{
    (void)state;
    char *text = describe_format(3);
    golden_expect("release-0.3.0/schema.txt", text);
    free(text);
}

static void test_format_4_is_as_released(void **state)
{
    (void)state;
    char *text = describe_format(4);
    golden_expect("release-0.4.0/schema.txt", text);
    free(text);
}

static void test_format_5_is_as_released(void **state)
{
    (void)state;
    char *text = describe_format(5);
    golden_expect("release-0.5.0/schema.txt", text);
    free(text);
}

enum colour { RED, GREEN, BLUE };
static const char *const colour_names[] = {"red", "green", "blue", NULL};

struct part {
    enum colour colour;
    uint32_t weight;
};
static const struct field part_fields[] = {
    FIELD_ENUM(struct part, colour, colour_names, FIELD_VALUES_SINCE([BLUE] = 3)),
    FIELD_U32(struct part, weight, .since = 2),
    FIELD_END,
};
static const struct schema part_schema = SCHEMA("part", struct part, part_fields);

struct whole {
    unsigned n_parts;
    struct part parts[3];
};
static const struct field whole_fields[] = {FIELD_STRUCTS(struct whole, parts, n_parts, part_schema),
                                            FIELD_END};
static const struct schema whole_schema = SCHEMA("whole", struct whole, whole_fields);

static void test_an_object_needs_the_format_of_what_it_uses(void **state)
{
    (void)state;
    const char *name = NULL;
    struct whole whole = {.n_parts = 1, .parts = {{GREEN, 0}, {RED, 5}, {BLUE, 0}}};
    assert_int_equal(fields_format(&whole_schema, &whole, NULL), 1);
    whole.n_parts = 2;
    assert_int_equal(fields_format(&whole_schema, &whole, &name), 2);
    assert_string_equal(name, "weight");
    whole.n_parts = 3;
    assert_int_equal(fields_format(&whole_schema, &whole, &name), 3);
    assert_string_equal(name, "blue");
}

static void test_more_than_four_frontends_need_format_3(void **state)
{
    (void)state;
    static struct entry entry = {.kind = ENTRY_SPEC};
    const char *name = NULL;
    entry.spec.settings.n_frontends = 4;
    assert_int_equal(fields_format(&entry_schema, &entry, NULL), 1);
    entry.spec.settings.n_frontends = 5;
    assert_int_equal(fields_format(&entry_schema, &entry, &name), 3);
    assert_string_equal(name, "more than 4 frontends");
}

static void test_a_restore_needs_format_4(void **state)
{
    (void)state;
    static const struct entry entry = {.kind = ENTRY_BEGIN, .recovery.restores = true};
    static const struct request request = {.kind = REQUEST_FAILOVER, .restored_identifier = 7};
    assert_int_equal(fields_format(&entry_schema, &entry, NULL), 4);
    assert_int_equal(fields_format(&request_schema, &request, NULL), 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_format_1_is_as_released),
        cmocka_unit_test(test_format_2_is_as_released),
        cmocka_unit_test(test_format_3_is_as_released),
        cmocka_unit_test(test_format_4_is_as_released),
        cmocka_unit_test(test_format_5_is_as_released),
        cmocka_unit_test(test_an_object_needs_the_format_of_what_it_uses),
        cmocka_unit_test(test_more_than_four_frontends_need_format_3),
        cmocka_unit_test(test_a_restore_needs_format_4),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
