/* YAML whose keys are free, as JSON. Every scalar stays the text that was written, so off, 0700 and 1e3 are not
 * reinterpreted. Only an empty value, ~ and null without quotes become null. */
#ifndef YAML_TREE_H
#define YAML_TREE_H

#include <jansson.h>
#include <stddef.h>

#include "base/error.h"

/* The whole of the file @name, or only the value of its top-level @key. @ret_json is NULL if that is missing or
 * null. ERR_INVALID. */
int tree_read(const char *text, size_t length, const char *name, const char *key, json_t **ret_json,
              struct error *err);

/* An object of objects, arrays of strings and strings, in block style. The caller frees it; NULL: out of memory. */
char *tree_write(const json_t *object);

#endif
