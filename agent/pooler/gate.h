/* The guard's verdict, in a file in run_dir that PgBouncer's unit waits for before it starts the program.
 *
 * systemd does the restarting, so a unit that an operator has stopped stays stopped, and an agent that dies leaves
 * the pooler as it is. The file is in memory: it can be written on a full disk, and is gone after a boot. */
#ifndef AGENT_GATE_H
#define AGENT_GATE_H

#include "agent/routing/decision.h"

/* False: see errno. */
bool gate_write(const struct agent_config *config, const struct port *port);

/* False: there is no verdict. */
bool gate_read(const struct agent_config *config, struct port *ret_port);

void gate_remove(const struct agent_config *config);

/* `pgregent-agent --await-route`. False, with the reason on standard error: PgBouncer must not start yet. */
bool gate_await(const struct agent_config *config);

extern const char *const port_state_names[];

#endif
