#include "base/units.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define DIGITS  "0123456789"
#define BLANKS  " \t"
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

enum { FRACTION_DIGITS_MAX = 6, UNIT_LENGTH_MAX = 12 };

struct unit {
    const char *name;
    uint64_t factor;
    const char *spellings; /* Lower case, each between spaces. */
};

/* Smallest first; the end is a unit without a name. One with an empty name is only read. */
static const struct unit duration_units[] = {{"ms", 1, " ms msec msecs millisecond milliseconds "},
                                             {"s", 1000, " s sec secs second seconds "},
                                             {"min", 60000, " m min mins minute minutes "},
                                             {"h", 3600000, " h hr hrs hour hours "},
                                             {"d", 86400000, " d day days "},
                                             {"", 604800000, " w wk wks week weeks "},
                                             {NULL, 0, NULL}};
static const struct unit size_units[] = {{"B", 1, " b byte bytes "},
                                         {"kB", UINT64_C(1) << 10, " k kb ki kib "},
                                         {"MB", UINT64_C(1) << 20, " m mb mi mib "},
                                         {"GB", UINT64_C(1) << 30, " g gb gi gib "},
                                         {"TB", UINT64_C(1) << 40, " t tb ti tib "},
                                         {NULL, 0, NULL}};

/* A number with its unit: whole + fraction / scale. */
struct term {
    uint64_t whole, fraction, scale;
    const struct unit *unit; /* NULL: none was written. */
};

static bool read_digits(const char *text, size_t n, uint64_t *ret_number)
{
    *ret_number = 0;
    for (size_t i = 0; i < n; i++) {
        uint64_t digit = (uint64_t)(text[i] - '0');
        if (*ret_number > (INT64_MAX - digit) / 10) {
            return false;
        }
        *ret_number = *ret_number * 10 + digit;
    }
    return true;
}

static const struct unit *find_unit(const struct unit *units, const char *text, size_t length)
{
    char word[UNIT_LENGTH_MAX + sizeof "  "] = " ";
    if (length > UNIT_LENGTH_MAX) {
        return NULL;
    }
    for (size_t i = 0; i < length; i++) {
        word[1 + i] = (char)(text[i] | ('a' - 'A'));
    }
    word[1 + length] = ' ';
    while (units->name != NULL && strstr(units->spellings, word) == NULL) {
        units++;
    }
    return units->name == NULL ? NULL : units;
}

/* Returns the text after the term and its trailing blanks; NULL: there is no term. */
static const char *read_term(const struct unit *units, const char *text, struct term *ret_term)
{
    text += strspn(text, BLANKS);
    size_t digits = strspn(text, DIGITS);
    size_t decimals = text[digits] == '.' ? strspn(text + digits + 1, DIGITS) : 0;
    *ret_term = (struct term){.scale = 1};
    if (digits + decimals == 0 || decimals > FRACTION_DIGITS_MAX ||
        !read_digits(text, digits, &ret_term->whole)) {
        return NULL;
    }
    text += digits + (decimals > 0);
    (void)read_digits(text, decimals, &ret_term->fraction);
    for (; decimals > 0; decimals--, text++) {
        ret_term->scale *= 10;
    }
    text += strspn(text, BLANKS);
    size_t letters = strspn(text, LETTERS);
    if (letters > 0 && (ret_term->unit = find_unit(units, text, letters)) == NULL) {
        return NULL;
    }
    return text + letters + strspn(text + letters, BLANKS);
}

/* false: the sum would not fit a JSON integer. */
static bool add_term(const struct term *term, uint64_t *sum)
{
    uint64_t factor = term->unit == NULL ? 1 : term->unit->factor;
    uint64_t part = term->fraction * factor / term->scale;
    if (part > INT64_MAX - *sum || term->whole > (INT64_MAX - *sum - part) / factor) {
        return false;
    }
    *sum += term->whole * factor + part;
    return true;
}

static char *format(const struct unit *units, uint64_t value, char *ret_text, size_t size)
{
    const struct unit *unit = units;
    while (value != 0 && unit[1].name != NULL && *unit[1].name != '\0' && value % unit[1].factor == 0) {
        unit++;
    }
    (void)snprintf(ret_text, size, "%" PRIu64 "%s", value / unit->factor, unit->name);
    return ret_text;
}

bool duration_parse(const char *text, uint64_t *ret_ms)
{
    uint64_t sum = 0;
    const struct unit *previous = NULL;
    do {
        struct term term;
        text = read_term(duration_units, text, &term);
        if (text == NULL || !add_term(&term, &sum)) {
            return false;
        }
        bool is_valid = term.unit == NULL ? previous == NULL && *text == '\0' && sum + term.fraction == 0
                                          : (previous == NULL || term.unit < previous) &&
                                                term.fraction * term.unit->factor % term.scale == 0;
        if (!is_valid) {
            return false;
        }
        previous = term.unit;
    } while (*text != '\0');
    *ret_ms = sum;
    return true;
}

bool size_parse(const char *text, uint64_t *ret_bytes)
{
    uint64_t sum = 0;
    struct term term;
    text = read_term(size_units, text, &term);
    bool is_bytes = term.unit == NULL || term.unit == size_units;
    if (text == NULL || *text != '\0' || (is_bytes && term.scale > 1) || !add_term(&term, &sum)) {
        return false;
    }
    *ret_bytes = sum;
    return true;
}

char *duration_format(uint64_t ms, char *ret_text, size_t size)
{
    return format(duration_units, ms, ret_text, size);
}

char *size_format(uint64_t bytes, char *ret_text, size_t size)
{
    return format(size_units, bytes, ret_text, size);
}
