#include "yaml/value.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/address.h"
#include "base/file.h"
#include "base/units.h"
#include "yaml/spelling.h"

static bool is_name(const char *text)
{
    size_t length = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789_-");
    return length > 0 && length <= 40 && text[length] == '\0' && strncmp(text, "pgregent", 8) != 0;
}

static bool is_printable(const char *text)
{
    while ((unsigned char)*text >= ' ' && *text != 0x7f) {
        text++;
    }
    return *text == '\0';
}

/* libpq, ssh-node and pgregent itself take paths literally. */
static bool needs_shell(const char *path)
{
    return *path == '~' || *path == '$';
}

static bool is_address(const char *text)
{
    char host[256];
    uint16_t port;
    return address_parse(text, host, sizeof host, &port);
}

static bool parse_number(const char *text, uint64_t *ret_value)
{
    size_t digits = strspn(text, "0123456789");
    *ret_value = strtoull(text, NULL, 10);
    return digits > 0 && digits <= 10 && text[digits] == '\0' && *ret_value <= UINT32_MAX;
}

static bool is_within(const struct value_type *type, uint64_t value)
{
    return value >= type->least && (type->most == 0 || value <= type->most);
}

static bool keep_text(const struct value_type *type, const char *text, char *ret_value)
{
    if (*text == '\0' || strlen(text) >= type->size || !is_printable(text) ||
        strstr(text, FILE_BAD_BYTE) != NULL) {
        return false;
    }
    (void)strcpy(ret_value, text);
    return true;
}

static int find_word(const char *const *words, const char *text)
{
    for (int i = 0; words[i] != NULL; i++) {
        if (spelling_is_same(words[i], text)) {
            return i;
        }
    }
    return -1;
}

/* The spellings of YAML 1.1 and of postgresql.conf. */
static bool parse_bool(const char *text, bool *ret_value)
{
    static const char *const yes[] = {"true", "yes", "on", "y", "t", "1", NULL};
    static const char *const no[] = {"false", "no", "off", "n", "f", "0", NULL};
    *ret_value = find_word(yes, text) >= 0;
    return *ret_value || find_word(no, text) >= 0;
}

/* An IPv6 address may keep the brackets that it needs elsewhere. */
static bool parse_host(const struct value_type *type, const char *text, char *ret_value)
{
    char host[VALUE_TEXT_SIZE];
    size_t length = strlen(text);
    if (length > 2 && text[0] == '[' && text[length - 1] == ']' && strchr(text, ':') != NULL) {
        (void)snprintf(host, sizeof host, "%.*s", (int)length - 2, text + 1);
        text = host;
    }
    return address_is_host(text) && keep_text(type, text, ret_value);
}

bool value_parse(const struct value_type *type, const char *text, void *ret_value)
{
    uint64_t number;
    int word;
    switch (type->kind) {
    case VALUE_TEXT: return !(type->is_remote_path && needs_shell(text)) && keep_text(type, text, ret_value);
    case VALUE_PATH: return *text != '$' && keep_text(type, text, ret_value);
    case VALUE_NAME: return is_name(text) && keep_text(type, text, ret_value);
    case VALUE_HOST: return parse_host(type, text, ret_value);
    case VALUE_ADDRESS: return is_address(text) && keep_text(type, text, ret_value);
    case VALUE_NUMBER:
        if (!parse_number(text, &number) || !is_within(type, number)) {
            return false;
        }
        *(uint32_t *)ret_value = (uint32_t)number;
        return true;
    case VALUE_BOOL: return parse_bool(text, ret_value);
    case VALUE_WORD:
        word = find_word(type->words, text);
        (void)memcpy(ret_value, &word, type->size);
        return word >= (int)type->least;
    case VALUE_CHOICE:
        word = find_word(type->words, text);
        return word >= 0 && (type->size == 0 || keep_text(type, type->words[word], ret_value));
    case VALUE_DURATION: return duration_parse(text, ret_value) && is_within(type, *(uint64_t *)ret_value);
    case VALUE_SIZE: return size_parse(text, ret_value) && is_within(type, *(uint64_t *)ret_value);
    }
    return false;
}

char *value_format(const struct value_type *type, const void *value, char *ret_text, size_t size)
{
    int word = 0;
    switch (type->kind) {
    case VALUE_CHOICE:
        (void)snprintf(ret_text, size, "%s", type->size == 0 ? type->words[0] : (const char *)value);
        break;
    case VALUE_TEXT:
    case VALUE_PATH:
    case VALUE_NAME:
    case VALUE_HOST:
    case VALUE_ADDRESS: (void)snprintf(ret_text, size, "%s", (const char *)value); break;
    case VALUE_NUMBER: (void)snprintf(ret_text, size, "%" PRIu32, *(const uint32_t *)value); break;
    case VALUE_BOOL: (void)snprintf(ret_text, size, "%s", *(const bool *)value ? "true" : "false"); break;
    case VALUE_WORD:
        (void)memcpy(&word, value, type->size);
        (void)snprintf(ret_text, size, "%s", type->words[word]);
        break;
    case VALUE_DURATION: return duration_format(*(const uint64_t *)value, ret_text, size);
    case VALUE_SIZE: return size_format(*(const uint64_t *)value, ret_text, size);
    }
    return ret_text;
}

static void describe_words(const char *const *words, char *ret_text, size_t size)
{
    size_t used = (size_t)snprintf(ret_text, size, "%s", words[1] == NULL ? "" : "one of ");
    for (int i = 0; words[i] != NULL && used < size; i++) {
        used += (size_t)snprintf(ret_text + used, size - used, "%s%s", i == 0 ? "" : ", ", words[i]);
    }
}

char *value_describe(const struct value_type *type, char *ret_text, size_t size)
{
    char least[UNITS_TEXT_SIZE], most[UNITS_TEXT_SIZE];
    const char *fixed = NULL;
    switch (type->kind) {
    case VALUE_TEXT: (void)snprintf(ret_text, size, "one line of 1 to %zu bytes", type->size - 1); break;
    case VALUE_PATH: (void)snprintf(ret_text, size, "a path of 1 to %zu bytes", type->size - 1); break;
    case VALUE_NAME: fixed = "a name of 1 to 40 of a-z, 0-9, _ and -, not beginning with pgregent"; break;
    case VALUE_HOST: fixed = "a host name or address"; break;
    case VALUE_ADDRESS: fixed = "host:port or [address]:port"; break;
    case VALUE_NUMBER:
        (void)snprintf(ret_text, size, "a whole number from %" PRIu64 " to %" PRIu64, type->least,
                       type->most == 0 ? UINT32_MAX : type->most);
        break;
    case VALUE_BOOL: fixed = "true or false"; break;
    case VALUE_WORD:
    case VALUE_CHOICE: describe_words(type->words + type->least, ret_text, size); break;
    case VALUE_DURATION:
        if (type->most == 0) {
            fixed = "a duration such as 500ms, 30s or 5min";
            break;
        }
        (void)snprintf(ret_text, size, "a duration from %s to %s",
                       duration_format(type->least, least, sizeof least),
                       duration_format(type->most, most, sizeof most));
        break;
    case VALUE_SIZE: fixed = "a size such as 512kB, 16MB or 1GB"; break;
    }
    if (fixed != NULL) {
        (void)snprintf(ret_text, size, "%s", fixed);
    }
    return ret_text;
}

static bool is_kept_as_text(const struct value_type *type)
{
    return type->kind == VALUE_TEXT || type->kind == VALUE_PATH || type->kind == VALUE_NAME ||
           type->kind == VALUE_HOST || type->kind == VALUE_ADDRESS;
}

char *value_advise(const struct value_type *type, const char *text, char *ret_text, size_t size)
{
    uint64_t number;
    const char *advice = "";
    if (strstr(text, FILE_BAD_BYTE) != NULL) {
        advice = "save the file as UTF-8";
    } else if (is_kept_as_text(type) && strlen(text) >= type->size) {
        (void)snprintf(ret_text, size, "it has %zu bytes, and the limit is %zu", strlen(text),
                       type->size - 1);
        return ret_text;
    } else if (type->is_remote_path && needs_shell(text)) {
        advice = "write the absolute path, because ~ and variables are not expanded on the database host";
    } else if (type->kind == VALUE_PATH && needs_shell(text)) {
        advice = "variables are not expanded";
    } else if (type->kind == VALUE_HOST && is_address(text)) {
        advice = "the port goes into its own key (port or replication_port)";
    } else if (type->kind == VALUE_ADDRESS && strstr(text, "://") != NULL) {
        advice = "leave out the scheme and the path";
    } else if (type->kind == VALUE_ADDRESS && address_is_host(text)) {
        advice =
            strchr(text, ':') == NULL ? "add the port" : "write IPv6 as \"[fd00::11]:7431\", with the quotes";
    } else if (type->kind == VALUE_DURATION && parse_number(text, &number) && number > 0) {
        advice = "add a unit (ms, s, min, h or d)";
    } else if (type->words != NULL) {
        struct suggestion suggestion = {.text = text};
        for (const char *const *word = type->words + type->least; *word != NULL; word++) {
            spelling_consider(&suggestion, *word);
        }
        if (suggestion.word != NULL) {
            (void)snprintf(ret_text, size, "did you mean \"%s\"?", suggestion.word);
            return ret_text;
        }
    }
    (void)snprintf(ret_text, size, "%s", advice);
    return ret_text;
}
