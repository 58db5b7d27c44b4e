/* Finds out which standbys could be frozen quickly and which would work as a primary, and tells the core.
 * See docs/reference/checks.md. */
#ifndef FITNESS_RECONCILER_H
#define FITNESS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler fitness_reconciler;

#endif
