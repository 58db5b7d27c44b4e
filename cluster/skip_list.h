/* The names given to `switchover --skip-hook`, separated by commas. */
#ifndef CLUSTER_SKIP_LIST_H
#define CLUSTER_SKIP_LIST_H

#include <stdbool.h>

bool skip_list_has(const char *list, const char *name);

#endif
