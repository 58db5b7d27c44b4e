#include "base/timestamp.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/text.h"
#include "base/units.h"
#include "base/zone.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

enum { DAY_S = 24 * 3600 };
static const int64_t last_ms = INT64_C(253402300799999); /* The end of the year 9999. */

/* What a text says. */
struct parts {
    struct tm tm;
    int us;
    bool has_date;
    const char *zone; /* The rest of the text. */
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

/* @ret_s is east of UTC. */
static bool read_offset(const char *at, int *ret_s)
{
    int hours, minutes = 0;
    const int sign = *at == '-' ? -1 : 1;
    *ret_s = 0;
    if (strncasecmp(at, "UTC", 3) == 0 || strncasecmp(at, "GMT", 3) == 0) {
        return at[3 + strspn(at + 3, "+-0:")] == '\0';
    }
    if (strcasecmp(at, "Z") == 0) {
        return true;
    }
    if (!take_char(&at, "+-") || !take_number(&at, 1, 2, 23, &hours) ||
        ((take_char(&at, ":") || *at != '\0') && !take_number(&at, 2, 2, 59, &minutes))) {
        return false;
    }
    *ret_s = sign * (hours * 3600 + minutes * 60);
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
            for (int weight = 100000; take_char(&at, "0123456789"); weight /= 10) {
                ret_parts->us += weight * (at[-1] - '0');
            }
            if (at == digits) {
                return false;
            }
        }
    }
    ret_parts->zone = at + (*at == ' ' && at[1] != '\0');
    return true;
}

/* --- Zones */

/* The moments at which a clock shows one time. */
struct moments {
    time_t shown, found; /* @shown is that time as if it were UTC. */
    bool is_found, are_several;
};

static void add_moment(struct moments *moments, time_t moment)
{
    moments->are_several |= moments->is_found && moment != moments->found;
    moments->found = moments->is_found && moments->found > moment ? moments->found : moment;
    moments->is_found = true;
}

static bool is_called(time_t moment, const char *abbreviation)
{
    struct tm tm;
    return strcasecmp(localtime_r(&moment, &tm)->tm_zone, abbreviation) == 0;
}

/* In the present zone. mktime() guesses where the clock is changed, so try the offsets of the day before and after.
 * @abbreviation may be NULL. Returns whether there is any. */
static bool add_moments(struct moments *moments, const char *abbreviation)
{
    bool is_any = false;
    for (time_t near = moments->shown - DAY_S; near <= moments->shown + DAY_S; near += 2 * (time_t)DAY_S) {
        struct tm tm;
        const time_t moment = moments->shown - localtime_r(&near, &tm)->tm_gmtoff;
        if (moment + localtime_r(&moment, &tm)->tm_gmtoff == moments->shown &&
            (abbreviation == NULL || is_called(moment, abbreviation))) {
            add_moment(moments, moment);
            is_any = true;
        }
    }
    return is_any;
}

/* An abbreviation must mean one moment in all zones that use it. That includes those that use it in the other half of
 * the year, because people write CET in July too. */
static enum timestamp_result search_zones(const char *name, struct moments *moments)
{
    char line[256], zone[ZONE_SIZE];
    bool is_in_season = false, is_named = false;
    FILE *table = fopen(ZONE_DIRECTORY "zone.tab", "re");
    while (table != NULL && !is_named && fgets(line, sizeof line, table) != NULL) {
        if (*line != '#' && sscanf(line, "%*s %*s %63s", zone) == 1) {
            zone_enter(zone);
            is_named = strcasecmp(zone, name) == 0;
            if (add_moments(moments, name)) {
                is_in_season = true;
            } else if (is_called(moments->shown - 182 * (time_t)DAY_S, name)) {
                (void)add_moments(moments, NULL);
            }
        }
    }
    if (table != NULL) {
        (void)fclose(table);
    }
    if (!is_named && moments->is_found) {
        return is_in_season && !moments->are_several ? TIMESTAMP_OK : TIMESTAMP_ABBREVIATION;
    }
    if (!is_named) { /* The table lacks aliases, such as US/Eastern. */
        if (!zone_exists(name)) {
            return TIMESTAMP_INVALID;
        }
        zone_enter(name);
    }
    (void)add_moments(moments, NULL);
    return TIMESTAMP_OK;
}

static enum timestamp_result find_moments(const char *zone, struct moments *moments)
{
    int offset_s;
    const char *number = zone + strcspn(zone, "0123456789");
    if (read_offset(zone, &offset_s)) {
        add_moment(moments, moments->shown - offset_s);
        return TIMESTAMP_OK;
    }
    tzset();
    /* This host's logs have the abbreviations of its own zone. */
    if (add_moments(moments, *zone != '\0' ? zone : NULL) || *zone == '\0') {
        return TIMESTAMP_OK;
    }
    const size_t letters = strspn(zone, LETTERS);
    if (letters == 0 || (letters == 2 && strchr("Mm", zone[1]) != NULL) ||
        strlen(zone) >= ZONE_SIZE) { /* "PM" */
        return TIMESTAMP_INVALID;
    }
    if (*number != '\0' && strchr("+-", number[-1]) != NULL) {
        return TIMESTAMP_POSIX_ZONE;
    }
    if (zone[strspn(zone, LETTERS "0123456789/_-")] != '\0') {
        return TIMESTAMP_INVALID;
    }
    const char *own = getenv("TZ"), *kept = own != NULL ? TEXT("%s", own) : NULL;
    const enum timestamp_result result = search_zones(zone, moments);
    zone_enter(kept);
    return result == TIMESTAMP_INVALID && *number != '\0' ? TIMESTAMP_POSIX_ZONE : result;
}

/* @ret_us is about the latest time that could be meant, whatever the result. */
static enum timestamp_result locate(const struct parts *parts, int64_t *ret_us)
{
    struct tm tm = parts->tm;
    struct moments moments = {.shown = timegm(&tm)};
    const enum timestamp_result result = find_moments(parts->zone, &moments);
    *ret_us = (int64_t)(moments.is_found ? moments.found : moments.shown) * 1000000 + parts->us;
    return result != TIMESTAMP_OK                    ? result
           : *ret_us < 0 || *ret_us / 1000 > last_ms ? TIMESTAMP_INVALID
           : !moments.is_found                       ? TIMESTAMP_SKIPPED
           : moments.are_several                     ? TIMESTAMP_AMBIGUOUS
                                                     : TIMESTAMP_OK;
}

/* --- Whole texts */

bool timestamp_parse(const char *text, int64_t *ret_ms)
{
    struct parts parts;
    int offset_s;
    int64_t us;
    if (!read_parts(text, &parts) || !parts.has_date || !read_offset(parts.zone, &offset_s) ||
        locate(&parts, &us) != TIMESTAMP_OK) {
        return false;
    }
    *ret_ms = us / 1000;
    return true;
}

enum timestamp_result timestamp_read(const char *text, int64_t *ret_us)
{
    struct parts parts;
    return !read_parts(text, &parts) || !parts.has_date ? TIMESTAMP_INVALID
           : *parts.zone == '\0'                        ? TIMESTAMP_NO_ZONE
                                                        : locate(&parts, ret_us);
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
    if (!parts.has_date) { /* From yesterday in UTC on, which may be today in the zone. */
        const time_t yesterday = (time_t)(now_ms / 1000) - DAY_S;
        struct tm day;
        parts.tm.tm_year = gmtime_r(&yesterday, &day)->tm_year;
        parts.tm.tm_mday = day.tm_yday + 1;
    }
    for (int64_t us;; parts.tm.tm_mday++) {
        const enum timestamp_result result = locate(&parts, &us);
        *ret_ms = us / 1000;
        if (parts.has_date || *ret_ms > now_ms) {
            return result;
        }
    }
}

enum timestamp_result timestamp_resolve_start(const char *text, int64_t now_ms, int64_t *ret_ms)
{
    const enum timestamp_result result = timestamp_resolve(text, now_ms, ret_ms);
    if (result != TIMESTAMP_SKIPPED && result != TIMESTAMP_AMBIGUOUS) {
        return result;
    }
    /* Only the day after it has an exact time. From there, six more days keep the day of the week. */
    int64_t next_ms;
    const enum timestamp_result next = timestamp_resolve(text, *ret_ms, &next_ms);
    return next == TIMESTAMP_OK ? timestamp_resolve(text, next_ms + DAY_S * INT64_C(5500), ret_ms) : result;
}

bool timestamp_find_zone(const char *text, char ret_name[ZONE_SIZE])
{
    struct parts parts;
    return read_parts(text, &parts) && zone_find(parts.zone, ret_name);
}

const char *timestamp_explain(enum timestamp_result result)
{
    static const char *const causes[] = {
        [TIMESTAMP_NO_ZONE] = "has no time zone",
        [TIMESTAMP_SKIPPED] = "does not exist, because the clocks go forward that day",
        [TIMESTAMP_AMBIGUOUS] = "occurs twice, because the clocks go back that day",
        [TIMESTAMP_ABBREVIATION] = "is ambiguous: that abbreviation means several zones, or is out of season",
        [TIMESTAMP_POSIX_ZONE] =
            "is ambiguous: UTC+1 is east of Greenwich in a calendar, and west of it to PostgreSQL"};
    return causes[result];
}
