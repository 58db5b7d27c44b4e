/* Tests whether PgBouncer can read its configuration. A reload of one with an error resets the settings behind the error
 * to their defaults, and a restart fails.
 *
 * PgBouncer has no option for such a test. It is run with a file that includes the real one and then a missing one, so it
 * never starts. It names the missing file only if it has got that far. The heading keeps that out of its log. */
#ifndef CLUSTER_POOLER_TRIAL_H
#define CLUSTER_POOLER_TRIAL_H

#define TRIAL_PASSED "/nonexistent/pgregent-trial"
/* With the path of pgbouncer.ini. */
#define TRIAL_FORMAT "%%include %s\n[pgbouncer]\n%%include " TRIAL_PASSED "\n"

#endif
