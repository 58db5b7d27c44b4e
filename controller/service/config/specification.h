/* The cluster specification as a file: `pgregent apply -f main.yaml`. What each key means:
 * docs/reference/configuration.md. */
#ifndef CONFIG_SPECIFICATION_H
#define CONFIG_SPECIFICATION_H

#include <stddef.h>

#include "base/error.h"
#include "cluster/spec.h"
#include "yaml/keys.h"

/* docs/reference/configuration.md has a line for each key. */
extern const struct key spec_keys[];

/* @name is what errors call the file. ERR_INVALID with line, key and what was expected. */
int spec_parse(const char *text, size_t length, const char *name, struct spec *ret_spec, struct error *err);

/* ERR_REFUSED where no failover could ever succeed as specified, or none would leave a primary that can
 * commit; says which. An operator may insist. */
int spec_check(const struct spec *spec, struct error *err);

/* A file that spec_parse() reads back. The caller frees it; NULL: out of memory. */
char *spec_write(const struct spec *spec);

/* What `apply` would change: "durability.acks", "1", "2"; a node that comes or goes has NULL on one side. */
void spec_compare(const struct spec *before, const struct spec *after, keys_difference_cb report, void *data);

#endif
