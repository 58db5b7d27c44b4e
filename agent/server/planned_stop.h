/* A stop of the server's unit by an operator, a package script or a reboot.
 *
 * The unit runs `pgregent-agent --before-stop` first. That leaves the file `stop` in run_dir, and keeps it locked
 * while it waits. The agent tells the leader, which moves the clients away, and writes the leader's answer beside
 * it. The file stays until the server runs again, and until then nothing but an operator's command starts it.
 *
 * systemd runs the same commands when the postmaster has ended without it. That is no planned stop, and leaves the file
 * `ended`, which names the start that has ended. After `pg_ctl restart`, those commands can meet the next postmaster. */
#ifndef AGENT_PLANNED_STOP_H
#define AGENT_PLANNED_STOP_H

#include <sys/types.h>

#include "agent/config.h"

#define STOP_PATH(config)   TEXT("%s/stop", (config)->run_dir)
#define ANSWER_PATH(config) TEXT("%s/stop.answer", (config)->run_dir)
#define ENDED_PATH(config)  TEXT("%s/ended", (config)->run_dir)

enum stop_state {
    STOP_NONE,
    STOP_WAITING, /* systemd waits for --before-stop. Another job for the unit would cancel its own, or wait for it. */
    STOP_MADE,
};

/* @ret_postmaster, which may be NULL, is the one that the stop is for. It tells one stop from the next. */
enum stop_state planned_stop_read(const struct agent_config *config, pid_t *ret_postmaster);

/* Lets the stop of @postmaster go on, and has it print @text. */
void planned_stop_answer(const struct agent_config *config, pid_t postmaster, const char *text);

/* The server is wanted again. Does nothing while the stop is waiting. */
void planned_stop_forget(const struct agent_config *config);

/* Tells one start of the server from the next; 0 if it never ran. */
long long planned_stop_identify_start(const struct agent_config *config);

/* Has the unit last ended without being asked to, and was another postmaster started after its own? */
bool planned_stop_was_overtaken(const struct agent_config *config);

/* `pgregent-agent --before-stop` (before_stop.c). Whatever happens, the stop goes on afterwards. */
void planned_stop_announce(const struct agent_config *config);

#endif
