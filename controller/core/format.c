#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mutant.h"
#include "controller/core/core.h"

/* Names, lists and stamps, in the words that are written on nodes. The list is put together anew for each answer
 * of the primary, to be compared with it: without printf(), which took a tenth of the simulator's time. */

/* Appends what there is room for; returns the new end. */
static char *put(char *at, const char *end, const char *text)
{
    while (*text != '\0' && at + 1 < end) {
        *at++ = *text++;
    }
    *at = '\0';
    return at;
}

static char *put_number(char *at, const char *end, uint64_t number)
{
    char digits[sizeof "18446744073709551615"];
    char *first = &digits[sizeof digits - 1];
    *first = '\0';
    do {
        *--first = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return put(at, end, first);
}

static char *put_name(char *at, const char *end, const struct record *record, uint32_t node, uint32_t epoch)
{
    at = put(at, end, record->nodes[node].spec.name);
    return epoch == 0 ? at : put_number(put(at, end, "_e"), end, epoch);
}

char *standby_name_format(const struct record *record, uint32_t node, uint32_t epoch, char *ret_text,
                          size_t size)
{
    (void)put_name(ret_text, ret_text + size, record, node, epoch);
    return ret_text;
}

char *cascade_name_format(const struct record *record, uint32_t node, uint32_t epoch, char *ret_text,
                          size_t size)
{
    const char *end = ret_text + size;
    (void)put(put_name(ret_text, end, record, node, epoch), end,
              MUTANT("r9-cascade-keeps-name") ? "" : "_cascade");
    return ret_text;
}

bool standby_name_matches(const struct record *record, uint32_t node, uint32_t epoch, const char *name)
{
    const char *own = record->nodes[node].spec.name;
    while (*own != '\0' && *own == *name) {
        own++;
        name++;
    }
    if (*own != '\0' || name[0] != '_' || name[1] != 'e') {
        return false;
    }
    uint64_t number = 0;
    const char *digit = name + 2;
    for (; *digit >= '0' && *digit <= '9' && number <= epoch; digit++) {
        number = 10 * number + (uint64_t)(*digit - '0');
    }
    return *digit == '\0' && number == epoch;
}

char *rule_format(const struct record *record, const struct rule *rule, char *ret_text, size_t size)
{
    char *at = ret_text;
    const char *end = ret_text + size;
    if (rule->acks == 0 || rule->n_names == 0) { /* Else commits wait for whoever will be listed next. */
        (void)put(at, end, rule->acks == 0 ? "" : RULE_NOBODY_YET);
        return ret_text;
    }
    at = put(at, end, rule->method == METHOD_FIRST ? "FIRST " : "ANY ");
    at = put_number(at, end, rule->acks);
    for (unsigned i = 0; i < rule->n_names; i++) {
        /* Always quoted: a name may look like a keyword or begin with a digit (R9). */
        at = put(at, end, i == 0 ? " (\"" : "\", \"");
        at = put_name(at, end, record, rule->names[i], rule->epoch);
    }
    (void)put(at, end, "\")");
    return ret_text;
}

char *stamp_format(const char *group, const struct record *record, uint32_t node, uint32_t epoch,
                   uint64_t rule_number, char *ret_text, size_t size)
{
    const char *end = ret_text + size;
    char *at = put(put(ret_text, end, group), end, "/");
    at = put(put(at, end, record->settings.cluster), end, "/");
    at = put(at, end, record->nodes[node].spec.name);
    at = put_number(put(at, end, "/e"), end, epoch);
    (void)put_number(put(at, end, "/r"), end, rule_number);
    return ret_text;
}
