/* Switches back to `switchover.preferred_site` once it has been healthy for `switchover.return_after`
 * (docs/reference/sites.md). It only asks for an ordinary switchover, after a dry run. */
#ifndef RETURN_RECONCILER_H
#define RETURN_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler return_reconciler;

#endif
