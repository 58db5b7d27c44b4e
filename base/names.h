/* Lists of strings. */
#ifndef BASE_NAMES_H
#define BASE_NAMES_H

#include <stdbool.h>
#include <stddef.h>

/* A program's arguments, ended by NULL. They live until the end of the enclosing block. */
#define ARGUMENTS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* These three search a list that is ended by NULL. The first returns an index, or -1. */
int words_find(const char *const *words, const char *word);
bool matches_any(const char *const *patterns, const char *name); /* As the shell matches. */
bool contains_any(const char *text, const char *const *parts);

/* A list of strings that it owns. All zeroes is an empty one. */
struct names {
    size_t n;
    char **list; /* Ends with NULL, unless n is 0. */
};

void names_add(struct names *names, const char *name);
bool names_have(const struct names *names, const char *name);
void names_release(struct names *names);

#endif
