#define _GNU_SOURCE
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/address.h"
#include "base/units.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/lineage.h"
#include "controller/act/steps/settings.h"
#include "controller/core/schema.h"
#include "controller/diagnosis/check/check.h"
#include "controller/service/config/config.h"
#include "controller/service/config/specification.h"
#include "tests/fuzz/fuzz.h"

static char *copy_text(const uint8_t *bytes, size_t length)
{
    char *text = calloc(1, length + 1);
    assert(text != NULL);
    (void)memcpy(text, bytes, length);
    return text;
}

/* Which struct it is, the one member at the top says: {"entry": {…}}. */
#define STRUCT(of)                                                                                           \
    {                                                                                                        \
        .name = #of, .type = FIELD_TYPE_STRUCT, .schema = &of##_schema                                       \
    }
static const struct field struct_fields[] = {STRUCT(entry),   STRUCT(record),  STRUCT(observation),
                                             STRUCT(request), STRUCT(command), STRUCT(result),
                                             STRUCT(finding), FIELD_END};
const struct schema fuzz_json_schema = {.name = "struct", .fields = struct_fields};

/* What one controller writes another one reads, and both hold the same then. */
static void check_struct(const struct schema *schema, const json_t *json)
{
    struct error err = {0};
    void *object = calloc(1, schema->size);
    assert(object != NULL);
    const char *unknown = fields_find_unknown(schema, json);
    assert(unknown == NULL ||
           strlen(unknown) < SIZE_MAX); /* It points into json: the sanitizer checks that. */
    if (fields_decode(schema, json, object, &err) == ERR_OK) {
        char *text = fields_to_text(schema, object);
        assert(text != NULL && fields_from_text(schema, text, strlen(text), object, &err) == ERR_OK);
        char *again = fields_to_text(schema, object);
        assert(strcmp(text, again) == 0);
        free(text);
        free(again);
    }
    free(object);
}

void fuzz_json(const uint8_t *bytes, size_t length)
{
    json_t *json = json_loadb((const char *)bytes, length, JSON_DISABLE_EOF_CHECK, NULL);
    for (const struct field *field = struct_fields; field->type != FIELD_TYPE_END; field++) {
        if (json_object_get(json, field->name) != NULL) {
            check_struct(field->schema, json_object_get(json, field->name));
        }
    }
    json_decref(json);
}

void fuzz_apply(const uint8_t *bytes, size_t length)
{
    static struct record record;
    static struct entry entry;
    char *text = copy_text(bytes, length), *rest = text, *line;
    struct error err = {0};
    record_init(&record);
    while ((line = strsep(&rest, "\n")) != NULL) {
        if (fields_from_text(&entry_schema, line, strlen(line), &entry, &err) == ERR_OK) {
            entry.version = record.version;
            (void)record_apply(&record, &entry);
        }
    }
    char *snapshot = fields_to_text(&record_schema, &record); /* One that is refused ends all controllers. */
    assert(fields_from_text(&record_schema, snapshot, strlen(snapshot), &record, &err) == ERR_OK);
    free(snapshot);
    free(text);
}

void fuzz_config(const uint8_t *bytes, size_t length)
{
    static struct config config;
    char path[32];
    struct error err = {0};
    int file = memfd_create("pgregent.yaml", MFD_CLOEXEC);
    assert(file >= 0 && write(file, bytes, length) == (ssize_t)length);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    (void)config_load(path, &config, &err);
    (void)close(file);
}

void fuzz_spec(const uint8_t *bytes, size_t length)
{
    static struct spec spec, again;
    struct error err = {0};
    if (spec_parse((const char *)bytes, length, "input", &spec, &err) == ERR_OK) {
        char *text = spec_write(&spec);
        assert(text != NULL && spec_parse(text, strlen(text), "again", &again, &err) == ERR_OK);
        assert(again.n_nodes == spec.n_nodes &&
               strcmp(again.settings.rewind_user, spec.settings.rewind_user) == 0);
        free(text);
    }
}

void fuzz_words(const uint8_t *bytes, size_t length)
{
    char *text = copy_text(bytes, length), host[HOST_SIZE], lsn_text[LSN_TEXT_SIZE];
    uint64_t lsn, again, value;
    uint16_t port;
    if (lsn_parse(text, &lsn)) {
        assert(lsn_parse(lsn_format(lsn, lsn_text, sizeof lsn_text), &again) && again == lsn);
    }
    struct stamp stamp;
    (void)stamp_parse(text, &stamp);
    struct timeline timelines[4];
    assert(history_parse(text, 7, timelines, 4) <= 4);
    char conninfo[CONNINFO_SIZE];
    assert(strlen(conninfo_show(text, conninfo, sizeof conninfo)) < sizeof conninfo);
    assert(strlen(conninfo_lost(text, "host=pg1", lsn_text, sizeof lsn_text)) < sizeof lsn_text);
    (void)address_parse(text, host, sizeof host, &port);
    char units[UNITS_TEXT_SIZE];
    if (duration_parse(text, &value)) {
        assert(duration_parse(duration_format(value, units, sizeof units), &again) && again == value);
    }
    if (size_parse(text, &value)) {
        assert(size_parse(size_format(value, units, sizeof units), &again) && again == value);
    }
    free(text);
}
