/* Which requests of an operator the core refuses, and with what reason and advice. request.c works on the others. */
#ifndef CORE_REQUEST_CHECKS_H
#define CORE_REQUEST_CHECKS_H

#include "controller/core/internal.h"

/* False: it has been refused, in @out. */
bool request_is_acceptable(struct core *core, struct commands *out, const struct request *request);

/* Both return false. */
bool refuse_for(struct commands *out, const struct request *request, struct problem why);
#define refuse(out, request, ...) refuse_for((out), (request), PROBLEM(__VA_ARGS__))

/* Do clients get held while the primary is stopped? */
bool request_is_planned(const struct request *request);
bool request_begins_recovery(const struct request *request);

/* Has every other controller shown that it does not lead? Nothing but the stamps keeps a former leader off the servers, should it
 * go on where it stood, and a release takes them away (R8). */
bool request_is_undisputed(const struct core *core);

#endif
