/* libpq's `options` for pgregent's own sessions. */
#ifndef BASE_PG_OPTIONS_H
#define BASE_PG_OPTIONS_H

/* A database's owner can set these for everyone who logs in to it. The login must succeed with the role's own privileges,
 * no timeout may end a wait, and no function may stand in for a built-in one. Every supported version knows them. */
#define PG_OWN_OPTIONS                                                                                       \
    "-c search_path=pg_catalog -c role=none -c local_preload_libraries= -c statement_timeout=0"              \
    " -c lock_timeout=0 -c idle_in_transaction_session_timeout=0 -c exit_on_error=off"                       \
    " -c default_transaction_isolation=read\\ committed"

#endif
