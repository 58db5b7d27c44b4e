/* How a systemd unit starts Patroni. */
#ifndef SETUP_PATRONI_UNIT_H
#define SETUP_PATRONI_UNIT_H

#include <jansson.h>
#include <stdbool.h>

struct patroni_unit {
    const char *name;  /* NULL ends a list. */
    const char *path;  /* Its argument, with "*" for the instance of a template; "" if it has none. */
    json_t *variables; /* Those that begin with PATRONI_. */
};

/* All that start Patroni, masked or not. @root is as in local.h. */
const struct patroni_unit *patroni_list_units(const char *root);

/* @text is the unit's file, followed by its drop-ins. false: it does not start Patroni. */
bool patroni_read_unit(const char *root, const char *name, const char *text, struct patroni_unit *ret_unit);

#endif
