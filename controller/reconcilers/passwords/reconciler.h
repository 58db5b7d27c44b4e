/* Rotates the passwords of a cluster from `pgregent init`, and warns of those that expire or do not fit. */
#ifndef PASSWORDS_RECONCILER_H
#define PASSWORDS_RECONCILER_H

#include "controller/reconcilers/reconciler.h"

extern const struct reconciler passwords_reconciler;

/* Begins a rotation, unless one is unfinished. @ret_generation names it. ERR_NOT_LEADER, ERR_REFUSED, ERR_IO. */
int passwords_rotate(void *self, const struct core *core, int64_t *ret_generation, struct error *err);

#endif
