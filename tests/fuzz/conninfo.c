#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/pg_conninfo.h"
#include "controller/act/steps/conninfo.h"
#include "controller/act/steps/settings.h"
#include "tests/fuzz/fuzz.h"

/* Whatever our libpq accepts must mean the same to us. */
static void compare_with_libpq(const char *text, const struct pg_conninfo *parsed)
{
    PQconninfoOption *options = PQconninfoParse(text, NULL);
    /* libpq turns this obsolete keyword into sslmode. */
    bool has_alias = pg_conninfo_get(parsed, "requiressl") != NULL;
    for (const PQconninfoOption *it = options; it != NULL && it->keyword != NULL && !has_alias; it++) {
        const char *value = pg_conninfo_get(parsed, it->keyword);
        assert(it->val == NULL ? value == NULL : value != NULL && strcmp(value, it->val) == 0);
    }
    PQconninfoFree(options);
}

/* A frozen standby must be left with no way to a server, and no name. */
static void check_parking(const char *text)
{
    static struct record record;
    char parked[CONNINFO_SIZE];
    struct pg_conninfo options;
    (void)conninfo_park(&record, NULL, text, PARK_DETACHED, parked, sizeof parked);
    assert(conninfo_is_parked(parked, PARK_DETACHED));
    assert(pg_conninfo_parse(parked, &options));
    const char *address = pg_conninfo_get(&options, "hostaddr");
    assert((address == NULL || address[0] == '\0') && pg_conninfo_get(&options, "application_name") == NULL);
}

void fuzz_conninfo(const uint8_t *bytes, size_t length)
{
    char *text = strndup((const char *)bytes, length < CONNINFO_SIZE ? length : CONNINFO_SIZE - 1);
    char first[2 * PG_CONNINFO_TEXT_SIZE], second[sizeof first];
    struct pg_conninfo parsed;
    assert(text != NULL);
    if (pg_conninfo_parse(text, &parsed)) {
        compare_with_libpq(text, &parsed);
        assert(pg_conninfo_format(&parsed, first, sizeof first));
        assert(pg_conninfo_parse(first, &parsed));
        assert(pg_conninfo_format(&parsed, second, sizeof second));
        assert(strcmp(first, second) == 0);
    }
    check_parking(text);
    free(text);
}
