/* `pgregent-agent --supervise`: the first process of a container, which does there what systemd does on a host.
 *
 * It reaps orphans, runs `pgregent container`, and keeps the services running that this asks for. PostgreSQL is none
 * of them: set-up starts it once, and then the agent does. SIGTERM is a planned stop (agent/server/planned_stop.h). */
#ifndef AGENT_SUPERVISOR_H
#define AGENT_SUPERVISOR_H

/* Returns the container's exit code. */
int supervisor_main(void);

#endif
