#include "agent/upgrade/bundle.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define PATH_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./-"

/* Both take a blank and a word from @at, and return what follows, or NULL. */
static const char *take_path(const char *at, char ret_path[BUNDLE_PATH_SIZE])
{
    const size_t length = at != NULL && *at == ' ' ? strspn(at + 1, PATH_CHARACTERS) : 0;
    if (length == 0 || length >= BUNDLE_PATH_SIZE) {
        return NULL;
    }
    (void)text_format(ret_path, BUNDLE_PATH_SIZE, "%.*s", (int)length, at + 1);
    return *ret_path == '/' || strstr(ret_path, "..") != NULL ? NULL : at + 1 + length;
}

static const char *take_number(const char *at, uint64_t *ret_number)
{
    const size_t length = at != NULL && *at == ' ' ? strspn(at + 1, "0123456789") : 0;
    *ret_number = length > 0 ? strtoull(at + 1, NULL, 10) : 0;
    return length == 0 || length > 12 ? NULL : at + 1 + length;
}

bool bundle_parse_entry(const char *line, struct bundle_entry *ret_entry)
{
    const char *rest = NULL;
    *ret_entry = (struct bundle_entry){.kind = *line};
    switch (*line) {
    case 'e': rest = line + 1; break;
    case 'd': rest = take_path(line + 1, ret_entry->path); break;
    case 'f':
        rest = take_number(take_number(take_path(line + 1, ret_entry->path), &ret_entry->size),
                           &ret_entry->length);
        break;
    case 'l':
    case 's': rest = take_path(take_path(line + 1, ret_entry->path), ret_entry->old); break;
    default: break;
    }
    return rest != NULL && strcmp(rest, "\n") == 0 && ret_entry->length <= ret_entry->size;
}
