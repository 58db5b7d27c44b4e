/* Which of the failed runs in the ledger still matter. */
#ifndef DIAGNOSIS_HOOKS_H
#define DIAGNOSIS_HOOKS_H

#include "controller/core/core.h"
#include "controller/diagnosis/quorum.h"

/* false: it is of an earlier epoch, or its node, controller or frontend has been removed. It never runs again then. */
bool hook_is_current(const struct record *record, const struct members *members,
                     const struct hook_result *hook);

bool hook_routes_clients(const struct hook_result *hook);

/* NULL: there is none of that name. */
const struct frontend_spec *frontend_find(const struct settings *settings, const char *name);

/* A frontend that counts as done although nobody could log in to it, such as one whose host is off. */
bool hook_is_unconfirmed(const struct hook_result *hook);

#endif
