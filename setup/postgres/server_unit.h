/* On a host, PostgreSQL always runs under a systemd unit: its package's, the operator's, or one that set-up writes. */
#ifndef SETUP_POSTGRES_SERVER_UNIT_H
#define SETUP_POSTGRES_SERVER_UNIT_H

#include "setup/setup.h"

#define SERVER_UNIT_HEADING "# Written by pgregent for a server that had no unit."

/* For a data directory that no package has arranged: the unit that runs its server now, or else the one to write. */
const char *server_unit_choose(const struct setup *setup);

/* Whether set-up writes the unit, and the server has yet to be started by it. */
bool server_unit_is_new(const struct setup *setup);

/* Whether set-up has chosen the unit, but it was never used: an interrupted run leaves it so. */
bool server_unit_is_unused(const struct setup *setup);

/* The file of the unit that set-up writes. */
const char *server_unit_path(const struct setup *setup);
int server_unit_write(const struct setup *setup, struct error *err);

/* Whether the unit is one that set-up writes. */
bool server_unit_is_own(const struct setup *setup);

/* Whether agent.yaml names one. */
bool agent_has_unit(void);

/* ERR_REFUSED unless systemd will be able to run the unit. */
int server_unit_survey(struct setup *setup, struct error *err);

/* Updates the loaded decisions of a host that an earlier release has left without a unit. */
void server_unit_survey_again(struct setup *setup);

#endif
