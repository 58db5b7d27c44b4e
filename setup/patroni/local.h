/* Finds and reads Patroni's local configuration. Patroni has been stopped and its unit may be masked, so only files
 * can tell where that is. */
#ifndef SETUP_PATRONI_LOCAL_H
#define SETUP_PATRONI_LOCAL_H

#include <jansson.h>

#include "base/error.h"

struct patroni_local {
    const char *origin; /* A file, a directory or a unit. */
    json_t *config;
    json_t *variables; /* Those of its unit that begin with PATRONI_. */
};

/* The one at @path, or else the one whose data_dir is @data_dir. @root goes before each path that is searched; only
 * tests have one. ERR_NOT_FOUND: there is none. ERR_REFUSED: it cannot be read, or there are several. */
int patroni_find_local(const char *root, const char *path, const char *data_dir,
                       struct patroni_local *ret_local, struct error *err);

/* Its data_dir; "" if it names none. */
const char *patroni_data_dir(const struct patroni_local *local);

#endif
