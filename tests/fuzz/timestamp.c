#include "base/timestamp.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "tests/fuzz/fuzz.h"

void fuzz_timestamp(const uint8_t *bytes, size_t length)
{
    static const int64_t now_ms = INT64_C(1774740000000); /* Shortly before this zone's clocks go forward. */
    char *text = allocate(length + 1), formatted[CLOCK_TEXT_SIZE];
    int64_t at_ms = 0, again_ms = 0;
    if (length > 0) {
        (void)memcpy(text, bytes, length);
    }
    (void)setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    enum timestamp_result result = timestamp_resolve(text, now_ms, &at_ms);
    if (timestamp_parse(text, &again_ms)) {
        assert(result == TIMESTAMP_OK && again_ms == at_ms);
    }
    if (timestamp_read(text, &again_ms) == TIMESTAMP_OK) {
        assert(result == TIMESTAMP_OK && again_ms / 1000 == at_ms);
    }
    if (result == TIMESTAMP_OK) { /* The API reads what the command line sends it. */
        bool is_read = timestamp_parse(clock_format(at_ms, formatted, sizeof formatted), &again_ms);
        assert(is_read && again_ms == at_ms);
        assert(strchr(text, '-') != NULL || at_ms >= now_ms);
    }
    free(text);
}
