/* What a later step would stumble over, found before the first change. ERR_REFUSED. */
#ifndef SETUP_SURVEY_PREREQUISITES_H
#define SETUP_SURVEY_PREREQUISITES_H

#include "setup/setup.h"

/* Needs all other decisions. A container's image and runtime settle these matters, so it refuses nothing there. */
int prerequisites_check(struct setup *setup, struct error *err);

/* For a host whose data will be copied from the primary, to which @login leads. */
int prerequisites_check_copy(struct setup *setup, const char *login, struct error *err);

/* Whether this host has the libraries in @list, the value of the parameter @name. */
int prerequisites_check_libraries(const struct setup *setup, const char *name, const char *list,
                                  const char *search_path, struct error *err);

#endif
