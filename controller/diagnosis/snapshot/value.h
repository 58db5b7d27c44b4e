/* One spelling for each value of a parameter, so that 1min and 60s compare as equal. Pure. */
#ifndef SNAPSHOT_VALUE_H
#define SNAPSHOT_VALUE_H

#include <stdbool.h>

/* @type and @unit are the columns vartype and unit of pg_settings. The result means the same to PostgreSQL as @text, and
 * is for free(). A text that PostgreSQL would refuse is left as it is. */
char *value_normalize(const char *type, const char *unit, const char *text);

/* Is @text, a Boolean or an enum in any spelling, the normalized @word? */
bool value_is(const char *text, const char *word);

#endif
