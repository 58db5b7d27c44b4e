/* Short texts, without allocation. */
#ifndef BASE_TEXT_H
#define BASE_TEXT_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PHRASE_SIZE = 512 };

/* A formatted path or other short text that lives until the end of the enclosing block. */
#define TEXT(...) text_format((char[PATH_MAX]){0}, PATH_MAX, __VA_ARGS__)
/* The same for a part of a problem. */
#define PHRASE(...) text_format((char[PHRASE_SIZE]){0}, PHRASE_SIZE, __VA_ARGS__)
char *text_format(char *ret_text, size_t size, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Adds to the end of @text, as much as fits. */
void text_append(char *text, size_t size, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Adds @item to a list, after @separator unless it is the first. */
void text_join(char *text, size_t size, const char *separator, const char *item);

bool starts_with(const char *text, const char *prefix);
bool ends_with(const char *text, const char *suffix);
/* What follows the first @label; "" if there is none. */
const char *text_after(const char *text, const char *label);

/* Continues @hash with @text. It notices a change, but is not proof against forgery. */
uint64_t text_hash(uint64_t hash, const char *text);

#endif
