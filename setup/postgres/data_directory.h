/* What `join` does before and after the agent's worker has copied the cluster (cli/setup/clone.c). */
#ifndef SETUP_POSTGRES_DATA_DIRECTORY_H
#define SETUP_POSTGRES_DATA_DIRECTORY_H

#include "setup/setup.h"

/* Creates it. ERR_REFUSED if it holds more than an earlier attempt has left. */
int data_directory_prepare(const struct setup *setup, struct error *err);

/* Points the copy at the primary. @stamp NULL: it keeps the one that it came with. */
int data_directory_make_standby(const struct setup *setup, const char *conninfo, const char *stamp,
                                struct error *err);

#endif
