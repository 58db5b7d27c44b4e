/* What lets the agent start and stop PostgreSQL's unit, and no other: a polkit rule. Rules for polkit 0.105, which
 * Ubuntu 22.04 has, cannot name a unit, so there it is a rule for sudo. */
#ifndef SETUP_POSTGRES_PERMISSION_H
#define SETUP_POSTGRES_PERMISSION_H

#include "setup/setup.h"

#define POLKIT_RULE "/etc/polkit-1/rules.d/50-pgregent-agent.rules"
#define SUDO_RULE   "/etc/sudoers.d/pgregent-agent"
#define SUDO_KEY    "  sudo: true\n" /* In agent.yaml. */

bool permission_needs_sudo(void);

/* Both do nothing for a server without a unit. */
int permission_survey(const struct setup *setup, struct error *err);
/* Writes the kind of rule that agent.yaml relies on. @other is the unit of the same cluster in another release, or NULL. */
int permission_grant(const struct setup *setup, const char *other, struct error *err);

#endif
