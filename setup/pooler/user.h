/* A PgBouncer that runs as a user of its own, as its RPM arranges.
 *
 * The agent has to signal PgBouncer, log in to its console and write its auth_file, which all need the same user. So one
 * that pgregent configures runs as PostgreSQL's user, as on Debian. The operator's own keeps its user. */
#ifndef SETUP_POOLER_USER_H
#define SETUP_POOLER_USER_H

#include "setup/setup.h"

#define POOLER_USER_DROP_IN "/etc/systemd/system/pgbouncer.service.d/pgregent-user.conf"

/* As its unit has it now. */
const char *pooler_user(void);
/* The group through which it reads the routes. */
gid_t pooler_group(const struct setup *setup);

/* Whether pooler_step gives it PostgreSQL's user. */
bool pooler_user_changes(const struct setup *setup);
/* Does the agent guard this host's PgBouncer? */
bool pooler_is_guarded(const struct setup *setup);
/* Why it could not; NULL if it can. */
const char *pooler_guard_obstacle(const struct setup *setup);
/* ERR_REFUSED if the owners of its files are in the way. */
int pooler_user_survey(const struct setup *setup, struct error *err);
/* Adds to @settings what replaces the package's values in @ini. */
void pooler_user_add_settings(const char *ini, json_t *settings);

/* Both take effect at its next start. */
int pooler_user_change(const struct setup *setup, struct error *err);
int pooler_user_restore(struct error *err);

#endif
