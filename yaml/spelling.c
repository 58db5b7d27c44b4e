#include "yaml/spelling.h"

#include <ctype.h>
#include <string.h>

enum {
    WORD_LENGTH_MAX = 40,
    PREFIX_LENGTH_MIN = 3,
};

static int fold(char c)
{
    return c == '-' ? '_' : tolower((unsigned char)c);
}

static size_t common_prefix(const char *a, const char *b)
{
    size_t n = 0;
    while (a[n] != '\0' && fold(a[n]) == fold(b[n])) {
        n++;
    }
    return n;
}

bool spelling_is_same(const char *a, const char *b)
{
    size_t n = common_prefix(a, b);
    return a[n] == '\0' && b[n] == '\0';
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Optimal string alignment distance: an insertion, deletion, substitution or swap of neighbours counts 1. */
static size_t edit_distance(const char *a, size_t a_length, const char *b, size_t b_length)
{
    size_t cost[WORD_LENGTH_MAX + 1][WORD_LENGTH_MAX + 1] = {{0}};
    for (size_t i = 0; i <= a_length; i++) {
        for (size_t j = 0; j <= b_length; j++) {
            if (i == 0 || j == 0) {
                cost[i][j] = i + j;
                continue;
            }
            cost[i][j] = least(least(cost[i - 1][j], cost[i][j - 1]) + 1,
                               cost[i - 1][j - 1] + (fold(a[i - 1]) != fold(b[j - 1])));
            if (i > 1 && j > 1 && fold(a[i - 1]) == fold(b[j - 2]) && fold(a[i - 2]) == fold(b[j - 1])) {
                cost[i][j] = least(cost[i][j], cost[i - 2][j - 2] + 1);
            }
        }
    }
    return cost[a_length][b_length];
}

void spelling_consider(struct suggestion *suggestion, const char *word)
{
    size_t text_length = strlen(suggestion->text), word_length = strlen(word);
    if (text_length > WORD_LENGTH_MAX || word_length > WORD_LENGTH_MAX) {
        return;
    }
    size_t distance = edit_distance(suggestion->text, text_length, word, word_length);
    size_t shorter = least(text_length, word_length);
    /* "warn" for "warning", "hostname" for "host". */
    bool is_prefix = shorter >= PREFIX_LENGTH_MIN && common_prefix(suggestion->text, word) == shorter;
    if ((distance <= (word_length + 1) / 3 || is_prefix) &&
        (suggestion->word == NULL || distance < suggestion->distance)) {
        suggestion->word = word;
        suggestion->distance = distance;
    }
}
