/* The lines of `status` that say whether the loss of each site is survived. */
#ifndef CLI_SITES_H
#define CLI_SITES_H

#include <jansson.h>

/* Prints nothing for a cluster without sites. */
void show_sites(const json_t *cluster);

#endif
