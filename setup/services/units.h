/* Edits of text for the step that ties the systemd units to the agent. */
#ifndef SETUP_SERVICES_UNITS_H
#define SETUP_SERVICES_UNITS_H

#include "setup/setup.h"

/* The ExecStop= lines in force in the output of `systemctl cat`, apart from pgregent's drop-in. Each may fail. */
const char *unit_stop_commands(const char *unit_text);

/* agent.yaml with the key `pooler`, unless it has that. */
const char *agent_file_guard_pooler(const char *yaml);

/* pgregent.yaml with `guarded` for the hook that `init` has written. An entry that was changed stays as it is. */
const char *controller_file_guard_hook(const char *yaml);

/* Writes the drop-in of the server's unit, and lets systemd read it. */
int units_tie_server(const struct setup *setup, struct error *err);

/* Removes the drop-in of a unit whose server the agent no longer manages, and disables the unit. With the drop-in, its
 * stop would switch the agent's server over. */
int units_retire(const char *unit, struct error *err);

#endif
