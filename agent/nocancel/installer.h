/* Has PostgreSQL's sessions load the library, while the parameter NOCANCEL_ENABLED asks for that.
 *
 * A library in session_preload_libraries that does not load keeps every client out. So the server gets a copy in
 * state_dir, which no package removes, and only after one session has loaded it. The setting stands beside that copy,
 * so a host that lacks the one lacks the other. A fence in postgresql.auto.conf overrides it. */
#ifndef NOCANCEL_INSTALLER_H
#define NOCANCEL_INSTALLER_H

#include "agent/agent.h"

/* Every second. */
void nocancel_tick(const struct agent *agent);

#endif
