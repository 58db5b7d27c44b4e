/* Which hosts should run a controller, so that no site holds a majority of them. @controllers is that member of an
 * answer of /v1/controllers, and does not have this host yet. */
#ifndef SETUP_SURVEY_LAYOUT_H
#define SETUP_SURVEY_LAYOUT_H

#include "setup/setup.h"

/* The first three hosts do. So does one whose site has fewer than a site that the others could not do without. */
bool layout_wants_controller(const json_t *controllers, const char *site);

/* Adds to the plan what is wrong with the layout once this host has joined. */
void layout_warn(struct setup *setup, const json_t *controllers);

#endif
