/* A block of a configuration file is what stands between the lines "# BEGIN pgregent LABEL" and "# END pgregent LABEL".
 * A line ends at a line break or at the end of the text. */
#ifndef BASE_BLOCK_H
#define BASE_BLOCK_H

#include <stdbool.h>

/* For printf(): the label, the lines, and the label again. */
#define BLOCK_FORMAT "# BEGIN pgregent %s\n%s# END pgregent %s\n"

/* All NULL if the text has none. */
struct block {
    const char *begin, *first; /* The line BEGIN, and the next. */
    const char *end, *after;   /* The line END, and the next. */
};

/* The first that has both of its lines: what follows a lone BEGIN may be the operator's. */
struct block block_find(const char *text, const char *label);

/* What follows the first line END, also a lone one. NULL if there is none. */
const char *block_skip(const char *text, const char *label);

/* For a walk over the lines. True: @line is the BEGIN or the END, and has set @is_inside. */
bool block_follow(const char *line, const char *label, bool *is_inside);

const char *next_line(const char *line);

#endif
