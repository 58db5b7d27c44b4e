#include "base/timestamp.h"

#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/units.h"

enum { DAY_S = 24 * 3600 };
static const int64_t last_ms = INT64_C(253402300799999); /* The end of the year 9999. */

/* What a text says. */
struct parts {
    struct tm tm;
    int ms;
    bool has_date, has_zone;
    int offset_s; /* East of UTC. */
};

/* Each take_*() moves @at past what it has read, and leaves it alone otherwise. */
static bool take_char(const char **at, const char *any_of)
{
    bool found = **at != '\0' && strchr(any_of, **at) != NULL;
    *at += found;
    return found;
}

static bool take_number(const char **at, size_t least_digits, size_t most_digits, int limit, int *ret_number)
{
    size_t n = strspn(*at, "0123456789");
    int number = 0;
    n = n < most_digits ? n : most_digits;
    for (size_t i = 0; i < n; i++) {
        number = number * 10 + ((*at)[i] - '0');
    }
    if (n < least_digits || number > limit) {
        return false;
    }
    *at += n;
    *ret_number = number;
    return true;
}

static bool take_date(const char **at, struct tm *tm)
{
    const char *next = *at;
    int year, month, day;
    if (!take_number(&next, 4, 4, 9999, &year) || year < 1970 || !take_char(&next, "-") ||
        !take_number(&next, 2, 2, 12, &month) || !take_char(&next, "-") ||
        !take_number(&next, 2, 2, 31, &day) || !take_char(&next, "Tt ")) {
        return false;
    }
    *tm = (struct tm){.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day};
    (void)timegm(tm); /* It turns February 30 into a day of March. */
    *at = tm->tm_mon == month - 1 ? next : *at;
    return tm->tm_mon == month - 1;
}

static bool read_zone(const char *at, struct parts *parts)
{
    int hours, minutes = 0;
    parts->has_zone = *at != '\0';
    if (!parts->has_zone) {
        return true;
    }
    (void)take_char(&at, " ");
    if (strcasecmp(at, "Z") == 0 || strcasecmp(at, "UTC") == 0) {
        return true;
    }
    int sign = *at == '-' ? -1 : 1;
    if (!take_char(&at, "+-") || !take_number(&at, 2, 2, 23, &hours) ||
        ((take_char(&at, ":") || *at != '\0') && !take_number(&at, 2, 2, 59, &minutes))) {
        return false;
    }
    parts->offset_s = sign * (hours * 3600 + minutes * 60);
    return *at == '\0';
}

static bool read_parts(const char *at, struct parts *ret_parts)
{
    struct tm *tm = &ret_parts->tm;
    *ret_parts = (struct parts){0};
    ret_parts->has_date = take_date(&at, tm);
    if (!take_number(&at, 1, 2, 23, &tm->tm_hour) || !take_char(&at, ":") ||
        !take_number(&at, 2, 2, 59, &tm->tm_min)) {
        return false;
    }
    if (take_char(&at, ":")) {
        if (!take_number(&at, 2, 2, 59, &tm->tm_sec)) {
            return false;
        }
        if (take_char(&at, ".")) {
            const char *digits = at;
            for (int weight = 100; take_char(&at, "0123456789"); weight /= 10) {
                ret_parts->ms += weight * (at[-1] - '0');
            }
            if (at == digits) {
                return false;
            }
        }
    }
    return read_zone(at, ret_parts);
}

/* mktime() guesses where the clock is changed, so try the offsets of the day before and after. @ret_ms is the latest
 * time that could be meant, whatever the result. */
static enum timestamp_result locate(const struct parts *parts, int64_t *ret_ms)
{
    struct tm tm = parts->tm;
    const time_t shown = timegm(&tm);
    time_t found[2] = {shown - parts->offset_s, shown - parts->offset_s};
    bool is_right[2] = {true, true};
    for (int i = 0; !parts->has_zone && i < 2; i++) {
        const time_t near = shown + (i == 0 ? -DAY_S : DAY_S);
        found[i] = shown - localtime_r(&near, &tm)->tm_gmtoff;
        is_right[i] = found[i] + localtime_r(&found[i], &tm)->tm_gmtoff == shown;
    }
    *ret_ms = (int64_t)found[is_right[1]] * 1000 + parts->ms;
    if (*ret_ms < 0 || *ret_ms > last_ms) {
        return TIMESTAMP_INVALID;
    }
    if (!is_right[0] && !is_right[1]) {
        return TIMESTAMP_SKIPPED;
    }
    return is_right[0] && is_right[1] && found[0] != found[1] ? TIMESTAMP_AMBIGUOUS : TIMESTAMP_OK;
}

static enum timestamp_result locate_next(struct parts *parts, int64_t now_ms, int64_t *ret_ms)
{
    const time_t now = (time_t)(now_ms / 1000) + parts->offset_s;
    struct tm today;
    (void)(parts->has_zone ? gmtime_r(&now, &today) : localtime_r(&now, &today));
    parts->tm.tm_year = today.tm_year;
    parts->tm.tm_mon = today.tm_mon;
    parts->tm.tm_mday = today.tm_mday;
    enum timestamp_result result = locate(parts, ret_ms);
    if (*ret_ms <= now_ms) {
        parts->tm.tm_mday++;
        result = locate(parts, ret_ms);
    }
    return result;
}

bool timestamp_parse(const char *text, int64_t *ret_ms)
{
    struct parts parts;
    return read_parts(text, &parts) && parts.has_date && parts.has_zone &&
           locate(&parts, ret_ms) == TIMESTAMP_OK;
}

enum timestamp_result timestamp_resolve(const char *text, int64_t now_ms, int64_t *ret_ms)
{
    struct parts parts;
    uint64_t duration_ms;
    if (*text == '+') {
        if (!duration_parse(text + 1, &duration_ms) || duration_ms > (uint64_t)(last_ms - now_ms)) {
            return TIMESTAMP_INVALID;
        }
        *ret_ms = now_ms + (int64_t)duration_ms;
        return TIMESTAMP_OK;
    }
    if (!read_parts(text, &parts)) {
        return TIMESTAMP_INVALID;
    }
    tzset();
    return parts.has_date ? locate(&parts, ret_ms) : locate_next(&parts, now_ms, ret_ms);
}
