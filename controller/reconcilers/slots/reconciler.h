#ifndef SLOTS_RECONCILER_H
#define SLOTS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler slots_reconciler;

#endif
