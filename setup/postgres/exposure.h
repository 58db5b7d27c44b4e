/* Warns of the access that a set-up opens beyond pgregent's own roles. */
#ifndef SETUP_POSTGRES_EXPOSURE_H
#define SETUP_POSTGRES_EXPOSURE_H

#include "setup/setup.h"

void exposure_warn(struct setup *setup);

#endif
