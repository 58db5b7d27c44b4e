/* One login through a frontend, and one query that tells where it leads. It writes nothing, and holds a server
 * connection only for that query. */
#ifndef PATH_ATTEMPT_H
#define PATH_ATTEMPT_H

#include <uv.h>

#include "controller/act/action/options.h"
#include "controller/reconcilers/path/verdict.h"

struct attempt;
struct pg_session;

/* @outcome is borrowed. NULL: the primary itself refuses the password of the probe role, so the attempt says nothing
 * about the frontend. The attempt is gone afterwards. */
typedef void (*attempt_cb)(void *data, const struct path_outcome *outcome);

/* Logs in as the dsn of @frontend says. With @may_use_probe_role, the probe role stands in for pgregent's own role if
 * this controller has its passfile. @record must have a primary; nothing is borrowed. @cb is called once, from the
 * loop. Returns NULL if it could not start: @ret_outcome then says why, and @cb is not called. */
struct attempt *attempt_start(const struct executor_options *options, const struct record *record,
                              const struct frontend_spec *frontend, bool may_use_probe_role, attempt_cb cb,
                              void *data, struct path_outcome *ret_outcome);

/* The same for the direct route: the probe role logs in at the primary itself. If that role is missing or not admitted,
 * the outcome is PATH_UNTESTABLE, and never NULL. */
struct attempt *attempt_start_direct(const struct executor_options *options, const struct record *record,
                                     attempt_cb cb, void *data, struct path_outcome *ret_outcome);

/* If the frontend works, the session stays open and goes to @ret_session before the callback. */
void attempt_keep_session(struct attempt *attempt, struct pg_session **ret_session);

/* Only the query, on a session that was kept. It takes *@session, and puts it back if the frontend still works.
 * Otherwise the outcome is NULL, and a login has to tell why. Returns NULL if the session has ended. */
struct attempt *attempt_repeat(const struct executor_options *options, const struct record *record,
                               struct pg_session **session, attempt_cb cb, void *data);

/* The callback is not called. */
void attempt_cancel(struct attempt *attempt);

#endif
