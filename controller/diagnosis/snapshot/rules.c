#include "controller/diagnosis/snapshot/rules.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_each.h"
#include "base/json_stream.h"
#include "base/memory.h"
#include "cluster/hba.h"
#include "cluster/hba_fields.h"

#define BLANKS " \t\r"

const char *const rule_sections[FILE_NR] = {"hba", "ident"};
const char *const rule_file_names[FILE_NR] = {"pg_hba.conf", "pg_ident.conf"};

/* --- Fields */

static char *write_item(char *out, const char *item)
{
    const char *quote = item[strcspn(item, BLANKS ",#\"")] == '\0' ? "" : "\"";
    out = stpcpy(out, quote);
    for (; *item != '\0'; item++) {
        out = stpcpy(out, *item == '"' ? "\"" : "");
        *out++ = *item;
    }
    return stpcpy(out, quote);
}

/* Quotes stay only where they are needed, since pg_hba_file_rules does not tell "all" from all. */
static void split_line(const char *line, struct names *fields)
{
    json_t *given = hba_split(line);
    char *field = allocate(5 * strlen(line) + 1);
    JSON_EACH (words, given) {
        char *end = field;
        for (size_t k = 0; k < json_array_size(words); k++) {
            const char *item = json_string_value(json_array_get(words, k));
            end = *item == '\0' ? end : write_item(stpcpy(end, end == field ? "" : ","), item);
        }
        if (end != field) {
            names_add(fields, field);
        }
    }
    free(field);
    json_decref(given);
}

static char *join_fields(const struct names *fields, size_t first)
{
    size_t size = 1;
    for (size_t i = first; i < fields->n; i++) {
        size += strlen(fields->list[i]) + 1;
    }
    char *text = allocate(size), *end = text;
    for (size_t i = first; i < fields->n; i++) {
        end = stpcpy(stpcpy(end, i == first ? "" : " "), fields->list[i]);
    }
    return text;
}

/* Adds "ADDRESS/BITS" or "ADDRESS MASK" as a network, whose host bits are zero. Returns the fields that it took. */
static size_t add_address(struct names *out, const char *line, const char *field)
{
    char subnet[PHRASE_SIZE];
    json_t *rule = hba_parse(line);
    const bool is_network = *json_text_at(rule, "netmask") != '\0';
    names_add(out, is_network ? hba_subnet(rule, subnet) : field);
    json_decref(rule);
    return is_network && strchr(field, '/') == NULL ? 2 : 1;
}

/* --- Rules */

static void release_rule(struct access_rule *rule)
{
    free(rule->text);
    free(rule->options);
    names_release(&rule->fields);
}

static bool is_local(const struct access_rule *rule)
{
    return strcmp(rule->fields.list[HBA_TYPE], "local") == 0;
}

/* False: @line is no complete rule. @ret_rule has to be released either way. */
static bool parse_rule(enum rule_file file, const char *line, struct access_rule *ret_rule)
{
    struct names given = {0}, *fields = &ret_rule->fields;
    size_t taken = 0, needed = 3;
    *ret_rule = (struct access_rule){0};
    split_line(line, &given);
    if (file == FILE_HBA) {
        needed = given.n > 0 && strcmp(given.list[HBA_TYPE], "local") == 0 ? 4 : 5;
    }
    while (taken < given.n && fields->n < needed) {
        if (needed == 5 && taken == HBA_ADDRESS && taken + 1 < given.n) {
            taken += add_address(fields, line, given.list[taken]);
        } else {
            const char *field = given.list[taken++];
            /* PostgreSQL takes the method ident on a socket for peer. */
            names_add(fields, needed == 4 && taken == needed && strcmp(field, "ident") == 0 ? "peer" : field);
        }
    }
    ret_rule->text = join_fields(fields, 0);
    ret_rule->options = join_fields(&given, taken);
    names_release(&given);
    return fields->n == needed;
}

static void add_line(struct access_rules *rules, enum rule_file file, const char *line)
{
    struct access_rule rule;
    const bool is_new = parse_rule(file, line, &rule) && rules_find(rules, &rule) == NULL;
    rules->is_cut |= is_new && rules->n == FILE_RULES_MAX;
    if (!is_new || rules->is_cut) {
        release_rule(&rule);
        return;
    }
    rules->list = reallocarray(rules->list, rules->n + 1, sizeof rule);
    if (rules->list == NULL) {
        abort();
    }
    rules->list[rules->n++] = rule;
}

void rules_read(struct access_rules *rules, enum rule_file file, const char *text)
{
    char *line = allocate(strlen(text) + 1);
    while (*text != '\0' && !rules->is_cut) {
        size_t length = 0;
        for (; *text != '\0' && *text != '\n'; text++) {
            if (text[0] == '\\' && text[1] == '\n') {
                text++; /* The line goes on. */
            } else {
                line[length++] = *text;
            }
        }
        text += *text == '\n';
        line[length] = '\0';
        add_line(rules, file, line);
    }
    free(line);
}

void rules_read_declared(struct access_rules *rules, enum rule_file file, const json_t *scope)
{
    const json_t *lines = json_object_get(scope, rule_sections[file]);
    for (size_t i = 0; i < json_array_size(lines); i++) {
        add_line(rules, file, json_string_value(json_array_get(lines, i)));
    }
}

void rules_release(struct access_rules *rules)
{
    for (size_t i = 0; i < rules->n; i++) {
        release_rule(&rules->list[i]);
    }
    free(rules->list);
    *rules = (struct access_rules){0};
}

const struct access_rule *rules_find(const struct access_rules *rules, const struct access_rule *rule)
{
    for (size_t i = 0; i < rules->n; i++) {
        if (strcmp(rules->list[i].text, rule->text) == 0 &&
            strcmp(rules->list[i].options, rule->options) == 0) {
            return &rules->list[i];
        }
    }
    return NULL;
}

bool rules_have_text(const struct access_rules *rules, const char *text)
{
    for (size_t i = 0; i < rules->n; i++) {
        if (strcmp(rules->list[i].text, text) == 0) {
            return true;
        }
    }
    return false;
}

static const char *rule_method(const struct access_rule *rule)
{
    return rule->fields.list[rule->fields.n - 1];
}

bool rules_compete(const struct access_rule *a, const struct access_rule *b)
{
    /* "all" does not match a physical replication connection. */
    const char *ours = a->fields.list[HBA_DATABASES], *theirs = b->fields.list[HBA_DATABASES];
    const bool are_apart = (strcmp(ours, "replication") == 0 && strstr(theirs, "replication") == NULL) ||
                           (strcmp(theirs, "replication") == 0 && strstr(ours, "replication") == NULL);
    return !are_apart && is_local(a) == is_local(b) &&
           (strcmp(rule_method(a), rule_method(b)) != 0 || strcmp(a->options, b->options) != 0);
}
