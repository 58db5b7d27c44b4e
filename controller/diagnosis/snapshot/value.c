#include "controller/diagnosis/snapshot/value.h"

#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/memory.h"
#include "base/text.h"

/* In each family the largest comes first. */
static const struct unit {
    const char *name;
    bool is_time;
    double size;
} units[] = {{"TB", false, 0x1p40}, {"GB", false, 0x1p30}, {"MB", false, 0x1p20}, {"kB", false, 0x1p10},
             {"B", false, 1},       {"d", true, 864e8},    {"h", true, 36e8},     {"min", true, 6e7},
             {"s", true, 1e6},      {"ms", true, 1e3},     {"us", true, 1},       {NULL, false, 0}};

static char *copy(const char *text)
{
    return allocate_copy(text, strlen(text) + 1);
}

static const struct unit *find_unit(const char *text)
{
    text += strspn(text, " ");
    const size_t length = strcspn(text, " ");
    for (const struct unit *unit = units; unit->name != NULL; unit++) {
        if (strlen(unit->name) == length && strncmp(unit->name, text, length) == 0) {
            return text[length + strspn(text + length, " ")] == '\0' ? unit : NULL;
        }
    }
    return NULL;
}

/* An integer may be octal or hexadecimal, and may have a fraction. */
static double read_number(bool is_integer, const char *text, char **ret_end)
{
    const double whole = (double)strtoll(text, ret_end, 0);
    return is_integer && (**ret_end == '\0' || strchr(".eE", **ret_end) == NULL) ? whole
                                                                                 : strtod(text, ret_end);
}

static char *normalize_number(bool is_integer, const char *base_text, const char *text)
{
    char *end, *base_name;
    double number = read_number(is_integer, text, &end);
    const double blocks = strtod(base_text, &base_name); /* As in "8kB". */
    const struct unit *base = find_unit(base_name), *given = find_unit(end);
    const double step = base == NULL ? 1 : base->size * (blocks > 0 ? blocks : 1);
    if (base != NULL && given != NULL && base->is_time == given->is_time) {
        number *= given->size / step;
    } else if (end[strspn(end, " ")] != '\0') {
        return copy(text);
    }
    if (end == text || !isfinite(number)) {
        return copy(text);
    }
    number = is_integer ? rint(number) : number;
    for (const struct unit *unit = units; base != NULL && number > 0 && unit->name != NULL; unit++) {
        const double amount = number * step / unit->size;
        if (unit->is_time == base->is_time && amount >= 1 && amount < 1e15 && amount == rint(amount)) {
            return copy(PHRASE("%.0f%s", amount, unit->name));
        }
    }
    return copy(is_integer ? PHRASE("%.15g", number) : PHRASE("%g", number)); /* As pg_settings rounds. */
}

static bool abbreviates(const char *text, const char *word, size_t least)
{
    return strlen(text) >= least && strncasecmp(text, word, strlen(text)) == 0;
}

static char *normalize_word(const char *text)
{
    if (abbreviates(text, "true", 1) || abbreviates(text, "yes", 1) || strcmp(text, "1") == 0) {
        return copy("on");
    }
    if (abbreviates(text, "false", 1) || abbreviates(text, "no", 1) || abbreviates(text, "off", 2) ||
        strcmp(text, "0") == 0) {
        return copy("off");
    }
    char *word = copy(text);
    for (char *c = word; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    return word;
}

bool value_is(const char *text, const char *word)
{
    char *normalized = normalize_word(text);
    const bool is = strcmp(normalized, word) == 0;
    free(normalized);
    return is;
}

char *value_normalize(const char *type, const char *unit, const char *text)
{
    const bool is_integer = strcmp(type, "integer") == 0;
    if (is_integer || strcmp(type, "real") == 0) {
        return normalize_number(is_integer, unit, text);
    }
    return strcmp(type, "bool") == 0 || strcmp(type, "enum") == 0 ? normalize_word(text) : copy(text);
}
