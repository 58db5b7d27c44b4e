/* What the operator types for `pgregent config`. */
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "cli/config.h"
#include "cluster/declaration.h"

#define BLANKS " \t"

/* In place. false, and unchanged: @value is not one string in single quotes. */
static bool unquote(char *value)
{
    const char *end = value + 1;
    if (*value != '\'') {
        return false;
    }
    while (*end != '\0' && (*end != '\'' || end[1] == '\'')) {
        end += (*end == '\'' || *end == '\\') && end[1] != '\0' ? 2 : 1;
    }
    if (*end != '\'' || end[1 + strspn(end + 1, BLANKS)] != '\0') {
        return false;
    }
    char *out = value;
    for (const char *in = value + 1; in < end; in++) {
        static const char letters[] = "bfnrt", controls[] = "\b\f\n\r\t";
        bool is_escape = *in == '\\';
        in += is_escape || *in == '\'';
        const char *letter = is_escape ? strchr(letters, *in) : NULL;
        unsigned code = 0;
        size_t n_digits = 0;
        for (; is_escape && n_digits < 3 && in[n_digits] >= '0' && in[n_digits] <= '7'; n_digits++) {
            code = code * 8 + (unsigned)(in[n_digits] - '0');
        }
        *out++ = (char)(n_digits > 0 ? (int)code : letter != NULL ? controls[letter - letters] : *in);
        in += n_digits > 0 ? n_digits - 1 : 0;
    }
    *out = '\0';
    return true;
}

json_t *config_parse_assignment(const char *text)
{
    char *name = allocate_copy(text, strlen(text) + 1), *value = strchr(name, '=');
    size_t length = strcspn(name, BLANKS "=");
    json_t *assignment = NULL;
    if (value != NULL && length > 0 && name + length + strspn(name + length, BLANKS) == value) {
        /* After "name=", blanks belong to the value. After "name =", they do not. */
        value += 1 + (name + length == value ? 0 : strspn(value + 1, BLANKS));
        name[length] = '\0';
        (void)unquote(value);
        assignment = json_pack("{s:s}", declaration_fold_name(name), value);
    }
    free(name);
    return assignment;
}

static bool is_same_rule(const char *a, const char *b)
{
    bool is_quoted = false;
    a += strspn(a, BLANKS);
    b += strspn(b, BLANKS);
    while (*a != '\0' || *b != '\0') {
        size_t n_a = is_quoted ? 0 : strspn(a, BLANKS), n_b = is_quoted ? 0 : strspn(b, BLANKS);
        a += n_a;
        b += n_b;
        if (*a != *b || (*a != '\0' && (n_a == 0) != (n_b == 0))) {
            return false;
        }
        is_quoted ^= *a == '"';
        b += *a != '\0';
        a += *a != '\0';
    }
    return true;
}

size_t config_find_rule(const json_t *rules, const char *rule)
{
    size_t i = 0;
    for (; i < json_array_size(rules); i++) {
        const char *other = json_string_value(json_array_get(rules, i));
        if (other != NULL && is_same_rule(other, rule)) {
            break;
        }
    }
    return i;
}

static bool is_same(const json_t *a, const json_t *b)
{
    return a == b || json_equal(a, b);
}

/* NOLINTNEXTLINE(misc-no-recursion): a declaration has four levels. */
static bool merge_member(json_t *base, json_t *ours, json_t *theirs, const char *key)
{
    json_t *old = json_object_get(base, key), *our = json_object_get(ours, key),
           *their = json_object_get(theirs, key);
    if (is_same(old, our) || is_same(their, our)) {
        return true;
    }
    if (json_is_object(old) || json_is_object(our)) {
        if (their == NULL) {
            (void)json_object_set_new(theirs, key, json_object());
        }
        return config_merge(old, our, json_object_get(theirs, key));
    }
    if (!is_same(old, their)) {
        return false;
    }
    return (our == NULL ? json_object_del(theirs, key) : json_object_set(theirs, key, our)) == 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): a declaration has four levels. */
bool config_merge(json_t *base, json_t *ours, json_t *theirs)
{
    const char *key;
    json_t *value;
    bool is_merged = true;
    json_object_foreach(ours, key, value)
    {
        is_merged &= merge_member(base, ours, theirs, key);
    }
    json_object_foreach(base, key, value)
    {
        is_merged &= json_object_get(ours, key) != NULL || merge_member(base, ours, theirs, key);
    }
    return is_merged;
}
