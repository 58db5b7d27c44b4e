/* Strings for a command that runs once. They live until the process ends, so callers never free them.
 * Unlike those of TEXT(), they have no limit, and a function can return them. */
#ifndef SETUP_HOST_TEXT_H
#define SETUP_HOST_TEXT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

#include "base/block.h"
#include "base/text.h"

char *text_printf(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Takes over what malloc() returned; NULL ends the process. */
void *keep_memory(void *memory);
json_t *keep_json(json_t *json);
/* Frees everything that was kept. For fuzz targets. */
void keep_nothing(void);

/* text_begin(), any number of text_add(), text_end(). */
struct text {
    FILE *stream;
    char *bytes;
    size_t length;
};

void text_begin(struct text *text);
void text_add(struct text *text, const char *format, ...) __attribute__((format(printf, 2, 3)));
char *text_end(struct text *text);

/* The pieces between separators, ended by NULL. A separator at the end starts no piece. */
char **text_split(const char *text, char separator);
char *text_trim(const char *text);
/* With @replacement for the first @part, if it has one. */
const char *text_replace(const char *text, const char *part, const char *replacement);
/* Whether @word is an item of a comma-separated @list. */
bool text_lists(const char *list, const char *word);
/* "a, b" */
const char *text_list_keys(json_t *object);
/* In the order of their bytes, and ended by NULL. */
const char **text_sort_keys(json_t *object);
/* Sets a member to a text in any encoding. */
void put_text(json_t *object, const char *key, const char *value);
/* The object called @name in the array @list of @parent; NULL if there is none. */
json_t *find_named(const json_t *parent, const char *list, const char *name);
/* What may name a node, a controller or a cluster. */
bool text_is_name(const char *text);

const char *quote_yaml(const char *value);
/* For postgresql.conf and for libpq, which read the same escapes. */
const char *quote_setting(const char *value);
const char *host_and_port(const char *host, int port);

/* See base/block.h. */
const char *block_format(const char *label, const char *content);
/* @text without the block, and with a newline at its end unless it is empty. */
const char *block_remove(const char *text, const char *label);
/* With @replacement for these whole @lines of the block; "" stands for its start. Without them it returns @text. */
const char *block_replace(const char *text, const char *label, const char *lines, const char *replacement);

#endif
