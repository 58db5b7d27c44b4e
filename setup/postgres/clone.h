/* The parts of clone_step, for a caller that copies another server than the primary. */
#ifndef SETUP_POSTGRES_CLONE_H
#define SETUP_POSTGRES_CLONE_H

#include "setup/setup.h"

/* Where the copy is until unpack_step. */
const char *clone_directory(const struct setup *setup);

/* Replaces any earlier copy by one of the server at @conninfo. */
int clone_fetch(const struct setup *setup, const char *conninfo, struct error *err);

/* Points the copy at the primary. @stamp NULL: it keeps the one that it came with. */
int clone_make_standby(const struct setup *setup, const char *stamp, struct error *err);

#endif
