#ifndef RESTART_RECONCILER_H
#define RESTART_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler restart_reconciler;

#endif
