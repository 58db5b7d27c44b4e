#include "setup/files/spec_edit.h"

#include <stdlib.h>
#include <string.h>

#include "setup/host/text.h"

#define ITEM "  - "

/* The first item of @list, or the end of @lines if there is no such list. */
static char **find_items(char **lines, const char *list)
{
    const char *heading = text_printf("%s:", list);
    while (*lines != NULL && strcmp(*lines, heading) != 0) {
        lines++;
    }
    return *lines == NULL ? lines : lines + 1;
}

static bool is_item(const char *line)
{
    return line != NULL && starts_with(line, ITEM);
}

static char **find_item(char **lines, const char *list, const char *name)
{
    const char *plain = text_printf(ITEM "{name: %s,", name),
               *quoted = text_printf(ITEM "{name: \"%s\",", name);
    for (char **line = find_items(lines, list); is_item(*line); line++) {
        if (starts_with(*line, plain) || starts_with(*line, quoted)) {
            return line;
        }
    }
    return NULL;
}

unsigned spec_count(const char *spec, const char *list)
{
    unsigned n = 0;
    for (char **line = find_items(text_split(spec, '\n'), list); is_item(*line); line++) {
        n++;
    }
    return n;
}

bool spec_has(const char *spec, const char *list, const char *name)
{
    return find_item(text_split(spec, '\n'), list, name) != NULL;
}

const char *spec_line(const char *spec, const char *list, const char *name)
{
    char **item = find_item(text_split(spec, '\n'), list, name);
    return item == NULL ? "" : *item;
}

const char *spec_add(const char *spec, const char *list, const char *name, const char *members)
{
    char **lines = text_split(spec, '\n');
    unsigned n = spec_count(spec, list);
    char **place = find_items(lines, list) + n;
    struct text text;
    text_begin(&text);
    for (char **line = lines; line < place; line++) {
        text_add(&text, "%s\n", *line);
    }
    text_add(&text, "%s" ITEM "{name: %s, %s}\n", n == 0 ? text_printf("%s:\n", list) : "", quote_yaml(name),
             members);
    for (char **line = place; *line != NULL; line++) {
        text_add(&text, "%s\n", *line);
    }
    return text_end(&text);
}

/* No member before host_ops can hold a comma or a brace. */
const char *spec_set_site(const char *spec, const char *name, const char *site)
{
    const char *line = spec_line(spec, "nodes", name);
    if (*line == '\0') {
        return spec;
    }
    const char *old = strstr(line, ", site: "), *host_ops = strstr(line, ", host_ops: ");
    bool has_site = old != NULL && (host_ops == NULL || old < host_ops);
    const char *place = has_site ? old : strchr(line, ',');
    const char *rest = has_site ? old + 1 + strcspn(old + 1, ",}") : place;
    return text_replace(spec, line,
                        text_printf("%.*s, site: %s%s", (int)(place - line), line, quote_yaml(site), rest));
}

const char *spec_remove(const char *spec, const char *list, const char *name)
{
    char **lines = text_split(spec, '\n'), **item = find_item(lines, list, name);
    bool is_last = item != NULL && spec_count(spec, list) == 1;
    struct text text;
    text_begin(&text);
    for (char **line = lines; *line != NULL; line++) {
        if (line != item && !(is_last && line + 1 == item)) {
            text_add(&text, "%s\n", *line);
        }
    }
    return text_end(&text);
}

bool spec_commits_elsewhere(const char *spec)
{
    bool is_inside = false, found = false;
    for (char **line = text_split(spec, '\n'); *line != NULL; line++) {
        is_inside = starts_with(*line, "durability:") || (is_inside && **line == ' ');
        found |= is_inside && strstr(*line, "site: other") != NULL;
    }
    return found;
}

const char *spec_without_settings(const char *spec)
{
    const char *section = strstr(spec, "\npostgresql:");
    return section == NULL ? spec : text_printf("%.*s", (int)(section + 1 - spec), spec);
}

const char *spec_raise_acks(const char *spec, int wanted)
{
    const char *line = strstr(spec, "\ndurability: {");
    const char *key = line == NULL ? NULL : strstr(line, " acks: ");
    char **node = find_items(text_split(spec, '\n'), "nodes");
    long n_standbys = 0;
    bool is_last_synchronous = false;
    for (node += is_item(*node); is_item(*node); node++) {
        is_last_synchronous = strstr(*node, " sync: false") == NULL;
        n_standbys += is_last_synchronous;
    }
    if (key == NULL || !is_last_synchronous) {
        return spec;
    }
    char *end;
    long acks = strtol(key + strlen(" acks: "), &end, 10);
    return acks < wanted && acks > 0 && acks == n_standbys - 1
               ? text_printf("%.*s acks: %ld%s", (int)(key - spec), spec, acks + 1, end)
               : spec;
}
