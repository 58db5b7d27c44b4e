#include "setup/hba.h"

#include <arpa/inet.h>
#include <regex.h>
#include <string.h>
#include <strings.h>

#include "base/json_stream.h"
#include "cluster/declared_files.h"
#include "setup/text.h"

static bool is_in_subnet(const char *address, const char *subnet, const char *netmask)
{
    unsigned char bytes[16] = {0}, subnet_bytes[16] = {0}, mask[16] = {0};
    int family = strchr(address, ':') == NULL ? AF_INET : AF_INET6;
    bool is_in = inet_pton(family, address, bytes) == 1 && inet_pton(family, subnet, subnet_bytes) == 1 &&
                 inet_pton(family, netmask, mask) == 1;
    for (size_t i = 0; i < sizeof bytes; i++) {
        is_in &= ((bytes[i] ^ subnet_bytes[i]) & mask[i]) == 0;
    }
    return is_in;
}

static bool covers_address(const json_t *rule, const struct hba_client *client)
{
    const char *address = json_text_at(rule, "address"), *name = client->host_name;
    if (*json_text_at(rule, "netmask") != '\0') {
        return is_in_subnet(client->address, address, json_text_at(rule, "netmask"));
    }
    if (text_lists("all,samenet,samehost", address)) {
        return client->is_same_host || strcmp(address, "samehost") != 0;
    }
    if (name != NULL && *address == '.' && strlen(name) > strlen(address)) {
        name += strlen(name) - strlen(address);
    }
    return name != NULL && strcasecmp(name, address) == 0;
}

json_t *hba_filter(json_t *rules, const struct hba_client *client)
{
    const char *types = client->address == NULL ? "local"
                        : client->has_tls       ? "host,hostnogssenc,hostssl"
                                                : "host,hostnogssenc,hostnossl";
    json_t *found = keep_json(json_array()), *rule;
    size_t i;
    json_array_foreach(rules, i, rule)
    {
        if (text_lists(types, json_text_at(rule, "type")) &&
            (client->address == NULL || covers_address(rule, client))) {
            (void)json_array_append(found, rule);
        }
    }
    return found;
}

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

static bool names(const char *word, const char *name)
{
    regex_t pattern;
    if (*word != '/' || regcomp(&pattern, word + 1, REG_EXTENDED | REG_NOSUB) != 0) {
        return strcmp(word, "all") == 0 || strcmp(word, name) == 0;
    }
    bool matches = regexec(&pattern, name, 0, NULL, 0) == 0;
    regfree(&pattern);
    return matches;
}

const json_t *hba_find(const json_t *rules, const char *database, const char *role, const json_t *groups)
{
    for (size_t n = 0; n < json_array_size(rules); n++) {
        const json_t *rule = json_array_get(rules, n), *databases = json_object_get(rule, "database"),
                     *roles = json_object_get(rule, "user_name");
        bool has_database = false, has_role = false;
        for (size_t i = 0; i < json_array_size(databases); i++) {
            const char *word = text_at(databases, i);
            bool is_group = strcmp(word, "samerole") == 0 || strcmp(word, "samegroup") == 0;
            has_database |= is_group                        ? has_item(groups, database)
                            : strcmp(word, "sameuser") == 0 ? strcmp(database, role) == 0
                                                            : names(word, database);
        }
        for (size_t i = 0; i < json_array_size(roles); i++) {
            const char *word = text_at(roles, i);
            has_role |= *word == '+' ? has_item(groups, word + 1) : names(word, role);
        }
        if (has_database && has_role) {
            return rule;
        }
    }
    return NULL;
}

const char *hba_method(const json_t *rule)
{
    return rule == NULL ? "reject" : json_text_at(rule, "auth_method");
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

/* A line for each rule, between newlines, with single spaces and no comment. */
static const char *list_rules(const char *text)
{
    struct text rules;
    text_begin(&rules);
    text = block_remove(text, DECLARED_BLOCK);
    for (char **line = text_split(block_remove(block_remove(text, "roles"), "clients"), '\n'); *line != NULL;
         line++) {
        const char *separator = "\n";
        (*line)[strcspn(*line, "#")] = '\0';
        for (char *rest, *word = strtok_r(*line, " \t\r", &rest); word != NULL;
             word = strtok_r(NULL, " \t\r", &rest)) {
            text_add(&rules, "%s%s", separator, word);
            separator = " ";
        }
    }
    text_add(&rules, "\n");
    return text_end(&rules);
}

const char *hba_find_missing(const char *theirs, const char *ours)
{
    const char *own = list_rules(ours);
    for (char **rule = text_split(list_rules(theirs), '\n'); *rule != NULL; rule++) {
        if (**rule != '\0' && strstr(own, text_printf("\n%s\n", *rule)) == NULL) {
            return *rule;
        }
    }
    return NULL;
}
