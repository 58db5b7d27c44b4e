#include "cluster/hba.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <regex.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "cluster/hba_fields.h"

enum { ADDRESS_BYTES = 16 };

static const char *text_at(const json_t *list, size_t i)
{
    const char *text = json_string_value(json_array_get(list, i));
    return text != NULL ? text : "";
}

static bool has_item(const json_t *list, const char *item)
{
    size_t i = 0;
    while (i < json_array_size(list) && strcmp(text_at(list, i), item) != 0) {
        i++;
    }
    return i < json_array_size(list);
}

/* --- Addresses */

struct subnet {
    int family;
    unsigned char bytes[ADDRESS_BYTES], mask[ADDRESS_BYTES];
};

static int family_of(const char *address)
{
    return strchr(address, ':') == NULL ? AF_INET : AF_INET6;
}

static bool read_subnet(const json_t *rule, struct subnet *ret)
{
    *ret = (struct subnet){.family = family_of(json_text_at(rule, "address"))};
    bool is_read = inet_pton(ret->family, json_text_at(rule, "address"), ret->bytes) == 1 &&
                   inet_pton(ret->family, json_text_at(rule, "netmask"), ret->mask) == 1;
    for (size_t i = 0; i < ADDRESS_BYTES; i++) {
        ret->bytes[i] &= ret->mask[i];
    }
    return is_read;
}

static bool contains(const struct subnet *outer, const struct subnet *inner)
{
    bool does = outer->family == inner->family;
    for (size_t i = 0; i < ADDRESS_BYTES; i++) {
        does &= (inner->bytes[i] & outer->mask[i]) == outer->bytes[i] &&
                (inner->mask[i] & outer->mask[i]) == outer->mask[i];
    }
    return does;
}

static void make_mask(long bits, unsigned char ret_mask[ADDRESS_BYTES])
{
    (void)memset(ret_mask, 0, ADDRESS_BYTES);
    for (long i = 0; i < bits && i < 8L * ADDRESS_BYTES; i++) {
        ret_mask[i / 8] |= (unsigned char)(0x80 >> (i % 8));
    }
}

bool hba_covers(const json_t *outer, const json_t *inner)
{
    struct subnet wide, narrow;
    return read_subnet(outer, &wide) && read_subnet(inner, &narrow) && contains(&wide, &narrow);
}

char *hba_subnet(const json_t *rule, char ret_text[PHRASE_SIZE])
{
    struct subnet subnet;
    char address[INET6_ADDRSTRLEN];
    unsigned char usual[ADDRESS_BYTES];
    long bits = 0;
    if (!read_subnet(rule, &subnet)) {
        return text_format(ret_text, PHRASE_SIZE, "%s", json_text_at(rule, "address"));
    }
    for (size_t i = 0; i < ADDRESS_BYTES; i++) {
        bits += __builtin_popcount(subnet.mask[i]);
    }
    make_mask(bits, usual);
    (void)inet_ntop(subnet.family, subnet.bytes, address, sizeof address);
    return memcmp(usual, subnet.mask, sizeof usual) == 0
               ? text_format(ret_text, PHRASE_SIZE, "%s/%ld", address, bits)
               : text_format(ret_text, PHRASE_SIZE, "%s %s", address, json_text_at(rule, "netmask"));
}

bool hba_has_address(const json_t *rule, const struct hba_client *client)
{
    const char *address = json_text_at(rule, "address"), *name = client->host_name;
    struct subnet subnet, host = {.family = family_of(client->address)};
    if (read_subnet(rule, &subnet)) {
        make_mask(8L * ADDRESS_BYTES, host.mask);
        return inet_pton(host.family, client->address, host.bytes) == 1 && contains(&subnet, &host);
    }
    if (json_text_is(rule, "address", "all") || json_text_is(rule, "address", "samenet") ||
        json_text_is(rule, "address", "samehost")) {
        return client->is_same_host || !json_text_is(rule, "address", "samehost");
    }
    if (name != NULL && strcmp(name, HBA_ANY_NAME) == 0) {
        return !hba_rejects(rule) && !json_text_is(rule, "address", "localhost");
    }
    if (name != NULL && *address == '.' && strlen(name) > strlen(address)) {
        name += strlen(name) - strlen(address);
    }
    return name != NULL && strcasecmp(name, address) == 0;
}

bool hba_has_client(const json_t *rule, const struct hba_client *client)
{
    if (client->address == NULL) {
        return json_text_is(rule, "type", "local");
    }
    return (json_text_is(rule, "type", "host") || json_text_is(rule, "type", "hostnogssenc") ||
            json_text_is(rule, "type", client->has_tls ? "hostssl" : "hostnossl")) &&
           hba_has_address(rule, client);
}

json_t *hba_filter(const json_t *rules, const struct hba_client *client)
{
    json_t *found = json_array();
    JSON_EACH (rule, rules) {
        if (hba_has_client(rule, client)) {
            (void)json_array_append(found, rule);
        }
    }
    return found;
}

/* --- Names */

/* Of PostgreSQL's additions to POSIX, only \d and \w outside brackets are translated. */
static bool compile(const char *pattern, regex_t *ret_compiled)
{
    char posix[PHRASE_SIZE] = "";
    bool is_in_brackets = false;
    if (*pattern == '*' || strstr(pattern, "(?") != NULL || strlen(pattern) > PHRASE_SIZE / 8) {
        return false;
    }
    for (const char *at = pattern; *at != '\0'; at++) {
        bool is_escape = *at == '\\';
        at += is_escape;
        if (is_escape && (is_in_brackets || *at == '\0' || strchr("dw.$^*+?()[]{}|\\-_", *at) == NULL)) {
            return false;
        }
        is_in_brackets = !is_escape && (*at == '[' || (is_in_brackets && (*at != ']' || at[-1] == ':')));
        text_append(posix, sizeof posix, "%s",
                    is_escape && *at == 'd' ? "[0-9]" : PHRASE("%s%c", is_escape ? "\\" : "", *at));
    }
    return regcomp(ret_compiled, posix, REG_EXTENDED | REG_NOSUB) == 0;
}

static bool names(const char *word, const char *name)
{
    regex_t pattern;
    if (*word != '/' || !compile(word + 1, &pattern)) {
        return strcmp(word, "all") == 0 || strcmp(word, name) == 0;
    }
    bool matches = regexec(&pattern, name, 0, NULL, 0) == 0;
    regfree(&pattern);
    return matches;
}

bool hba_has_foreign_pattern(const json_t *rule, const char *field)
{
    const json_t *words = json_object_get(rule, field);
    for (size_t i = 0; i < json_array_size(words); i++) {
        regex_t pattern;
        if (*text_at(words, i) != '/') {
            continue;
        }
        if (!compile(text_at(words, i) + 1, &pattern)) {
            return true;
        }
        regfree(&pattern);
    }
    return false;
}

bool hba_lists(const json_t *rule, const char *field, const char *word)
{
    return has_item(json_object_get(rule, field), word);
}

bool hba_has_role(const json_t *rule, const char *role, const json_t *groups)
{
    const json_t *words = json_object_get(rule, "user_name");
    bool has = false;
    for (size_t i = 0; !has && i < json_array_size(words); i++) {
        const char *word = text_at(words, i);
        has = *word == '+' ? has_item(groups, word + 1) : names(word, role);
    }
    return has;
}

bool hba_has_database(const json_t *rule, const char *database, const char *role, const json_t *groups)
{
    const json_t *words = json_object_get(rule, "database");
    bool has = false;
    for (size_t i = 0; !has && i < json_array_size(words); i++) {
        const char *word = text_at(words, i);
        bool is_group = strcmp(word, "samerole") == 0 || strcmp(word, "samegroup") == 0;
        has = is_group                        ? has_item(groups, database)
              : strcmp(word, "sameuser") == 0 ? strcmp(database, role) == 0
                                              : strcmp(word, "replication") != 0 && names(word, database);
    }
    return has;
}

const json_t *hba_find(const json_t *rules, const char *database, const char *role, const json_t *groups)
{
    JSON_EACH (rule, rules) {
        if (hba_has_database(rule, database, role, groups) && hba_has_role(rule, role, groups)) {
            return rule;
        }
    }
    return NULL;
}

/* --- Methods */

const char *hba_method(const json_t *rule)
{
    return rule == NULL ? "reject" : json_text_at(rule, "auth_method");
}

bool hba_rejects(const json_t *rule)
{
    return strcmp(hba_method(rule), "reject") == 0;
}

bool hba_takes_password(const json_t *rule)
{
    return strstr(" scram-sha-256 md5 password trust ", PHRASE(" %s ", hba_method(rule))) != NULL &&
           !hba_has_option(rule, "clientcert=");
}

bool hba_has_option(const json_t *rule, const char *start)
{
    const json_t *options = json_object_get(rule, "options");
    size_t i = 0;
    while (i < json_array_size(options) && !starts_with(text_at(options, i), start)) {
        i++;
    }
    return i < json_array_size(options);
}

/* --- Text */

static void put(json_t *rule, const char *key, const char *text)
{
    (void)json_object_set_new(rule, key, json_string_nocheck(text));
}

static const char *word_at(const json_t *fields, size_t i)
{
    return text_at(json_array_get(fields, i), 0);
}

/* Returns how many fields it took: @mask is the next one, and may be the method. */
static size_t put_address(json_t *rule, const char *field, const char *mask)
{
    char *bits = PHRASE("%s", field), text[INET6_ADDRSTRLEN];
    const char *address = strsep(&bits, "/");
    unsigned char bytes[ADDRESS_BYTES];
    if (inet_pton(family_of(address), address, bytes) != 1) {
        put(rule, "address", field);
        return 1;
    }
    if (bits != NULL) {
        make_mask(strtol(bits, NULL, 10), bytes);
        mask = inet_ntop(family_of(address), bytes, text, sizeof text);
    }
    put(rule, "address", address);
    put(rule, "netmask", mask);
    return bits == NULL ? 2 : 1;
}

json_t *hba_parse(const char *line)
{
    json_t *fields = hba_split(line), *rule = NULL;
    size_t next = 3;
    if (*word_at(fields, 0) != '\0') {
        rule = json_pack("{s:[], s:[], s:[]}", "database", "user_name", "options");
        put(rule, "type", word_at(fields, 0));
        (void)json_array_extend(json_object_get(rule, "database"), json_array_get(fields, 1));
        (void)json_array_extend(json_object_get(rule, "user_name"), json_array_get(fields, 2));
        if (!json_text_is(rule, "type", "local")) {
            next += put_address(rule, word_at(fields, next), word_at(fields, next + 1));
        }
        put(rule, "auth_method", word_at(fields, next));
        while (++next < json_array_size(fields)) {
            (void)json_array_extend(json_object_get(rule, "options"), json_array_get(fields, next));
        }
    }
    json_decref(fields);
    return rule;
}

static const char *join(const json_t *words, char ret_text[PHRASE_SIZE])
{
    *ret_text = '\0';
    for (size_t i = 0; i < json_array_size(words); i++) {
        text_append(ret_text, PHRASE_SIZE, "%s%s", i > 0 ? "," : "", text_at(words, i));
    }
    return ret_text;
}

char *hba_format(const json_t *rule, char ret_text[PHRASE_SIZE])
{
    char databases[PHRASE_SIZE], roles[PHRASE_SIZE], subnet[PHRASE_SIZE];
    (void)hba_subnet(rule, subnet);
    (void)text_format(ret_text, PHRASE_SIZE, "%s %.64s %.64s %.80s%s%s", json_text_at(rule, "type"),
                      join(json_object_get(rule, "database"), databases),
                      join(json_object_get(rule, "user_name"), roles), subnet, *subnet == '\0' ? "" : " ",
                      hba_method(rule));
    const json_t *options = json_object_get(rule, "options");
    for (size_t i = 0; i < json_array_size(options) && strcmp(hba_method(rule), "cert") != 0; i++) {
        if (starts_with(text_at(options, i), "clientcert=")) {
            text_append(ret_text, PHRASE_SIZE, " %.24s", text_at(options, i));
        }
    }
    for (char *at = ret_text; *at != '\0'; at++) {
        *at = isascii(*at) && isprint(*at) ? *at : (char)'?';
    }
    return ret_text;
}
