/* Reads an operator's file of pgBackRest options. Each line is used, or named with the reason why it is not. No remark or
 * error quotes a value. */
#ifndef CLUSTER_REPOSITORY_FILE_H
#define CLUSTER_REPOSITORY_FILE_H

#include <jansson.h>

#include "base/error.h"

struct repository_remarks {
    json_t *left_out;        /* The caller's array for options_note_left_out(), or NULL. */
    char doubt[PHRASE_SIZE]; /* The file was read as earlier releases read it, but may mean something else. */
};

/* Adds the options for @stanza in @text, which is from file_read(), to @options, in the form of
 * repository_list_options(). */
int repository_read_options(const char *text, const char *stanza, json_t *options,
                            struct repository_remarks *remarks, struct error *err);

/* What the passphrase in @options has that its author may not have meant, such as "quotes around it"; or NULL. That is part
 * of it all the same, since a repository may have been encrypted with it. */
const char *repository_find_odd_passphrase(const json_t *options);

#endif
