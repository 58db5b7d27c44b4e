#ifndef ARCHIVE_RECONCILER_H
#define ARCHIVE_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler archive_reconciler;

#endif
