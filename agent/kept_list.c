#include "agent/kept_list.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/files.h"
#include "agent/lock.h"
#include "base/json_each.h"
#include "base/memory.h"

#define LIST_PATH(state_dir) TEXT("%s/kept-data", (state_dir))

json_t *kept_list_read(const char *state_dir, const char *kind)
{
    char *text = file_load(LIST_PATH(state_dir)), *rest = NULL;
    json_t *paths = json_array();
    for (const char *line = text == NULL ? NULL : strtok_r(text, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        const char *name = strrchr(line, '/');
        if (name != NULL && starts_with(name, kind)) {
            (void)json_array_append_new(paths, json_string(line));
        }
    }
    free(text);
    return paths;
}

/* A release can run beside a repair. The one that finds the lock taken fails, and is repeated. */
static bool edit(const char *state_dir, const char *path, bool adds)
{
    char *text;
    size_t length;
    const int lock = lock_take(state_dir, "kept-data.lock");
    if (lock < 0) {
        return false;
    }
    json_t *paths = kept_list_read(state_dir, "");
    FILE *out = string_open(&text, &length);
    JSON_EACH (other, paths) {
        if (strcmp(json_string_value(other), path) != 0) {
            (void)fprintf(out, "%s\n", json_string_value(other));
        }
    }
    if (adds) {
        (void)fprintf(out, "%s\n", path);
    }
    (void)fclose(out);
    const bool is_written = file_replace(LIST_PATH(state_dir), text, true);
    free(text);
    json_decref(paths);
    return close_keeping_errno(lock, is_written);
}

bool kept_list_add(const char *state_dir, const char *path)
{
    return edit(state_dir, path, true);
}

bool kept_list_remove(const char *state_dir, const char *path)
{
    return edit(state_dir, path, false);
}
