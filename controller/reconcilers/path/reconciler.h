/* Tests the application's path: a login through each frontend must lead to the primary, and so must a direct one. It
 * only reports. */
#ifndef PATH_RECONCILER_H
#define PATH_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler path_reconciler;

#endif
