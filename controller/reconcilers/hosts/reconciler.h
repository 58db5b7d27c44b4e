/* Does each host give the data what it needs? See docs/reference/checks.md. */
#ifndef HOSTS_RECONCILER_H
#define HOSTS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler hosts_reconciler;

#endif
