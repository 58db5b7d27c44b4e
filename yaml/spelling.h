/* Comparing keys and keywords as people type them. */
#ifndef YAML_SPELLING_H
#define YAML_SPELLING_H

#include <stdbool.h>
#include <stddef.h>

/* Ignores letter case, and treats "-" and "_" as the same character. */
bool spelling_is_same(const char *a, const char *b);

/* The search for the word that was meant. Set .text, then pass each known word to spelling_consider(). */
struct suggestion {
    const char *text;
    const char *word; /* The closest so far; NULL: none is close enough to be a likely typo. */
    size_t distance;
};

void spelling_consider(struct suggestion *suggestion, const char *word);

#endif
