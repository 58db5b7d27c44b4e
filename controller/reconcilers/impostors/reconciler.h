#ifndef IMPOSTORS_RECONCILER_H
#define IMPOSTORS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler impostors_reconciler;

#endif
