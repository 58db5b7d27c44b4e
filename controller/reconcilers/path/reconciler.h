/* Tests the application's path: a login through each frontend must lead to the primary. It only reports. */
#ifndef PATH_RECONCILER_H
#define PATH_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler path_reconciler;

#endif
