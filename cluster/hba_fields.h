/* Splits a line of pg_hba.conf or pg_ident.conf, as PostgreSQL does. */
#ifndef CLUSTER_HBA_FIELDS_H
#define CLUSTER_HBA_FIELDS_H

#include <jansson.h>

/* A new array of the fields before any comment. Each is an array of its comma-separated words, without their quotes,
 * and has at least one. */
json_t *hba_split(const char *line);

#endif
