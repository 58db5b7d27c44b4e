#include "base/block.h"

#include <string.h>

#include "base/text.h"

const char *next_line(const char *line)
{
    line += strcspn(line, "\n");
    return line + (*line == '\n');
}

static bool is_marker(const char *line, const char *prefix, const char *label)
{
    return starts_with(line, prefix) && starts_with(line + strlen(prefix), label) &&
           strcspn(line, "\n") == strlen(prefix) + strlen(label);
}

bool block_follow(const char *line, const char *label, bool *is_inside)
{
    const bool begins = is_marker(line, "# BEGIN pgregent ", label),
               ends = is_marker(line, "# END pgregent ", label);
    *is_inside = begins || (*is_inside && !ends);
    return begins || ends;
}

struct block block_find(const char *text, const char *label)
{
    bool is_inside = false;
    for (const char *line = text, *begin = NULL; *line != '\0'; line = next_line(line)) {
        if (block_follow(line, label, &is_inside) && is_inside) {
            begin = line;
        } else if (begin != NULL && !is_inside) {
            return (struct block){begin, next_line(begin), line, next_line(line)};
        }
    }
    return (struct block){0};
}

const char *block_skip(const char *text, const char *label)
{
    bool is_inside = false;
    for (const char *line = text; *line != '\0'; line = next_line(line)) {
        if (block_follow(line, label, &is_inside) && !is_inside) {
            return next_line(line);
        }
    }
    return NULL;
}
