#include "base/zone.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "base/text.h"

#define SMALL_LETTERS   "abcdefghijklmnopqrstuvwxyz"
#define NAME_CHARACTERS SMALL_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/_+-"

enum { DAY_S = 24 * 3600 };

void zone_enter(const char *name)
{
    (void)(name != NULL ? setenv("TZ", name, 1) : unsetenv("TZ"));
    tzset();
}

static char *read_first_line(const char *path, char *ret_line, int size)
{
    FILE *file = fopen(path, "re");
    if (file == NULL || fgets(ret_line, size, file) == NULL) {
        *ret_line = '\0';
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    ret_line[strcspn(ret_line, "\n")] = '\0';
    return ret_line;
}

bool zone_exists(const char *name)
{
    char magic[sizeof "TZif"];
    return *name != '/' && strlen(name) < ZONE_SIZE && name[strspn(name, NAME_CHARACTERS)] == '\0' &&
           strcmp(read_first_line(PHRASE(ZONE_DIRECTORY "%s", name), magic, sizeof magic), "TZif") == 0;
}

static bool find_own(char ret_name[ZONE_SIZE])
{
    char path[PATH_MAX] = "";
    const char *variable = getenv("TZ");
    const char *name = variable != NULL ? variable + (*variable == ':') : "/etc/localtime";
    if (strcmp(name, "/etc/localtime") == 0) {
        const bool is_link = readlink(name, path, sizeof path - 1) > 0;
        name = is_link ? path : read_first_line("/etc/timezone", path, sizeof path);
    }
    (void)text_format(ret_name, ZONE_SIZE, "%s",
                      strstr(name, "zoneinfo/") != NULL ? text_after(name, "zoneinfo/") : name);
    return zone_exists(ret_name);
}

bool zone_find(const char *text, char ret_name[ZONE_SIZE])
{
    char line[256];
    bool is_found = false;
    if (*text == '\0') {
        return find_own(ret_name);
    }
    /* There are files for some abbreviations, such as CET. */
    if (zone_exists(text) && strpbrk(text, SMALL_LETTERS "/") != NULL) {
        (void)text_format(ret_name, ZONE_SIZE, "%s", text);
        return true;
    }
    FILE *table = fopen(ZONE_DIRECTORY "zone.tab", "re");
    while (table != NULL && !is_found && fgets(line, sizeof line, table) != NULL) {
        is_found =
            *line != '#' && sscanf(line, "%*s %*s %63s", ret_name) == 1 && strcasecmp(ret_name, text) == 0;
    }
    if (table != NULL) {
        (void)fclose(table);
    }
    return is_found;
}

static int find_offset(int64_t time_s)
{
    const time_t moment = (time_t)time_s;
    struct tm tm;
    return localtime_r(&moment, &tm) != NULL ? (int)tm.tm_gmtoff : 0;
}

/* The first second with the offset of @after_s. */
static int64_t find_change(int64_t before_s, int64_t after_s)
{
    while (after_s - before_s > 1) {
        const int64_t middle_s = before_s + (after_s - before_s) / 2;
        if (find_offset(middle_s) == find_offset(after_s)) {
            after_s = middle_s;
        } else {
            before_s = middle_s;
        }
    }
    return after_s;
}

size_t zone_list_periods(const char *name, int64_t from_s, int64_t until_s,
                         struct zone_period ret_periods[ZONE_PERIODS_MAX])
{
    const char *own = getenv("TZ"), *kept = own != NULL ? TEXT("%s", own) : NULL;
    size_t n = 1;
    zone_enter(name);
    ret_periods[0] = (struct zone_period){from_s, find_offset(from_s)};
    for (int64_t day_s = from_s; day_s < until_s && n < ZONE_PERIODS_MAX; day_s += DAY_S) {
        const int next = find_offset(day_s + DAY_S);
        if (next != ret_periods[n - 1].offset_s) {
            ret_periods[n++] = (struct zone_period){find_change(day_s, day_s + DAY_S), next};
        }
    }
    zone_enter(kept);
    return n;
}
