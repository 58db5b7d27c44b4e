#include "cluster/branch.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/json_stream.h"
#include "base/text.h"

#define LAST_MS INT64_C(253402300799999) /* The year 9999 ends. */

char *origin_format(const struct origin *origin, char ret_text[ORIGIN_SIZE])
{
    return text_format(ret_text, ORIGIN_SIZE, ORIGIN_PREFIX "%" PRId64 "-%08" PRIx32 "-%s-%s-%" PRIu32 "%s%s",
                       origin->from_ms, origin->nonce, origin->fork, origin->mixed, origin->source_id,
                       *origin->source != '\0' ? "-" : "", origin->source);
}

bool origin_parse(const char *text, struct origin *ret_origin)
{
    char from[16], nonce[9], id[11], again[ORIGIN_SIZE];
    struct origin origin = {0};
    *ret_origin = origin;
    if (sscanf(text, ORIGIN_PREFIX "%15[0-9]-%8[0-9a-f]-%24[0-9A-F]-%24[0-9A-F]-%10[0-9]-%31s", from, nonce,
               origin.fork, origin.mixed, id, origin.source) < 5) {
        return false;
    }
    origin.from_ms = strtoll(from, NULL, 10);
    origin.nonce = (uint32_t)strtoul(nonce, NULL, 16);
    origin.source_id = (uint32_t)strtoul(id, NULL, 10);
    if (origin.from_ms > LAST_MS || strlen(origin.fork) != strlen(NO_SEGMENT) ||
        strlen(origin.mixed) != strlen(NO_SEGMENT) || !branch_is_name(origin.source) ||
        strcmp(origin_format(&origin, again), text) != 0) {
        return false;
    }
    *ret_origin = origin;
    return true;
}

char *branch_name(const char *text, char ret_name[BRANCH_NAME_SIZE])
{
    struct origin origin;
    struct tm utc;
    *ret_name = '\0';
    if (origin_parse(text, &origin) && origin.from_ms != 0) {
        const time_t seconds = (time_t)(origin.from_ms / 1000);
        (void)strftime(ret_name, BRANCH_NAME_SIZE, "%Y%m%d-%H%M%S", gmtime_r(&seconds, &utc));
        text_append(ret_name, BRANCH_NAME_SIZE, "-%08" PRIx32, origin.nonce);
    }
    return ret_name;
}

bool branch_is_name(const char *name)
{
    const size_t length = strspn(name, "0123456789abcdef-");
    return name[length] == '\0' &&
           (length == 0 || (length == strlen("20270131-140500-0123abcd") && *name != '-'));
}

int64_t branch_begin_ms(const char *text)
{
    struct origin origin;
    (void)origin_parse(text, &origin);
    return origin.from_ms;
}

char *branch_locate(const char *location, const char *stanza, const char *name, char ret_location[PATH_MAX])
{
    if (*name == '\0') {
        return text_format(ret_location, PATH_MAX, "%s", location);
    }
    return text_format(ret_location, PATH_MAX, "%s%sbranch/%s/%s", location,
                       ends_with(location, "/") ? "" : "/", stanza, name);
}

char *branch_path(const json_t *definition, const char *name, char ret_path[PATH_MAX])
{
    return branch_locate(json_text_at(json_object_get(definition, "options"), "repo1-path"),
                         json_text_at(definition, "stanza"), name, ret_path);
}
