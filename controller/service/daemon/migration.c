#include "controller/service/daemon/migration.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "controller/core/convert.h"
#include "controller/core/schema.h"

/* @ret_shared, unless it is NULL, gets the members that both formats have, as they are before the conversion. */
static void convert(const struct format1 *state, struct record *ret_record, struct record *ret_shared)
{
    struct format1_export export = format1_export(state);
    if (fields_decode(&record_schema, export.record, ret_record, NULL) != ERR_OK) {
        abort(); /* The core's schema has narrowed a released member. */
    }
    json_decref(export.record);
    if (ret_shared != NULL) {
        *ret_shared = *ret_record;
    }
    record_convert(ret_record, export.settled_rule_number, export.trusted_rule_number);
}

void migration_view(const struct format1 *state, struct record *ret_record)
{
    struct record *converted = allocate(sizeof *converted);
    convert(state, converted, ret_record);
    ret_record->n_timelines = converted->n_timelines;
    (void)memcpy(ret_record->timelines, converted->timelines, sizeof converted->timelines);
    ret_record->chosen_rule_number = converted->chosen_rule_number;
    free(converted);
}

void migration_convert(const struct format1 *state, struct record *ret_record)
{
    convert(state, ret_record, NULL);
}
