#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "controller/core/schema.h"
#include "controller/service/daemon/migration.h"
#include "tests/fuzz/fuzz.h"

/* Entries of release 0.1.0, one a line. Every state that they lead to converts into one that a snapshot can hold. */
void fuzz_format1(const uint8_t *bytes, size_t length)
{
    static struct record record;
    struct format1 *state = format1_new();
    json_int_t version = 0;
    for (size_t at = 0, end; at < length; at = end + 1) {
        const uint8_t *newline = memchr(bytes + at, '\n', length - at);
        end = newline == NULL ? length : (size_t)(newline - bytes);
        json_t *entry = json_loadb((const char *)bytes + at, end - at, 0, NULL);
        (void)json_object_set_new(entry, "version", json_integer(version));
        if (format1_apply(state, entry)) {
            version++;
            migration_convert(state, &record);
            json_t *snapshot = fields_encode(&record_schema, &record);
            assert(fields_decode(&record_schema, snapshot, &record, NULL) == ERR_OK);
            json_decref(snapshot);
        }
        json_decref(entry);
    }
    free(state);
}
