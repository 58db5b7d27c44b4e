/* YAML as Patroni reads it. Unlike yaml/tree.h, it lets the last of two equal keys count, takes mappings of any size,
 * and tells `false` from "false". Its errors quote nothing, because these files are full of passwords. */
#ifndef SETUP_PATRONI_PARSE_H
#define SETUP_PATRONI_PARSE_H

#include <jansson.h>

/* An object, kept as by keep_json(); {} for a file without content. NULL: it has an error near @ret_line. */
json_t *patroni_parse(const char *text, size_t *ret_line);

/* As Patroni lays one file of a directory over the earlier ones: null removes a key. */
void patroni_overlay(json_t *config, json_t *later);

/* The value at "postgresql.data_dir"; NULL if there is none, or it is null. */
json_t *patroni_get(const json_t *config, const char *path);

#endif
