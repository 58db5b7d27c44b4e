#include "web/web.h"

#include <string.h>

extern const struct embedded_file web_files[];

const struct embedded_file *web_find(const char *path)
{
    if (*path != '/') {
        return NULL;
    }
    const char *name = path[1] == '\0' ? "index.html" : path + 1;
    for (const struct embedded_file *file = web_files; file->name != NULL; file++) {
        if (strcmp(file->name, name) == 0) {
            return file;
        }
    }
    return NULL;
}
