#ifndef READS_RECONCILER_H
#define READS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler reads_reconciler;

#endif
