/* Which options of pgBackRest are passed on to it: those that are known to leave the archive, a backup and a restore
 * complete. The lists cover all options of release 2.60. */
#ifndef CLUSTER_REPOSITORY_OPTIONS_H
#define CLUSTER_REPOSITORY_OPTIONS_H

#include <jansson.h>
#include <stdbool.h>

#define DEFAULT_KEEP_DAYS "14"

/* The retention that stands for none. Every release obeys it, and pgBackRest does not warn of it. */
enum { KEEP_ALL_DAYS = 36500 };

/* Why an option is left out, as a clause; NULL: it is passed on. @name is without a command. */
const char *option_find_objection(const char *name, const char *value);
bool option_is_known(const char *name);
/* It names a program, another file of options, or a second repository. A definition with it is invalid. */
bool option_is_refused(const char *name);
bool option_is_secret(const char *name);
/* It may have several values. A definition has one on each line. */
bool option_is_list(const char *name);

/* Adds {"option", "line", "reason"} to the array @left_out. @line is 0 unless it is from a file. */
void options_note_left_out(json_t *left_out, const char *name, unsigned line, const char *reason);

/* Removes what is not passed on from @options, which are in the form of repository_list_options(). A definition of an
 * earlier release may have such options, and its id depends on them. @left_out may be NULL. */
void options_keep_safe(json_t *options, json_t *left_out);

/* Do @options let anything expire? */
bool options_have_retention(const json_t *options);

/* Removes pgBackRest's variables from this process's environment, unless they are safe and set no retention. They would
 * override its configuration file. */
void options_clean_environment(void);

#endif
