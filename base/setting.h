/* A line of postgresql.conf. */
#ifndef BASE_SETTING_H
#define BASE_SETTING_H

#include "base/names.h"

enum { SETTING_VALUE_SIZE = 2048 };

struct setting_line {
    char name[128]; /* In lower case. */
    char value[SETTING_VALUE_SIZE];
};

/* Reads "name = 'value'" in any of PostgreSQL's spellings, up to the end of the line. False: there is none. */
bool setting_parse(const char *line, struct setting_line *ret_setting);

/* Adds the items of a value such as `"$user", public`, without their quotes. */
void setting_split_list(const char *value, struct names *items);

#endif
